import { createPrivateKey, X509Certificate } from 'node:crypto';
import { posix } from 'node:path';
import { groupedBy } from '../../base/maps.js';
import { isoText } from '../../base/period.js';
import type { FileTree } from '../../base/platform/files/file-tree.js';
import { shellWord } from '../../base/shell-word.js';
import {
  type ChainFacts,
  chainFacts,
  chainsOf,
  dependsOn,
} from '../../protocol/tls/certificate-chain.js';
import { notAfterMillis } from '../../protocol/tls/certificate-facts.js';
import { isLeftOutFile } from './needs/left-out.js';
import { isPlaceholder } from './needs/need.js';
import type { NodeNeeds } from './needs/node-needs.js';

/* Finds the expired certificates among the files that a node's programs read, and their renewal. */

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const EMBEDDED = /\bclient-certificate-data"?: *["']?([A-Za-z0-9+/=]+)/g;
const EMBEDDED_AUTHORITY = /\bcertificate-authority-data"?: *["']?([A-Za-z0-9+/=]+)/g;
/** What `kubeadm certs renew all` renews, relative to /etc/kubernetes. */
const KUBEADM_FILE =
  /^(pki\/(apiserver(-etcd-client|-kubelet-client)?|front-proxy-client|etcd\/(server|peer|healthcheck-client))\.crt|(admin|super-admin|controller-manager|scheduler)\.conf)$/;
/** Only the key of such a certificate is used, or only some logins need it. */
const NOT_FOR_START = /^(service-account-|oidc-|auth-token$)/;
const KEY_END = 'PRIVATE KEY-----';
const AUTHORITY_DAYS = 3650;

export interface ExpiredCertificate {
  readonly path: string;
  /** Its subject, if it is an authority in a file that has more. */
  readonly authority?: string | undefined;
  readonly notAfter: string;
  /** Whether an essential program needs it. */
  readonly isFatal: boolean;
  /** A shell command; undefined if the files lack the key of its authority. */
  readonly renewal: string | undefined;
}

export interface CertificateDates {
  /** Authorities come first, because they must be renewed first. */
  readonly expired: readonly ExpiredCertificate[];
  /** When the first of the others expires. Undefined if there are none. */
  readonly validUntil: string | undefined;
}

/** A certificate that must be valid, and the file that has it. */
interface UsedCertificate {
  readonly path: string;
  readonly facts: ChainFacts;
  readonly isFatal: boolean;
  /** Set if the file stands for this certificate, so that renewing the file renews it. */
  readonly own?: X509Certificate;
}

/** Only files that a setting names count. Directories also have certificates that were replaced. */
export function certificateDates(
  tree: FileTree,
  node: NodeNeeds,
  nowMillis: number,
): CertificateDates {
  const used = usedCertificates(tree, node, nowMillis).sort(
    (a, b) => Number(b.facts.isAuthority) - Number(a.facts.isAuthority),
  );
  const endOf = ({ facts }: UsedCertificate): number => Date.parse(facts.notAfter);
  const valid = used.map(endOf).filter((millis) => millis >= nowMillis);
  const expired = groupedBy(
    used.filter((each) => endOf(each) < nowMillis),
    ({ path, facts }) => `${path}\0${facts.fingerprint}`,
  );
  return {
    expired: [...expired.values()].map((uses) => {
      const [{ path, facts, own }] = uses;
      return {
        path,
        authority: own ? undefined : facts.subject,
        notAfter: isoText(endOf(uses[0])),
        isFatal: uses.some(({ isFatal }) => isFatal),
        renewal: own && (kubeadmRenewal(tree, node, path) ?? opensslRenewal(tree, path, own)),
      };
    }),
    validUntil: valid.length === 0 ? undefined : isoText(Math.min(...valid)),
  };
}

/** Returns the certificate of each named file, and then the authorities in the chains of those. */
function usedCertificates(tree: FileTree, node: NodeNeeds, nowMillis: number): UsedCertificate[] {
  const named = node.needs.filter((need) => !isPlaceholder(need) && !isLeftOutFile(need.path));
  const files = [...groupedBy(named, ({ path }) => path)].map(([path, needs]) => {
    const all = certificatesAt(tree, path);
    const own = decisiveCertificate(all);
    const trusted = own?.ca
      ? all
      : certificatesIn(embeddedIn(textAt(tree, path), EMBEDDED_AUTHORITY));
    return {
      path,
      isFatal: needs.some(
        ({ lack, setting }) => lack === 'fatal' && !NOT_FOR_START.test(setting ?? ''),
      ),
      own,
      sent: own?.ca ? [] : all.filter(({ ca }) => ca),
      trusted: trusted.map((each) => chainFacts(each, nowMillis)),
    };
  });
  const owned = files.flatMap(({ path, isFatal, own, sent }) =>
    own ? { path, isFatal, own, facts: chainFacts(own, nowMillis, sent) } : [],
  );
  const trustFiles = files.map(({ trusted }) => trusted);
  const authorities = owned
    .filter(({ own }) => !own.ca)
    .flatMap((leaf) =>
      chainsOf(leaf.facts, trustFiles).flatMap((chain) => {
        const anchor = chain.authorities.at(-1);
        const verifier = files.find(({ trusted }) => anchor && trusted.includes(anchor)) ?? leaf;
        return chain.authorities.map((facts) => ({
          path: (facts === anchor ? verifier : leaf).path,
          facts,
          isFatal:
            leaf.isFatal && (facts !== anchor || verifier.isFatal) && dependsOn(chain, facts),
        }));
      }),
    );
  return [...owned, ...authorities];
}

export function expiryText({ path, authority, notAfter }: ExpiredCertificate): string {
  const which = authority === undefined ? '' : ` has the authority ${authority}, which`;
  return `${path}${which} expired on ${notAfter.slice(0, 10)}`;
}

/** Returns the commands that renew these certificates, and a comment for each that has none. */
export function renewalCommands(expired: readonly ExpiredCertificate[]): string[] {
  const lines = expired.map(
    ({ path, renewal }) => renewal ?? `# get a new ${shellWord(path)} from its issuer`,
  );
  return [...new Set(lines)];
}

/** Returns those of a PEM file, or the client certificates in a kubeconfig. */
function certificatesAt(tree: FileTree, path: string): X509Certificate[] {
  const text = textAt(tree, path);
  return certificatesIn(embeddedIn(text, EMBEDDED) || text);
}

function embeddedIn(kubeconfig: string, field: RegExp): string {
  return [...kubeconfig.matchAll(field)]
    .map(([, data = '']) => Buffer.from(data, 'base64'))
    .join('');
}

function certificatesIn(text: string): X509Certificate[] {
  return (text.match(PEM) ?? []).flatMap((pem) => {
    try {
      return new X509Certificate(pem);
    } catch {
      // Such a block has no date to judge. OpenSSL's errors have no class of their own.
      return [];
    }
  });
}

/** A file stands for its own certificate. A list of authorities is of use until its last expires. */
function decisiveCertificate(all: readonly X509Certificate[]): X509Certificate | undefined {
  const leaves = all.filter(({ ca }) => !ca);
  const candidates = all[0]?.ca ? all : leaves;
  return candidates.toSorted((a, b) => notAfterMillis(b) - notAfterMillis(a))[0];
}

function kubeadmRenewal(tree: FileTree, { layout }: NodeNeeds, path: string): string | undefined {
  if (layout.kind !== 'pods' || layout.root !== '/') return undefined;
  const directory = posix.dirname(layout.manifests);
  const hasAuthority = tree.has(posix.join(directory, 'pki/ca.key'));
  if (!hasAuthority || !KUBEADM_FILE.test(posix.relative(directory, path))) return undefined;
  return 'kubeadm certs renew all';
}

function opensslRenewal(
  tree: FileTree,
  path: string,
  certificate: X509Certificate,
): string | undefined {
  const text = textAt(tree, path);
  const hasKey = text.includes(KEY_END);
  const key = hasKey ? path : keyOf(tree, certificate);
  const issuer = issuerOf(tree, certificate);
  // A kubeconfig or a chain has more in it than the command would write back.
  const isPlain = text.match(PEM)?.length === 1 && text.trimStart().startsWith('-----BEGIN');
  if (key === undefined || issuer === undefined || !isPlain) return undefined;
  const file = shellWord(path);
  const signing = certificate.verify(certificate.publicKey)
    ? `openssl x509 -in ${file} -signkey ${shellWord(key)} -days ${AUTHORITY_DAYS}`
    : signingCommand({ certificate: path, key }, issuer);
  // Writing into the file keeps its owner and mode, and the link that the kubelet insists on.
  return `pem=$(${signing}${hasKey ? ` && openssl pkey -in ${file}` : ''}) && echo "$pem" >${file}`;
}

/** The paths of a certificate and of its key. */
interface PairFiles {
  readonly certificate: string;
  readonly key: string;
}

/** Returns a shell command that prints a new certificate with the key, names and uses of an old one. */
export function signingCommand(old: PairFiles, authority: PairFiles): string {
  const [file, key, ca, caKey] = [old, authority].flatMap((pair) =>
    [pair.certificate, pair.key].map(shellWord),
  );
  const request = `openssl x509 -x509toreq -copy_extensions copy -in ${file} -signkey ${key}`;
  return `${request} | openssl x509 -req -copy_extensions copy -CA ${ca} -CAkey ${caKey} -days 365`;
}

function issuerOf(tree: FileTree, certificate: X509Certificate): PairFiles | undefined {
  for (const { path } of tree.files) {
    const [authority] = certificatesAt(tree, path);
    const key = authority?.ca && certificate.verify(authority.publicKey) && keyOf(tree, authority);
    if (key) return { certificate: path, key };
  }
  return undefined;
}

function keyOf(tree: FileTree, certificate: X509Certificate): string | undefined {
  return tree.files.find(({ content }) => {
    try {
      return content.includes(KEY_END) && certificate.checkPrivateKey(createPrivateKey(content));
    } catch {
      // A key that is damaged or has a passphrase is of no use here.
      return false;
    }
  })?.path;
}

function textAt(tree: FileTree, path: string): string {
  return tree.find(path)?.content.toString('latin1') ?? '';
}
