import { resolve } from 'node:path';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { replaceFile } from '../base/platform/files/whole-file.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { pemText } from '../protocol/tls/x509/pem.js';
import { type Holder, issue, newAuthority } from '../tools/cluster/certificates/authority.js';

const VALID_DAYS = 365;
const SERVER: Holder = { commonName: 'etcd', names: ['localhost', '127.0.0.1', '::1'] };

/** The paths of the PEM files with which a client connects, under the names of etcdctl's flags. */
interface ClientFiles {
  readonly cacert: string;
  readonly cert: string;
  readonly key: string;
}

/** What a client needs in order to be let in. */
export interface Credentials {
  /** Undefined without the option `tls`. */
  readonly tls: ClientFiles | undefined;
  /** Undefined without the option `auth`. */
  readonly login: { readonly user: string; readonly password: string } | undefined;
}

export interface TestCertificates {
  readonly serverFlags: readonly string[];
  readonly client: ClientFiles;
  /** Returns a further certificate of the same authority, as PEM, for which no file exists. */
  issueFor(user: string): KeyPair;
}

export interface KeyPair {
  readonly cert: string;
  readonly key: string | Buffer;
}

/**
 * Writes the certificates of a new authority, a server and a client.
 * @param user the common name of the client
 */
export async function writeCertificates(
  directory: string,
  user: string,
): Promise<TestCertificates> {
  const now = nodeClock.wallMillis();
  const authority = newAuthority('etcdkit test authority', VALID_DAYS, now);
  const write = async (name: string, text: string | Buffer): Promise<string> => {
    const path = resolve(directory, name);
    await replaceFile(nodeFs, path, text);
    return path;
  };
  const pairOf = (holder: Holder): KeyPair => {
    const { certificate, key } = issue(authority, holder, VALID_DAYS, now);
    return {
      cert: pemText('CERTIFICATE', certificate.raw),
      key: key.export({ type: 'pkcs8', format: 'pem' }),
    };
  };
  const writePair = async (name: string, holder: Holder) => {
    const { cert, key } = pairOf(holder);
    return { cert: await write(`${name}.crt`, cert), key: await write(`${name}.key`, key) };
  };
  const cacert = await write('ca.crt', pemText('CERTIFICATE', authority.certificate.raw));
  const { cert, key } = await writePair('server', SERVER);
  return {
    serverFlags: [
      `--cert-file=${cert}`,
      `--key-file=${key}`,
      `--trusted-ca-file=${cacert}`,
      '--client-cert-auth',
    ],
    client: { cacert, ...(await writePair('client', { commonName: user, names: [] })) },
    issueFor: (commonName) => pairOf({ commonName, names: [] }),
  };
}
