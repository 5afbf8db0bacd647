import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { tempDir } from '../support/temp-dir.js';
import { settingsUnder } from './backup-guide.js';
import { readDocument } from './markdown.js';
import { runBlocks } from './run-blocks.js';
import { parseBlocks } from './shell-blocks.js';
import { unitScript } from './unit-script.js';

const inOwnDirectory = (command: string): string =>
  command.replace(/\/etc\/etcdkit|\/var\/lib\/node_exporter/g, '.');
const scriptOf = (unit: string): string =>
  `(${inOwnDirectory(unitScript(readDocument(`docs/examples/${unit}.service`)))})`;

const SETTINGS = `BACKUP_TO='etcd'\n${settingsUnder('etcd without Kubernetes')}`;
const [, CRON_LINE = ''] = /^0 (?:\* ){4}root (.*)$/m.exec(readDocument('docs/backups.md')) ?? [];

it.each([
  ['docs/backups.md', inOwnDirectory(CRON_LINE)],
  ['docs/examples/etcd-backup.service', scriptOf('etcd-backup')],
])('the scheduled command of %s makes a backup that passes the drill', async (path, command) => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const cwd = await tempDir();
  const identity = await generateX25519Identity();
  await writeFile(join(cwd, 'key.txt'), identity);
  await writeFile(join(cwd, 'recipients.txt'), await identityToRecipient(identity));
  await writeFile(join(cwd, 'backup.env'), SETTINGS);
  const script = [command, scriptOf('etcd-drill'), 'ls etcd', 'cat etcd-backup.prom'];
  const blocks = parseBlocks(path, ['```sh', ...script, '```'].join('\n'));
  const output = await runBlocks(blocks, { cwd, endpoint: etcd.endpoint });
  expect(output).toMatch(/^\S+\.db\.(gz|zst)\.age$/m);
  expect(output).toContain('\netcdkit_backup_drill_last_succeeded 1\n');
});

it('the unit waits for a member that starts after it, as at boot', async () => {
  const path = 'docs/examples/etcd-backup.service';
  // Only with the "-" does the unit also back up a cluster that stays unhealthy.
  expect(readDocument(path)).toMatch(/^ExecStartPre=-\S+ wait /m);
  const cwd = await tempDir();
  const recipient = await identityToRecipient(await generateX25519Identity());
  await writeFile(join(cwd, 'recipients.txt'), recipient);
  await writeFile(join(cwd, 'backup.env'), SETTINGS);
  const urls = ['listen', 'advertise'].map((use) => `--${use}-client-urls=http://127.0.0.1:12379`);
  const script = [
    `(sleep 3; etcdkit serve ${urls.join(' ')} --listen-peer-urls=http://127.0.0.1:12380) 2>log &`,
    'export ETCDCTL_ENDPOINTS=127.0.0.1:12379',
    scriptOf('etcd-backup').replace(/^exec /m, 'grep "ready to serve" log\n'),
  ];
  const blocks = parseBlocks(path, ['```sh', ...script, '```'].join('\n'));
  expect(await runBlocks(blocks, { cwd })).toContain('Backup saved');
});
