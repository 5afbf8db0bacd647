/** Each flag that restricts certificates reaches its listener. */

import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { pairFlags, startTls } from '../protocol/tls/server/world.js';
import { type LeafFiles, TestAuthority } from '../support/certificates.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { freePort } from '../support/loopback.js';
import { CHEAP_HASHES } from '../support/patience.js';
import { startBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { clientOf, server } from '../tools/cluster/mirror/scene.js';
import { DENIED, NO_USER } from './logins.js';

async function certificates() {
  const directory = await tempDir();
  const authority = new TestAuthority(directory);
  const named = { commonName: 'root' };
  const leaves = {
    good: authority.issue('good', named),
    none: undefined,
    foreign: new TestAuthority(directory, 'stranger').issue('foreign', named),
    expired: authority.issue('expired', { ...named, endsInMillis: -60_000 }),
    revoked: authority.issue('revoked', named),
    otherName: authority.issue('name', { commonName: 'user' }),
    otherHost: authority.issue('host', { ...named, names: ['127.0.0.1'] }),
    otherAddress: authority.issue('address', { ...named, names: ['127.0.0.2'] }),
  };
  const { caFile } = authority;
  const tlsOf = (leaf?: LeafFiles) => ({
    ca: readFileSync(caFile),
    ...(leaf && { cert: leaf.certificate, key: leaf.key }),
  });
  const fetchAs = (leaf: LeafFiles | undefined, place: string) =>
    new Promise<string>((resolve, reject) => {
      get(`https://${place}`, { ...tlsOf(leaf), agent: false }, (response) =>
        resolve(text(response)),
      ).on('error', reject);
    });
  /** Returns the names of the certificates with which the listener answers. */
  const admittedBy = async (endpoint: string) => {
    const names: string[] = [];
    for (const [name, leaf] of Object.entries(leaves)) {
      const [{ status }] = await Promise.allSettled([fetchAs(leaf, `${endpoint}/version`)]);
      if (status === 'fulfilled') names.push(name);
    }
    return names;
  };
  const crlFile = authority.revoke('crl', [leaves.revoked.serial]);
  return { ...leaves, caFile, crlFile, tlsOf, fetchAs, admittedBy };
}

async function serve(...flags: string[]) {
  const etcd = await startTls([CHEAP_HASHES, ...flags]);
  onTestFinished(() => etcd.stop());
  return etcd;
}

describe('only valid and allowed certificates are admitted', () => {
  it('by the client port', async () => {
    const { good, caFile, crlFile, admittedBy } = await certificates();
    const { endpoint } = await serve(
      ...pairFlags(good),
      `--trusted-ca-file=${caFile}`,
      `--client-crl-file=${crlFile}`,
      '--client-cert-allowed-hostname=localhost',
    );
    expect(await admittedBy(endpoint)).toEqual(['good', 'otherName']);
  });

  it('by the client port with --threads', async () => {
    const { good, caFile, crlFile, admittedBy, fetchAs } = await certificates();
    const endpoint = `127.0.0.1:${await freePort()}`;
    // Only the built program has the threads.
    const { child, done } = startBinary('etcdkit', [
      'serve',
      '--threads=1',
      `--data-dir=${await tempDir()}`,
      `--listen-client-urls=https://${endpoint}`,
      `--advertise-client-urls=https://${endpoint}`,
      '--listen-peer-urls=http://127.0.0.1:0',
      ...pairFlags(good),
      `--trusted-ca-file=${caFile}`,
      `--client-crl-file=${crlFile}`,
      '--client-cert-allowed-hostname=localhost',
    ]);
    onTestFinished(async () => {
      child.kill();
      await done;
    });
    await until('it serves', async () =>
      (await fetchAs(good, `${endpoint}/health`)).includes('true'),
    );
    expect(await admittedBy(endpoint)).toEqual(['good', 'otherName']);
  });

  it.each([
    ['--peer-cert-allowed-cn=root', 'otherHost'],
    ['--peer-cert-allowed-hostname=localhost', 'otherName'],
  ])('by the peer port with %s', async (flag, other) => {
    const { good, caFile, crlFile, admittedBy } = await certificates();
    const { peerEndpoint } = await serve(
      ...pairFlags(good),
      ...pairFlags(good, true),
      `--peer-trusted-ca-file=${caFile}`,
      `--peer-crl-file=${crlFile}`,
      flag,
    );
    expect(await admittedBy(peerEndpoint)).toEqual(['good', other]);
  });

  it('by a gRPC proxy', async () => {
    const { good, caFile, crlFile, admittedBy } = await certificates();
    const proxy = await startTestProxy(
      (await server()).endpoint,
      ...pairFlags(good),
      `--trusted-ca-file=${caFile}`,
      `--client-crl-file=${crlFile}`,
    );
    onTestFinished(() => proxy.close());
    expect(await admittedBy(proxy.address)).toEqual([
      'good',
      'otherName',
      'otherHost',
      'otherAddress',
    ]);
  });
});

describe('a common name', () => {
  async function withUsers(...flags: string[]) {
    const files = await certificates();
    const { endpoint } = await serve(
      ...pairFlags(files.good),
      `--trusted-ca-file=${files.caFile}`,
      ...flags,
    );
    const connect = (leaf: LeafFiles) =>
      clientOf({ endpoint: `https://${endpoint}` }, { tls: files.tlsOf(leaf) });
    const [root, user] = [connect(files.good), connect(files.otherName)];
    for (const name of ['root', 'user']) await root.auth.userAdd({ name, password: 'pw' });
    await root.auth.userGrantRole('root', 'root');
    await root.auth.enable();
    return { ...files, endpoint, root, user };
  }

  it('is no user without --client-cert-auth', async () => {
    await expect((await withUsers()).root.put('k', 'v')).rejects.toThrow(NO_USER);
  });

  it('is the user with --client-cert-auth, but not for the JSON gateway or a proxy', async () => {
    const { root, user, endpoint, good, caFile, fetchAs } = await withUsers('--client-cert-auth');
    await root.put('k', 'v');
    await expect(user.get('k')).rejects.toThrow(DENIED);
    expect(await fetchAs(good, `${endpoint}/v3/kv/range`)).toContain('CommonName');
    const flags = [`--cacert=${caFile}`, `--cert=${good.certFile}`, `--key=${good.keyFile}`];
    await expect(
      startTestProxy(`https://${endpoint}`, ...flags).then((proxy) => proxy.close()),
    ).rejects.toThrow('Common Name');
  });
});
