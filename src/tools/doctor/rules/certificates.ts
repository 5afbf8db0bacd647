/**
 * The doctor's rules for certificates that have expired or will soon, and the commands that renew
 * them. Certificates that are refused for other reasons are in `peer-certificates.ts`.
 */

import { counted } from '../../../base/counted.js';
import { listText } from '../../../base/list-text.js';
import { groupedBy } from '../../../base/maps.js';
import { shellWord } from '../../../base/shell-word.js';
import { type ChainFacts, chainsOf, dependsOn } from '../../../protocol/tls/certificate-chain.js';
import type { CertificateFacts } from '../../../protocol/tls/certificate-facts.js';
import { signingCommand } from '../../nodes/certificate-dates.js';
import { commandLine } from '../advice.js';
import type { VerdictId } from '../catalogue/catalogue.js';
import type { Facts, ServerFacts } from '../facts.js';
import { answering } from '../member-state.js';
import { platformOf } from '../platform.js';
import { fileOf } from '../settings.js';
import { startStep } from '../settings-advice.js';
import { forEachSubject, type Subject, subjectsOf } from '../subjects.js';
import { shareAddress } from '../urls.js';
import type { Rule, Step, Verdict } from '../verdict.js';

/** How many days before its expiry a certificate is reported, as in the server's own warning. */
const WARNING_DAYS = 30;
/** Kubespray and many guides give their authority the same name, so it proves nothing alone. */
const KUBEADM_ISSUER = 'CN=etcd-ca';
const KUBEADM_FILE = /^(.*\/pki)\/etcd\/(server|peer)\.crt$/;

export function hasExpired({ certificate }: Pick<ServerFacts, 'certificate'>): boolean {
  return certificate !== undefined && certificate.daysLeft < 0;
}

/** Reports expired certificates, which make clients and other members refuse the connection. */
export const expiredCertificates: Rule = (facts) => {
  const used = usedCertificates(facts).filter(hasExpired);
  const { clientCertificate: own } = facts;
  const isOwnNamed = used.some(({ certificate }) => certificate.fingerprint === own?.fingerprint);
  const ofFiles = expiredAuthorities(facts);
  // A file in which all have expired is reported already.
  const inChains = chainAuthorities(facts).filter(
    ({ authority, isNeeded, isSent }) =>
      authority.daysLeft < 0 && isNeeded && (isSent || ofFiles.length === 0),
  );
  return [
    ...ofFiles,
    ...inChains.map((each) => authorityVerdict('certificate-expired', 'has expired', each)),
    ...used.flatMap(expired),
    ...(own && own.daysLeft < 0 && !isOwnNamed && answering(facts).length === 0
      ? [expiredLogin(own)]
      : []),
  ];
};

/** Returns the verdict for the client certificate with which the doctor itself has connected. */
function expiredLogin(certificate: CertificateFacts): Verdict {
  const isOfKubeadm = /\bCN=kube-(etcd-healthcheck|apiserver-etcd)-client\b/.test(
    certificate.subject,
  );
  const kubeadm =
    isOfKubeadm && certificate.issuer === KUBEADM_ISSUER ? 'kubeadm certs renew all' : undefined;
  return {
    id: 'certificate-expired',
    title:
      'The certificate with which the doctor connects (--cert) has expired, so the members refuse it',
    evidence: certificateTexts(certificate),
    next: [
      {
        text: "Renew it. The members' own certificates were probably issued with it, and expire with it",
        command: kubeadm,
      },
    ],
  };
}

/** Reports a member whose file of trusted authorities has only expired certificates. */
const expiredAuthorities: Rule = forEachSubject(({ name, settings }) => {
  const files = (settings?.files ?? []).filter(({ setting, certificates }) => {
    return setting.endsWith('ca-file') && certificates?.every(({ daysLeft }) => daysLeft < 0);
  });
  return files.slice(0, 1).map(({ path, certificates = [] }) => ({
    id: 'certificate-expired',
    title: `The authority that ${name} trusts, in ${path}, has expired, so it refuses all certificates`,
    evidence: certificates.flatMap(certificateTexts),
    next: authorityRenewal(path),
  }));
});

function authorityRenewal(path: string): Step[] {
  return [
    {
      text: 'Renew the authority with its old key, which keeps the certificates that it has issued valid',
      command: `${commandLine(['openssl', 'x509', '-in', path])} -signkey CA_KEY -days 3650 -out renewed.crt`,
    },
    { text: 'Put renewed.crt in its place on all members and clients, and restart the members' },
  ];
}

function certificateTexts({ subject, issuer, notAfter }: CertificateFacts): string[] {
  return [`valid until ${notAfter}`, `issued for ${subject} by ${issuer}`];
}

/** Reports certificates and their authorities that expire within {@link WARNING_DAYS} days. */
export const expiringCertificates: Rule = (facts) => {
  const expiresSoon = ({ daysLeft }: CertificateFacts) => daysLeft >= 0 && daysLeft < WARNING_DAYS;
  const inDays = ({ daysLeft }: CertificateFacts) => `expires in ${counted(daysLeft, 'day')}`;
  return [
    ...usedCertificates(facts)
      .filter(({ certificate }) => expiresSoon(certificate))
      .flatMap((used) => {
        const title = `The certificate of ${listText(used.endpoints)} ${inDays(used.certificate)}`;
        return verdict('certificate-expires', title, used);
      }),
    ...chainAuthorities(facts)
      .filter(({ authority }) => expiresSoon(authority))
      .map((each) => authorityVerdict('certificate-expires', inDays(each.authority), each)),
  ];
};

interface ChainAuthority {
  readonly authority: ChainFacts;
  /** Whether a member sends it with its certificate. Otherwise, a file of trusted ones has it. */
  readonly isSent: boolean;
  /** False if the clients may trust an authority below it. */
  readonly isNeeded: boolean;
}

/**
 * Returns the authorities in the chains of the members' certificates, as each file of trusted ones
 * completes them: that of `--cacert`, and those of the settings.
 */
export function chainAuthorities(facts: Facts): ChainAuthority[] {
  const ofSettings = (facts.settings ?? [])
    .flatMap(({ files = [] }) => files.filter(({ setting }) => setting.endsWith('ca-file')))
    .map(({ certificates = [] }) => certificates);
  const found = usedCertificates(facts).flatMap(({ certificate }) => {
    const chains = chainsOf(certificate, [facts.authorities ?? [], ...ofSettings]);
    return chains.flatMap((chain) =>
      chain.authorities.map((authority) => ({
        authority,
        isSent: certificate.sent?.includes(authority) ?? false,
        isNeeded: dependsOn(chain, authority),
      })),
    );
  });
  const copies = groupedBy(found, ({ authority }) => authority.fingerprint);
  return [...copies.values()].map((each) => each.find(({ isNeeded }) => isNeeded) ?? each[0]);
}

function authorityVerdict(
  id: VerdictId,
  state: string,
  { authority, isSent }: ChainAuthority,
): Verdict {
  const evidence = certificateTexts(authority);
  const isRoot = authority.subject === authority.issuer;
  const title = `${isRoot ? 'The' : 'An intermediate'} authority of the members' certificates ${state}`;
  if (isRoot) return { id, title, evidence, next: authorityRenewal('CA_CERT') };
  const place = isSent
    ? 'in the files of --cert-file and --peer-cert-file. The members need no restart'
    : 'on all members and clients, and restart the members';
  const next = [
    {
      text: 'Have its issuer renew it with its old key, which keeps the certificates that it has issued valid',
    },
    { text: `Put the renewed one in its place ${place}` },
  ];
  return { id, title, evidence, next };
}

interface UsedCertificate {
  readonly certificate: ChainFacts;
  readonly endpoints: readonly string[];
  /** Whether the certificate is used only for peer connections. */
  readonly isForPeers: boolean;
  /** The members that use it. */
  readonly users: readonly Subject[];
}

/**
 * Returns each certificate once, with its endpoints. Several servers can share a certificate, and
 * one server can use the same certificate for clients and peers.
 */
function usedCertificates(facts: Facts): readonly UsedCertificate[] {
  const { servers, peers = [] } = facts;
  const subjects = subjectsOf(facts);
  const used = new Map<string, UsedCertificate>();
  const add = (isForPeers: boolean) => (server: Pick<ServerFacts, 'endpoint' | 'certificate'>) => {
    const { endpoint, certificate } = server;
    if (certificate === undefined) return;
    const known = used.get(certificate.fingerprint) ?? {
      certificate,
      endpoints: [],
      isForPeers,
      users: [],
    };
    const user = subjects.filter(({ peerUrls, clientUrls }) =>
      shareAddress([...peerUrls, ...clientUrls], [endpoint]),
    );
    used.set(certificate.fingerprint, {
      ...known,
      endpoints: [...known.endpoints, endpoint],
      users: [...new Set([...known.users, ...user])],
    });
  };
  servers.forEach(add(false));
  peers.forEach(add(true));
  // A member that does not answer shows no certificate at its ports, so add those from its files.
  for (const subject of subjects) {
    for (const { setting, path, certificates: [certificate] = [] } of subject.settings?.files ??
      []) {
      if (!certificate || !setting.endsWith('cert-file') || used.has(certificate.fingerprint))
        continue;
      const isForPeers = setting.startsWith('peer-');
      used.set(certificate.fingerprint, {
        certificate,
        endpoints: [`${subject.name} (${path})`],
        isForPeers,
        users: [subject],
      });
    }
  }
  return [...used.values()];
}

function expired(used: UsedCertificate): readonly Verdict[] {
  const { endpoints, isForPeers } = used;
  const clients = isForPeers ? 'the other members' : 'clients';
  const title = `The certificate of ${listText(endpoints)} has expired, so ${clients} refuse it`;
  return verdict('certificate-expired', title, used);
}

function verdict(id: VerdictId, title: string, used: UsedCertificate): readonly Verdict[] {
  const members = used.users.map(({ name }) => name);
  // A verdict that names `members` counts as the cause of their trouble, and keeps later rules from
  // reporting it. A certificate that is still valid causes no trouble, so its verdict names none.
  const isCause = id === 'certificate-expired' && members.length > 0;
  const evidence = certificateTexts(used.certificate);
  return [{ id, title, evidence, next: renewal(used), ...(isCause && { members }) }];
}

/**
 * Returns the steps that renew a certificate. Servers reread the files for each connection, so only
 * a server that generates its own certificate needs a restart.
 */
function renewal({ certificate, isForPeers, users }: UsedCertificate): readonly Step[] {
  const { subject, issuer } = certificate;
  const [directory, flags] = isForPeers ? ['peer', '--peer-'] : ['client', '--'];
  // Recognize certificates from etcd's --auto-tls by their subject and issuer.
  if (subject === 'O=etcd' && issuer === subject) {
    const fixtures = `DATA_DIR/fixtures/${directory}`;
    return [
      {
        text: `The server makes a new certificate (${flags}auto-tls) when it starts without the old one. Remove it, and start the server again`,
        command: `rm ${fixtures}/cert.pem ${fixtures}/key.pem`,
      },
    ];
  }
  const distribution = users
    .map(platformOf)
    .find((each) => each?.kind === 'rancher' || each?.kind === 'talos');
  const [user] = users;
  if (distribution !== undefined && user !== undefined) {
    const text = `Its distribution renews it at a restart. Restart ${user.name} while the other members run`;
    return [{ ...startStep(user, 'restart'), text }];
  }
  const settings = users.find((user) => user.settings)?.settings;
  const own = settings?.files.find(
    (each) => each.certificates?.[0]?.fingerprint === certificate.fingerprint,
  );
  const [file, key] = [
    own?.path,
    fileOf(settings, own?.setting.replace('cert-', 'key-') ?? '')?.path,
  ];
  const [, pki, role] = KUBEADM_FILE.exec(file ?? '') ?? [];
  if (issuer === KUBEADM_ISSUER && pki !== undefined && settings?.form === 'manifest') {
    const more = pki === '/etc/kubernetes/pki' ? [] : [`--cert-dir=${pki}`];
    const command = commandLine(['kubeadm', 'certs', 'renew', `etcd-${role}`, ...more]);
    return [{ text: 'Renew it on that machine', command }];
  }
  const ifKubeadm: Step = {
    text: 'Only if kubeadm has set up that machine, renew it there and skip the next step',
    command: `kubeadm certs renew ${isForPeers ? 'etcd-peer' : 'etcd-server'}`,
    optional: true,
  };
  const old = { certificate: file ?? 'server.crt', key: key ?? 'server.key' };
  const signing = signingCommand(old, { certificate: 'ca.crt', key: 'ca.key' });
  const names = file
    ? 'ca.crt and ca.key are'
    : `server.crt and server.key are the files of ${flags}cert-file and ${flags}key-file, and ca.crt and ca.key`;
  const hosts = certificate.alternativeNames.map((name) => name.replace(/^[^:]*:/, ''));
  return [
    ...(issuer === KUBEADM_ISSUER && file === undefined ? [ifKubeadm] : []),
    {
      text: `Renew it, where ${names} those of the authority. The server needs no restart`,
      command: `${signing} -out renewed.crt && mv renewed.crt ${shellWord(old.certificate)}`,
      certificate: { file, key_file: key, issuer, hosts },
    },
  ];
}
