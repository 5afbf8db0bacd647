import { execFileSync } from 'node:child_process';
import { appendFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { nodePlatform, type ServerPlatform } from '../../src/server/platform.js';
import { fixturePath } from '../support/fixtures.js';
import { stablePort } from '../support/stable-port.js';
import { startMember } from '../support/start-member.js';
import { tempDir } from '../support/temp-dir.js';
import { windowsRules } from '../support/windows-rules.js';

/** The names of the files that were renamed to a database. */
const replacements: string[] = [];

const fs: typeof windowsRules = {
  ...windowsRules,
  async rename(from, to) {
    await windowsRules.rename(from, to);
    if (to.endsWith('db.lmdb')) replacements.push(from);
  },
};
const platform: ServerPlatform = {
  ...nodePlatform,
  fs,
  openBackend: (request) => nodePlatform.openBackend({ ...request, ...{ fs } }),
};

async function start(dataDirectory: string, flags: string[], login = {}) {
  const server = await startMember({ dataDirectory, flags, platform, logger: undefined });
  const client = new Client({ endpoints: [...server.clientAddresses], ...login });
  const stop = async (): Promise<void> => {
    client.close();
    await server.stop();
  };
  onTestFinished(stop);
  return { client, stop };
}

describe.skipIf(process.platform !== 'linux')("a server under Windows' rules for files", () => {
  it("takes over etcd's directory, defragments it, and starts again", async () => {
    const directory = join(await tempDir(), 'data');
    execFileSync('tar', ['-xf', fixturePath('v3.5.30.data-dir.tar.gz'), '-C', dirname(directory)]);
    const root = { user: 'root', password: 'rootpw' };
    const first = await start(directory, [], root);
    await first.client.put('new', 'value');
    const keys = await first.client.list('');
    expect(keys.length).toBeGreaterThan(1);
    await first.client.maintenance.defragment({});
    expect(await first.client.list('')).toEqual(keys);
    await first.stop();
    // On Windows, LMDB extends its file beyond the last page.
    appendFileSync(join(directory, 'member/snap/db.lmdb'), Buffer.alloc(0x40000));
    expect(await (await start(directory, [], root)).client.list('')).toEqual(keys);
  });

  it('installs the snapshot of its leader', async () => {
    const [a, b] = [
      `http://127.0.0.1:${await stablePort()}`,
      `http://127.0.0.1:${await stablePort()}`,
    ];
    const member = (name: string, url: string, cluster: string) => [
      ...[`--name=${name}`, `--initial-cluster=${cluster}`],
      ...[`--listen-peer-urls=${url}`, `--initial-advertise-peer-urls=${url}`],
      ...['--snapshot-count=5', '--snapshot-catchup-entries=1'],
    ];
    const own = await tempDir();
    const leader = await start(own, member('a', a, `a=${a}`));
    await leader.client.cluster.memberAdd({ peerURLs: [b], isLearner: true });
    for (let count = 0; count < 30; count++) await leader.client.put('key', String(count));
    // After a restart, the leader's log begins at its last snapshot.
    await expect.poll(() => readdirSync(join(own, 'member/snap')).join()).toMatch(/\.snap\b/);
    await leader.stop();
    await start(own, member('a', a, `a=${a}`));
    const directory = await tempDir();
    const flags = [...member('b', b, `a=${a},b=${b}`), '--initial-cluster-state=existing'];
    const learner = await start(directory, flags);
    const read = () => learner.client.kv.range({ key: 'key', serializable: true });
    await expect.poll(async () => String((await read()).kvs[0]?.value)).toBe('29');
    expect(replacements.filter((path) => path.startsWith(directory))).not.toEqual([]);
  });
});
