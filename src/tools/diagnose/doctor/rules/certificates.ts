import type { CertificateFacts } from '../../../../protocol/tls/certificate-facts.js';
import type { Facts, ServerFacts } from '../facts.js';
import type { Rule, Step, Verdict } from '../verdict.js';

/** How many days before its expiry a certificate is reported, as in the server's own warning. */
const WARNING_DAYS = 30;

export function hasExpired({ certificate }: Pick<ServerFacts, 'certificate'>): boolean {
  return certificate !== undefined && certificate.daysLeft < 0;
}

/** Reports expired certificates, which make clients and other members refuse the connection. */
export const expiredCertificates: Rule = (facts) =>
  usedCertificates(facts).flatMap((used) => (hasExpired(used) ? expired(used) : []));

export const expiringCertificates: Rule = (facts) =>
  usedCertificates(facts).flatMap((used) => {
    const { daysLeft } = used.certificate;
    if (daysLeft < 0 || daysLeft >= WARNING_DAYS) return [];
    const title = `The certificate of ${used.endpoints.join(', ')} expires in ${daysLeft} ${daysLeft === 1 ? 'day' : 'days'}`;
    return verdict('certificate-expires', title, used);
  });

interface UsedCertificate {
  readonly certificate: CertificateFacts;
  readonly endpoints: readonly string[];
  /** Whether the certificate is used only for peer connections. */
  readonly isForPeers: boolean;
}

/**
 * Returns each certificate once, with its endpoints. Several servers can share a certificate, and
 * one server can use the same certificate for clients and peers.
 */
function usedCertificates({ servers, peers = [] }: Facts): readonly UsedCertificate[] {
  const used = new Map<string, UsedCertificate>();
  const add = (isForPeers: boolean) => (server: Pick<ServerFacts, 'endpoint' | 'certificate'>) => {
    const { endpoint, certificate } = server;
    if (certificate === undefined) return;
    const known = used.get(certificate.fingerprint) ?? { certificate, endpoints: [], isForPeers };
    used.set(certificate.fingerprint, { ...known, endpoints: [...known.endpoints, endpoint] });
  };
  servers.forEach(add(false));
  peers.forEach(add(true));
  return [...used.values()];
}

function expired(used: UsedCertificate): readonly Verdict[] {
  const { endpoints, isForPeers } = used;
  const clients = isForPeers ? 'the other members' : 'clients';
  const title = `The certificate of ${endpoints.join(', ')} has expired, so ${clients} refuse it`;
  return verdict('certificate-expired', title, used);
}

function verdict(id: string, title: string, used: UsedCertificate): readonly Verdict[] {
  const { subject, issuer, notAfter } = used.certificate;
  const evidence = [`valid until ${notAfter}`, `issued for ${subject} by ${issuer}`];
  return [{ id, title, evidence, next: renewal(used) }];
}

/**
 * Returns the steps that renew a certificate. Servers reread the files for each connection, so only
 * a server that generates its own certificate needs a restart.
 */
function renewal({ certificate, isForPeers }: UsedCertificate): readonly Step[] {
  const { subject, issuer } = certificate;
  const [directory, flags] = isForPeers ? ['peer', '--peer-'] : ['client', '--'];
  // Recognize certificates from etcd's --auto-tls and from kubeadm by their subject and issuer.
  if (subject === 'O=etcd' && issuer === subject) {
    const fixtures = `DATA_DIR/fixtures/${directory}`;
    return [
      {
        text: `The server makes a new certificate (${flags}auto-tls) when it starts without the old one. Remove it, and start the server again`,
        command: `rm ${fixtures}/cert.pem ${fixtures}/key.pem`,
      },
    ];
  }
  if (issuer === 'CN=etcd-ca') {
    const name = isForPeers ? 'etcd-peer' : 'etcd-server';
    return [{ text: 'Renew it on that machine', command: `kubeadm certs renew ${name}` }];
  }
  const request =
    'openssl x509 -x509toreq -copy_extensions copy -in server.crt -signkey server.key';
  const sign = 'openssl x509 -req -copy_extensions copy -CA ca.crt -CAkey ca.key -days 365';
  return [
    {
      text: `Renew it, where server.crt and server.key are the files of ${flags}cert-file and ${flags}key-file, and ca.crt and ca.key those of the authority. The server needs no restart`,
      command: `${request} | ${sign} -out renewed.crt && mv renewed.crt server.crt`,
    },
  ];
}
