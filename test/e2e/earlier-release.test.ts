import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as library from '../../src/index.js';
import * as testing from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import { fixturePath } from '../support/fixtures.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';

/** The interfaces of release 0.1.0, and the contents of a data directory that it wrote. */
const { data, ...offered } = JSON.parse(readFileSync(fixturePath('etcdkit-0.1.0.json'), 'utf8'));

describe('everything that release 0.1.0 had still exists:', () => {
  it('exports and methods of the library', () => {
    expect(Object.keys(library)).toEqual(expect.arrayContaining(offered.exports['.']));
    expect(Object.keys(testing)).toEqual(expect.arrayContaining(offered.exports['./testing']));
    const client = new library.Client({ endpoints: ['127.0.0.1:1'] });
    const { own, ...services } = offered.client;
    for (const name of own) expect(client, name).toHaveProperty(name);
    for (const [service, methods] of Object.entries<string[]>(services)) {
      for (const name of methods) expect(client, name).toHaveProperty([service, name]);
    }
    client.close();
  });

  it('configuration fields and flags of the server', async () => {
    const parsed = library.parseServerConfig([], {}, () => '');
    if (parsed.kind === 'exit') throw new Error(parsed.stderr);
    expect(Object.keys(parsed.config)).toEqual(expect.arrayContaining(offered.configuration));
    const help = (await runBinary('etcd', ['--help'])).stdout.toString();
    const missing = offered.serverFlags.filter((flag: string) => !help.includes(`--${flag} `));
    expect(missing).toEqual([]);
  });

  it('commands and their flags', () => {
    expect(existsSync(binaryPath('etcdkit'))).toBe(true);
    const { commands } = JSON.parse(readFileSync('oclif.manifest.json', 'utf8'));
    for (const [id, { flags }] of Object.entries<{ flags: string[] }>(offered.commands)) {
      expect(commands, id).toHaveProperty([id]);
      const names = Object.entries<{ char?: string }>(commands[id].flags).map(([name, { char }]) =>
        char === undefined ? name : `${name} ${char}`,
      );
      expect(names, id).toEqual(expect.arrayContaining(flags));
    }
  });
});

it('a server serves all data from a data directory that release 0.1.0 wrote', async () => {
  const directory = await tempDir();
  execFileSync('tar', ['-xzf', fixturePath('etcdkit-0.1.0.data-dir.tar.gz'), '-C', directory]);
  const etcd = await testing.startEtcd({
    storage: { directory: join(directory, 'data') },
    flags: ['--name=m'],
  });
  onTestFinished(() => etcd.stop());
  for (const path of offered.paths) expect((await fetch(etcd.url + path)).status, path).toBe(200);

  const login = (user: string) => {
    const endpoints = [etcd.endpoint];
    const client = new library.Client({ endpoints, user, password: `${user}pw` });
    onTestFinished(() => client.close());
    return client;
  };
  const root = login('root');
  const all = await root.kv.range({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
  expect(all).toMatchObject({ count: data.keys, header: { revision: data.revision } });
  expect(String(all.header?.clusterId)).toBe(data.clusterId);
  expect(String(all.header?.memberId)).toBe(data.memberId);
  expect(await root.maintenance.hashKv(data.revision)).toMatchObject({
    hash: data.hash,
    compactRevision: data.compactRevision,
  });
  expect(await root.lease.timeToLive({ ID: 77n, keys: true })).toMatchObject({
    grantedTTL: 1_000_000,
    keys: [Buffer.from('leased')],
  });

  const alice = login('alice');
  await alice.kv.range({ key: Buffer.from('key/1') });
  await expect(alice.kv.range({ key: Buffer.from('leased') })).rejects.toMatchObject({
    reason: 'PermissionDenied',
  });
});
