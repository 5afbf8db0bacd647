import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  ExtendedKeyUsage,
  KeyUsage,
} from '../../../../src/protocol/tls/x509/certificate-builder.js';
import { type LeafFiles, TestAuthority } from '../../../support/certificates.js';
import { makeTempDir, type TempDir } from '../../../support/temp-dir.js';
import {
  hasEtcdctl,
  pairFlags,
  startTls,
  type Visitor,
  visitByEtcdctl,
  visitByOurs,
  withoutInterruptedRetries,
} from './world.js';

/** Clients that verify certificates by Go’s rules. OpenSSL and curl use different rules. */
const CLIENTS: readonly (readonly [string, typeof visitByOurs])[] = [
  ['our etcdctl', visitByOurs],
  ...(hasEtcdctl ? [['etcdctl', visitByEtcdctl] as const] : []),
];

let directory: TempDir;
let root: TestAuthority;
let middle: TestAuthority;
let impostor: TestAuthority;

beforeAll(async () => {
  directory = await makeTempDir();
  root = new TestAuthority(directory.path);
  middle = new TestAuthority(directory.path, 'middle', root);
  // A CA with the same name as the intermediate CA, but with a different key.
  const elsewhere = join(directory.path, 'elsewhere');
  mkdirSync(elsewhere);
  impostor = new TestAuthority(elsewhere, 'middle');
});
afterAll(() => directory.remove());

interface Case {
  readonly name: string;
  readonly server: () => LeafFiles;
  readonly client: () => LeafFiles;
  /** Which side refuses the connection, and why. Undefined if neither side does. */
  readonly refused?: { readonly by: 'server' | 'client'; readonly error: string };
}

const UNKNOWN = 'x509: certificate signed by unknown authority';

const CASES: readonly Case[] = [
  {
    name: 'the trust file contains only an intermediate CA',
    server: () => middle.issue('server'),
    client: () => middle.issue('client'),
  },
  {
    name: 'the only key usage is encipherment',
    server: () => middle.issue('server', { keyUsage: KeyUsage.keyEncipherment }),
    client: () => middle.issue('client', { keyUsage: KeyUsage.keyEncipherment }),
  },
  {
    name: 'the server certificate contains its host only in the common name',
    server: () => middle.issue('server', { commonName: '127.0.0.1', names: [] }),
    client: () => middle.issue('client'),
    refused: {
      by: 'client',
      error: 'x509: certificate relies on legacy Common Name field, use SANs instead',
    },
  },
  {
    name: 'the certificate of the server is for clients',
    server: () => middle.issue('server', { extendedKeyUsage: [ExtendedKeyUsage.clientAuth] }),
    client: () => middle.issue('client'),
    refused: { by: 'client', error: 'x509: certificate specifies an incompatible key usage' },
  },
  {
    name: 'the certificate of the client is for servers',
    server: () => middle.issue('server'),
    client: () => middle.issue('client', { extendedKeyUsage: [ExtendedKeyUsage.serverAuth] }),
    refused: { by: 'server', error: 'x509: certificate specifies an incompatible key usage' },
  },
  {
    name: 'the client certificate is from a CA above the trusted one',
    server: () => middle.issue('server'),
    client: () => root.issue('client'),
    refused: { by: 'server', error: UNKNOWN },
  },
  {
    name: 'the client certificate is from another CA with the name of the trusted one',
    server: () => middle.issue('server'),
    client: () => impostor.issue('client'),
    refused: { by: 'server', error: UNKNOWN },
  },
  {
    name: 'the server certificate is from another CA with the name of the trusted one',
    server: () => impostor.issue('server'),
    client: () => middle.issue('client'),
    refused: { by: 'client', error: UNKNOWN },
  },
];

it.each(CASES)('TLS follows the rules of Go if $name', async ({ server, client, refused }) => {
  const etcd = await startTls([
    ...pairFlags(server()),
    '--client-cert-auth',
    `--trusted-ca-file=${middle.caFile}`,
  ]);
  const visitor: Visitor = { trusts: middle, shows: client() };
  try {
    const visits = CLIENTS.map(async ([name, visit]) => ({
      name,
      visit,
      ...(await visit(etcd.endpoint, visitor, refused === undefined)),
    }));
    for (const { name, visit, ok, stderr } of await Promise.all(visits)) {
      expect(ok, `${name}: ${stderr}`).toBe(refused === undefined);
      // Older releases of etcdctl do not print the reason.
      if (visit !== visitByOurs) continue;
      if (refused?.by === 'client') {
        expect(stderr, name).toContain(`tls: failed to verify certificate: ${refused.error}`);
      }
      // The client receives the reason, as from a real etcd.
      if (refused?.by === 'server')
        expect(stderr, name).toMatch(/remote error: tls: .*certificate/);
    }
    const rejections = withoutInterruptedRetries(etcd.rejections('client'));
    if (refused?.by !== 'server') return;
    expect(rejections.length).toBeGreaterThanOrEqual(CLIENTS.length);
    for (const text of rejections) {
      expect(text).toContain(`tls: failed to verify certificate: ${refused.error}`);
    }
  } finally {
    await etcd.stop();
  }
});
