/** Two clusters with one id that write to one store are not taken for restores of each other. */

import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type BackedUp, backedUp } from '../../commands/sources/support.js';
import { Site } from '../../commands/timelines/site.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';

/** The peer URL decides the cluster id. A single member never dials it. */
const PEER = 'http://127.0.0.1:1';
const FLAGS = [
  ...['--unsafe-no-fsync', '--heartbeat-interval=10', '--election-timeout=100'],
  ...[`--initial-advertise-peer-urls=${PEER}`, `--initial-cluster=real=${PEER}`],
];

async function serve(dataDir: string): Promise<BackedUp> {
  const etcd = await startRealEtcd({ dataDir, flags: FLAGS });
  const member = backedUp({ endpoint: etcd.endpoint, stop: () => etcd.kill() });
  onTestFinished(() => member.stop());
  return member;
}

async function scene(isEncrypted = false) {
  const site = await Site.start(isEncrypted);
  const directory = site.newPath();
  const prod = await serve(directory);
  for (const key of ['/a', '/b', '/c', '/who']) await prod.put(key, 'prod');
  return {
    site,
    directory,
    prod,
    backUp: ({ endpoints }: BackedUp, flags = '') =>
      site.succeed(`backup run --to=${site.store} ${endpoints} ${site.recipientFlag} ${flags}`),
    async copy(flags = ''): Promise<BackedUp> {
      const path = site.newPath();
      await site.succeed(`backup restore STORE --data-dir=${path} ${flags}`);
      return serve(path);
    },
    who: async (source: string) =>
      (await site.succeed(`get /who --print-value-only --from=${source}`)).stdout.trim(),
    /** Returns the arguments that the refusal prints for each cluster. */
    async choices(): Promise<string[]> {
      const path = site.newPath();
      const { exitCode, stderr } = await site.run(`backup restore STORE --data-dir=${path}`);
      expect([exitCode, existsSync(path)], stderr).toEqual([128, false]);
      return [...stderr.matchAll(/for the cluster .*?: (.*)/g)].map(
        ([, words]) => `${words} ${site.keyFlag}`,
      );
    },
  };
}

describe.runIf(hasRealEtcd)('a store that two clusters with one id write to', () => {
  it.each([false, true])(
    'has a choice for each, and each prunes its own (public key: %s)',
    async (isEncrypted) => {
      const { site, prod, backUp, who, choices } = await scene(isEncrypted);
      await site.use(prod);
      const staging = await serve(site.newPath());
      await staging.put('/who', 'staging');
      await backUp(prod);
      await backUp(staging);
      for (const member of [prod, staging, staging, staging, prod, prod, prod]) {
        await member.put('/later', site.newPath());
        expect((await backUp(member, '--keep-last=1')).stderr).toContain('of several clusters');
        expect((await Promise.all((await choices()).map(who))).sort()).toEqual(['prod', 'staging']);
      }
      expect((await site.run('backup verify STORE')).exitCode).toBe(7);
      await backUp(staging);
      await prod.del('/who');
      await prod.compact();
      await site.run('undelete /who --context=prod --yes');
      expect((await site.keys())['/who']).not.toBe('staging');
    },
  );

  it("is one cluster again without the other's files, also across a restore", async () => {
    const { site, prod, backUp, copy, who, choices } = await scene();
    await backUp(prod);
    const other = await copy();
    await other.put('/who', 'copy');
    const { name } = JSON.parse((await backUp(other, '-w=json')).stdout);
    await prod.put('/later', 'x');
    await backUp(prod);
    expect(await choices()).toHaveLength(2);
    for (const file of await readdir(site.store))
      if (file.startsWith(name)) await rm(join(site.store, file));
    expect(await who('STORE')).toBe('prod');
    await backUp(await copy());
    expect(await who('STORE')).toBe('prod');
  });

  it('is noticed if the second is an idle copy of the first', async () => {
    const { prod, backUp, copy, who, choices } = await scene();
    await backUp(prod);
    const idle = await copy();
    for (const value of ['second', 'third']) {
      await backUp(idle);
      await prod.put('/who', value);
      await backUp(prod);
    }
    await backUp(idle);
    expect(new Set(await Promise.all((await choices()).map(who)))).toEqual(
      new Set(['prod', 'third']),
    );
  });

  it('is noticed from the changes that a backup follower goes on storing', async () => {
    const { site, prod, backUp, copy, who, choices } = await scene();
    await site.use(prod);
    await site.follow(async () => {
      const other = await copy();
      await other.put('/who', 'copy');
      await backUp(other);
      await prod.put('/who', 'followed');
    });
    expect(await Promise.all((await choices()).map(who))).toEqual(['followed', 'copy']);
  });
});

describe.runIf(hasRealEtcd)('a store of one cluster stays that', () => {
  it('if it is started on its old data after a start on an empty directory', async () => {
    const { site, directory, prod, backUp, who } = await scene();
    await backUp(prod);
    await prod.stop();
    const empty = await serve(site.newPath());
    await empty.put('/who', 'empty');
    await backUp(empty);
    await backUp(await serve(directory));
    expect(await who('STORE')).toBe('prod');
  });

  it('if it is restored back and forth', async () => {
    const { prod, backUp, copy, who } = await scene();
    await backUp(prod);
    for (const flags of ['', '--rev=2', '--timeline=2', '--rev=2', '--timeline=1']) {
      const restored = await copy(flags);
      await backUp(restored);
      await backUp(restored);
    }
    expect(await who('STORE')).toBe('prod');
  });
});
