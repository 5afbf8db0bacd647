import { spawnSync } from 'node:child_process';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { remoteAdvice } from '../../src/tools/stores/remote-advice.js';
import { listed, restored } from '../commands/backup-scene.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { tempDir } from '../support/temp-dir.js';
import { type BlockOptions, runBlocks } from './run-blocks.js';
import { parseBlocks, shellBlocks } from './shell-blocks.js';

const [COPY, PRUNE] = shellBlocks('docs/backups.md', 'Keep a second copy over SSH');
const [ADVICE] = /etcdkit backup run .*/.exec(remoteAdvice('backup-host:etcd')) ?? [];

/** In a subshell, a failure before `&&` fails the script too. */
const run = (commands: string | undefined, options: BlockOptions) =>
  runBlocks(parseBlocks('recipe', `\`\`\`sh\n(${commands})\n\`\`\``), options);

async function contentOf(store: string): Promise<Record<string, string>> {
  const content: Record<string, string> = {};
  for (const name of await readdir(store)) content[name] = await readFile(join(store, name), 'hex');
  return content;
}

it.skipIf(spawnSync('rsync', ['--version']).error).each([
  ['the guide', COPY?.text],
  ['the hint for a remote path', ADVICE],
])('%s makes a second copy, which no failure harms', async (_source, recipe) => {
  const [cwd, remote, etcd] = [await tempDir(), await tempDir(), await startEtcd()];
  onTestFinished(() => etcd.stop());
  const [local, copy] = [join(cwd, 'backups'), join(remote, 'etcd')];
  // The other end of rsync starts in another directory instead of on another host.
  const RSYNC_RSH = join(cwd, 'remote-shell');
  await writeFile(RSYNC_RSH, `#!/bin/sh\nshift; cd '${remote}' && exec sh -c "$*"\n`, {
    mode: 0o755,
  });
  const backUp = (endpoint = etcd.endpoint, timeout = `${PATIENCE_MILLIS}ms`) =>
    run(recipe, {
      cwd,
      endpoint,
      environment: { RSYNC_RSH, ETCDCTL_DIAL_TIMEOUT: timeout, ETCDCTL_COMMAND_TIMEOUT: timeout },
    });

  await backUp();
  const first = await contentOf(copy);
  expect(await contentOf(local)).toEqual(first);
  await expect(backUp(await refusingEndpoint(), '1s')).rejects.toThrow('exit code 2');
  expect([await contentOf(local), await contentOf(copy)]).toEqual([first, first]);

  await writeFile(join(local, (await listed(local))[0].file.name), 'damaged');
  await backUp();
  await rm(local, { recursive: true });
  await run('etcdkit put color green', { endpoint: etcd.endpoint });
  for (let count = 0; count < 3; count++) await backUp();
  expect(await contentOf(copy)).toMatchObject(first);
  expect(await listed(copy)).toHaveLength(5);

  await run(`${PRUNE?.text}etcdkit backup verify etcd --all`, { cwd: remote });
  expect((await listed(copy)).length).toBeLessThan(5);
  expect((await restored(copy)).revision).toBe(2);
});
