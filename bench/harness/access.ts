import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Permission_Type } from '../../src/protocol/proto/gen/authpb/auth.js';
import {
  AuthenticateRequest,
  AuthenticateResponse,
  AuthRoleAddRequest,
  AuthRoleGrantPermissionRequest,
  AuthUserAddRequest,
  AuthUserGrantRoleRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { PairFiles } from '../../src/protocol/tls/server/self-signed.js';
import {
  ExtendedKeyUsage,
  ecKeyPem,
  issueCertificate,
  KeyUsage,
} from '../../src/protocol/tls/x509/certificate-builder.js';
import { pemText } from '../../src/protocol/tls/x509/pem.js';
import type { ServerAccess } from '../load/job.js';
import { KEY_PREFIX, KEY_PREFIX_END } from '../load/requests.js';
import { grpcClient, unaryCall } from './unary-call.js';

const HOUR_MILLIS = 3_600_000;
const ADMINISTRATOR = 'root';
const USER = 'bench';
const PASSWORD = 'bench';

/** Creates a certificate that the servers and clients of the benchmark share. */
export function createCertificate(directory: string): PairFiles {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const name = { commonName: 'bench' };
  const certificate = issueCertificate({
    subject: name,
    publicKey,
    issuer: { name, key: privateKey },
    serial: Uint8Array.of(1),
    notBeforeMillis: Date.now() - HOUR_MILLIS,
    notAfterMillis: Date.now() + 24 * HOUR_MILLIS,
    isCa: true,
    keyUsage: KeyUsage.digitalSignature | KeyUsage.keyEncipherment | KeyUsage.certSign,
    extendedKeyUsage: [ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth],
    names: ['127.0.0.1', 'localhost'],
  });
  const files = { certFile: join(directory, 'cert.pem'), keyFile: join(directory, 'key.pem') };
  writeFileSync(files.certFile, pemText('CERTIFICATE', certificate));
  writeFileSync(files.keyFile, ecKeyPem(privateKey));
  return files;
}

/**
 * Switches authentication on. Returns the token of a user who may read and write the keys of the
 * benchmark.
 */
export async function enableAuth(access: ServerAccess): Promise<string> {
  const client = grpcClient(access.port, access);
  const call = (method: string, request: Uint8Array): Promise<AuthenticateResponse> =>
    unaryCall(client, `/etcdserverpb.Auth/${method}`, Buffer.from(request), AuthenticateResponse);
  const permission = {
    permType: Permission_Type.READWRITE,
    key: Buffer.from(KEY_PREFIX),
    rangeEnd: KEY_PREFIX_END,
  };
  try {
    for (const name of [ADMINISTRATOR, USER]) {
      const user = AuthUserAddRequest.create({ name, password: PASSWORD });
      await call('UserAdd', AuthUserAddRequest.encode(user).finish());
      await call('RoleAdd', AuthRoleAddRequest.encode({ name }).finish());
      const grant = AuthUserGrantRoleRequest.encode({ user: name, role: name });
      await call('UserGrantRole', grant.finish());
    }
    const grant = AuthRoleGrantPermissionRequest.encode({ name: USER, perm: permission });
    await call('RoleGrantPermission', grant.finish());
    await call('AuthEnable', Buffer.alloc(0));
    const login = AuthenticateRequest.encode({ name: USER, password: PASSWORD });
    return (await call('Authenticate', login.finish())).token;
  } finally {
    client.close();
  }
}
