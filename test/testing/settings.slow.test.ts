import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type SettingsRequest, TestSettings } from '../../src/testing/settings.js';
import { startCluster, startEtcd } from '../../src/testing.js';
import { freePort } from '../support/loopback.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf, started } from './support.js';

function configure(request: Partial<SettingsRequest>) {
  const settings = new TestSettings({ members: 1, ...request });
  const config = settings.configOf(0, {
    peerPorts: [1, 2, 3],
    temporaryDirectory: '/temporary',
  });
  return { config, warnings: [...settings.warnings] };
}

it.each<[Partial<SettingsRequest>, string]>([
  [{ flags: ['--config-file=etcd.yaml'] }, '--config-file would replace'],
  [{ flags: ['-config-file', 'etcd.yaml'] }, '--config-file would replace'],
  [{ flags: ['--version'] }, '--version starts no server'],
  [{ flags: ['--help'] }, '--help starts no server'],
  [{ flags: ['--'] }, 'is not a valid flag'],
  [{ flags: ['--name=a'], members: 3 }, '--name cannot be used with several members'],
  [{ flags: ['--listen-metrics-urls=http://127.0.0.1:1'], members: 3 }, 'cannot share a port'],
  [{ flags: ['--listen-client-urls=http://127.0.0.1:1'], port: 2 }, 'together with a port'],
  [{ flags: ['--listen-client-urls=http://127.0.0.1:1'], tls: true }, 'unless it has https'],
  [{ flags: ['--auto-tls'], tls: true }, 'with generated certificates'],
  [{ flags: ['--data-dir=a'], storage: { directory: 'b' } }, 'with the directory b'],
  [{ storage: { directory: '' } }, 'must not be empty'],
  [{ port: 65_535, members: 3 }, 'from 1 to 65533'],
])('refuses %j', (request, message) => {
  expect(() => configure(request)).toThrow(message);
});

it.each<[Partial<SettingsRequest>, string[]]>([
  [{ flags: ['--max-txn-ops=9', '--name=a', '--client-cert-auth=false'] }, []],
  [{ members: 'standalone' }, []],
  [{ flags: ['--peer-auto-tls', '--auto-tls'], members: 3 }, []],
  [{ flags: ['--client-cert-auth'] }, ['--client-cert-auth']],
  [{ flags: ['--peer-cert-file=a'] }, ['--peer-cert-file']],
  [{ flags: ['--wal-dir=a'], storage: 'memory' }, ['--wal-dir']],
])('with %j warns of %j', (request, names) => {
  expect(configure(request).warnings.map((text) => text.split(' has no effect')[0])).toEqual(names);
});

it.each(['--data-dir=', '--name=../../home'])('%s does not lead to the data of others', (flag) => {
  expect(configure({ flags: [flag], storage: 'disk' }).config.dataDir).toBe('/temporary/m1');
});

it('advertises the port on which it listens', async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const cluster = await started(
    startCluster({ members: 1, flags: ['--listen-client-urls', url, '--name=a'] }),
  );
  const { members } = await clientOf(cluster).cluster.memberList();
  expect(members).toMatchObject([{ name: 'a', clientURLs: [url] }]);
});

it('serves only TLS if it has a certificate, also after a restart', async () => {
  const etcd = await started(startEtcd({ flags: ['--auto-tls'] }));
  await etcd.restart();
  expect(etcd.url).toBe(`https://${etcd.endpoint}`);
  await expect(fetch(`http://${etcd.endpoint}/health`)).rejects.toThrow();
  await clientOf(etcd, { tls: { insecureSkipVerify: true } }).put('a', '1');
});

it('writes the files that flags name, for each member', async () => {
  const directory = await tempDir();
  const paths = ['data-dir', 'wal-dir', 'log-outputs'].map(
    (name) => `--${name}=${join(directory, name)}`,
  );
  const flags = [...paths, '--peer-auto-tls', '--unsafe-no-fsync'];
  const cluster = await startCluster({ members: 2, flags });
  onTestFinished(() => cluster.stop());
  await cluster.checkpoint();
  await cluster.fault('restore');
  await cluster.stop();
  for (const name of ['data-dir', 'wal-dir'])
    expect(readdirSync(join(directory, name))).toEqual(['m1', 'm2']);
  expect(readFileSync(join(directory, 'log-outputs'), 'utf8')).toMatch(/"m2".*ready to serve/);
  await expect(startCluster({ members: 2, flags })).rejects.toThrow(
    'the data of an earlier cluster',
  );
});
