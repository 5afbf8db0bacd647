import { createPrivateKey, X509Certificate } from 'node:crypto';
import { posix } from 'node:path';
import { isoText } from '../../base/period.js';
import type { FileTree } from '../../base/platform/files/file-tree.js';
import { shellWord } from '../../base/shell-word.js';
import { notAfterMillis } from '../../protocol/tls/certificate-facts.js';
import { isLeftOutFile } from './needs/left-out.js';
import { isPlaceholder } from './needs/need.js';
import type { NodeNeeds } from './needs/node-needs.js';

/* Finds the expired certificates among the files that a node's programs read, and their renewal. */

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const EMBEDDED = /\bclient-certificate-data"?: *["']?([A-Za-z0-9+/=]+)/g;
/** What `kubeadm certs renew all` renews, relative to /etc/kubernetes. */
const KUBEADM_FILE =
  /^(pki\/(apiserver(-etcd-client|-kubelet-client)?|front-proxy-client|etcd\/(server|peer|healthcheck-client))\.crt|(admin|super-admin|controller-manager|scheduler)\.conf)$/;
/** Only the key of such a certificate is used, or only some logins need it. */
const NOT_FOR_START = /^(service-account|oidc)-/;
const KEY_END = 'PRIVATE KEY-----';
const AUTHORITY_DAYS = 3650;

export interface ExpiredCertificate {
  readonly path: string;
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

/** Only files that a setting names count. Directories also have certificates that were replaced. */
export function certificateDates(
  tree: FileTree,
  node: NodeNeeds,
  nowMillis: number,
): CertificateDates {
  const named = node.needs.filter((need) => !isPlaceholder(need) && !isLeftOutFile(need.path));
  const used = [...new Set(named.map(({ path }) => path))]
    .flatMap((path) => {
      const certificate = decisiveCertificate(certificatesAt(tree, path));
      return certificate ? { path, certificate, millis: notAfterMillis(certificate) } : [];
    })
    .sort((a, b) => Number(b.certificate.ca) - Number(a.certificate.ca));
  const valid = used.map(({ millis }) => millis).filter((millis) => millis >= nowMillis);
  return {
    expired: used
      .filter(({ millis }) => millis < nowMillis)
      .map(({ path, certificate, millis }) => ({
        path,
        notAfter: isoText(millis),
        isFatal: named.some(
          (need) =>
            need.path === path && need.lack === 'fatal' && !NOT_FOR_START.test(need.setting ?? ''),
        ),
        renewal: kubeadmRenewal(tree, node, path) ?? opensslRenewal(tree, path, certificate),
      })),
    validUntil: valid.length === 0 ? undefined : isoText(Math.min(...valid)),
  };
}

export function expiryText({ path, notAfter }: ExpiredCertificate): string {
  return `${path} expired on ${notAfter.slice(0, 10)}`;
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
  const embedded = [...text.matchAll(EMBEDDED)].map(([, data = '']) => Buffer.from(data, 'base64'));
  return ((embedded.length > 0 ? embedded.join('') : text).match(PEM) ?? []).flatMap((pem) => {
    try {
      return new X509Certificate(pem);
    } catch {
      // Such a block has no date to judge. OpenSSL's errors have no class of their own.
      return [];
    }
  });
}

/** A chain ends with its first certificate, and a list of authorities with its last. */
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
