import { type KeyObject, randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { ToolError } from '../../../base/tool-error.js';
import type { Certificate } from '../../../protocol/tls/x509/certificate.js';
import { pemText } from '../../../protocol/tls/x509/pem.js';
import { signatureProblem } from '../../../protocol/tls/x509/signature.js';
import {
  type AuthorityFiles,
  type Holder,
  type IssuingOptions,
  issue,
  newAuthority,
  readAuthority,
  type SigningAuthority,
  shortTermWarning,
} from '../certificates/authority.js';
import { type NewFile, writeNewDirectory } from './new-directory.js';
import { isLoopback, type PlannedMember } from './planned-members.js';
import {
  configurationFile,
  environmentFile,
  type Installation,
  unitFile,
} from './settings-files.js';

/*
 * The work of `cluster init`. It makes all files in memory, and then writes them in one go:
 * `authority/` has the new certificate authorities with their keys, `members/NAME/` has the
 * configuration, the systemd unit and the certificates of each member, and `admin/` has a client
 * certificate and the variables for `etcdctl`.
 */

/**
 * The holder of the administrator's certificate. With authentication enabled, etcd takes the common
 * name of a client's certificate as the name of its user.
 */
const ADMINISTRATOR: Holder = { commonName: 'root', names: [] };
const LOOPBACK_NAMES = ['localhost', '127.0.0.1', '::1'];

export interface ClusterPlan extends IssuingOptions {
  readonly members: readonly PlannedMember[];
  readonly installation: Installation;
  /** Where the files will be written. */
  readonly directory: string;
  /** Further names under which clients reach the members. */
  readonly extraNames: readonly string[];
  readonly authorityDays: number;
  readonly nowMillis: number;
  readonly signal?: AbortSignal | undefined;
}

export interface WrittenCluster {
  /** When the first certificate expires. */
  readonly notAfterMillis: number;
  readonly warnings: readonly string[];
}

/**
 * Writes all files of a cluster into a new directory, or none.
 * @throws ToolError if a given authority or the directory cannot be used
 */
export async function writeClusterFiles(plan: ClusterPlan): Promise<WrittenCluster> {
  const { members, installation, days, nowMillis } = plan;
  const id = randomBytes(8).toString('hex');
  const files: NewFile[] = [];
  const add = (path: string, text: string): number => files.push({ path, text, isPrivate: false });
  const addCertificates = (path: string, chain: readonly Certificate[]): number =>
    add(`${path}.crt`, chain.map(({ raw }) => pemText('CERTIFICATE', raw)).join(''));
  const addKey = (path: string, key: KeyObject): void => {
    const text = key.export({ type: 'pkcs8', format: 'pem' }).toString();
    files.push({ path: `${path}.key`, text, isPrivate: true });
  };
  let notAfterMillis = Infinity;
  const addPair = (path: string, issuer: SigningAuthority, holder: Holder): void => {
    const { certificate, key } = issue(issuer, holder, days, nowMillis);
    notAfterMillis = Math.min(notAfterMillis, certificate.notAfterMillis);
    addCertificates(path, [certificate, ...issuer.intermediates]);
    addKey(path, key);
  };
  const authority = async (name: string, given?: AuthorityFiles): Promise<SigningAuthority> => {
    if (given !== undefined) return readAuthority(given);
    const made = newAuthority(`etcd ${name} ${id}`, plan.authorityDays, nowMillis);
    addCertificates(`authority/${name}`, [made.certificate]);
    addKey(`authority/${name}`, made.key);
    return made;
  };

  const forClients = await authority('ca', plan.authority);
  const forPeers = await authority('peer-ca', plan.peerAuthority);
  requireApart(forClients, forPeers.certificate);
  for (const member of members) {
    const { name, host } = member;
    const folder = `members/${name}`;
    // A member checks that a peer's certificate names the address that the peer connects from. A
    // connection to any loopback address, such as 127.0.0.2, comes from 127.0.0.1 or ::1, so the
    // certificate must name these too.
    const names = [...new Set([host, ...(isLoopback(host) ? LOOPBACK_NAMES : [])])];
    const serverNames = [...new Set([...names, ...plan.extraNames])];
    add(`${folder}/etcd.yaml`, configurationFile(member, members, `etcd-${id}`, installation));
    add(`${folder}/etcd.service`, unitFile(member, installation));
    addCertificates(`${folder}/ca`, [forClients.certificate]);
    addCertificates(`${folder}/peer-ca`, [forPeers.certificate]);
    addPair(`${folder}/server`, forClients, { commonName: `server ${name}`, names: serverNames });
    addPair(`${folder}/peer`, forPeers, { commonName: `peer ${name}`, names });
  }
  add('admin/etcdctl.env', environmentFile(members, resolve(plan.directory, 'admin')));
  addCertificates('admin/ca', [forClients.certificate]);
  addPair('admin/admin', forClients, ADMINISTRATOR);

  const warnings = [forClients, forPeers].map(({ certificate }) =>
    shortTermWarning(certificate, days, nowMillis),
  );
  if (members.length % 2 === 0) {
    warnings.push(`${members.length} members tolerate no more failures than ${members.length - 1}`);
  }
  const distinct = new Set(warnings.filter((warning) => warning !== undefined));
  plan.signal?.throwIfAborted();
  await writeNewDirectory(plan.directory, files);
  return { notAfterMillis, warnings: [...distinct] };
}

/**
 * Anybody with a certificate that peers accept can send Raft messages, and so change any key
 * regardless of users and roles. Peers trust only `peers` itself, not its root, so two authorities
 * below one root are apart.
 * @throws ToolError if a client's chain of certificates leads to the peers' authority
 */
function requireApart(clients: SigningAuthority, peers: Certificate): void {
  const leadsToPeers = (each: Certificate): boolean =>
    each.publicKey.raw.equals(peers.publicKey.raw) || signatureProblem(each, peers) === undefined;
  if (![clients.certificate, ...clients.intermediates].some(leadsToPeers)) return;
  throw new ToolError(
    'invalid-argument',
    "the peers' authority is that of the clients, or has signed it, so every client could act as a member",
    { hint: 'Without --peer-authority-cert and --peer-authority-key, peers get a new authority.' },
  );
}
