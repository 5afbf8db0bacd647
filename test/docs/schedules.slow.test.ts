import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { tempDir } from '../support/temp-dir.js';
import { readDocument } from './markdown.js';
import { runBlocks } from './run-blocks.js';
import { parseBlocks } from './shell-blocks.js';

const inOwnDirectory = (command: string): string =>
  command.replace(/\/etc\/etcdkit\/|\/var\/lib\/node_exporter\//g, './');

const DRILL = /(?<=^ExecStart=\/usr\/local\/bin\/).*/m.exec(
  readDocument('docs/examples/etcd-drill.service'),
);

it.each([
  ['docs/backups.md', /^(?:\S+ ){5}root (.*)$/m, {}],
  // systemd itself reads the variables.
  [
    'docs/examples/etcd-backup.service',
    /^ExecStart=\/usr\/local\/bin\/(.*)$/m,
    { BACKUP_TO: 'etcd' },
  ],
])(
  'the scheduled command of %s makes a backup that passes the drill',
  async (path, pattern, environment) => {
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    const cwd = await tempDir();
    const identity = await generateX25519Identity();
    await writeFile(join(cwd, 'key.txt'), identity);
    await writeFile(join(cwd, 'recipients.txt'), await identityToRecipient(identity));
    await writeFile(join(cwd, 'backup.env'), "BACKUP_TO='etcd'\n");
    const command = pattern.exec(readDocument(path))?.[1] ?? '';
    const local = inOwnDirectory(command);
    const drill = `BACKUP_TO=etcd; ${inOwnDirectory(DRILL?.[0] ?? '')}`;
    const script = [local, drill, 'ls etcd', 'cat etcd-backup.prom'];
    const blocks = parseBlocks(path, ['```sh', ...script, '```'].join('\n'));
    const output = await runBlocks(blocks, { cwd, environment, endpoint: etcd.endpoint });
    expect(output).toMatch(/^\S+\.db\.(gz|zst)\.age$/m);
    expect(output).toContain('\netcdkit_backup_drill_last_succeeded 1\n');
  },
);

it('the unit waits for a member that starts after it, as at boot', async () => {
  const path = 'docs/examples/etcd-backup.service';
  // Only with the "-" does the unit also back up a cluster that stays unhealthy.
  const commands =
    readDocument(path).match(/(?<=^ExecStart(Pre=-|=)\/usr\/local\/bin\/).*/gm) ?? [];
  const cwd = await tempDir();
  const recipient = await identityToRecipient(await generateX25519Identity());
  await writeFile(join(cwd, 'recipients.txt'), recipient);
  const urls = ['listen', 'advertise'].map((use) => `--${use}-client-urls=http://127.0.0.1:12379`);
  const script = [
    `(sleep 3; etcdkit serve ${urls.join(' ')} --listen-peer-urls=http://127.0.0.1:12380) 2>log &`,
    'export BACKUP_TO=store ETCDCTL_ENDPOINTS=127.0.0.1:12379',
    ...commands.slice(0, -1),
    'grep "ready to serve" log',
    inOwnDirectory(commands.at(-1) ?? ''),
  ];
  const blocks = parseBlocks(path, ['```sh', ...script, '```'].join('\n'));
  expect(await runBlocks(blocks, { cwd })).toContain('Backup saved');
});
