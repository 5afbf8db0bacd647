/** A reader of a store gets the state that the user means, or fails and says how to choose one. */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { appendFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DAY } from '../../../src/base/period.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { operation } from '../../../src/client/transactions.js';
import Exec from '../../../src/commands/exec.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import { openSource, verifyBackup } from '../../../src/tools.js';
import { backedUp } from '../../commands/sources/support.js';
import { Site } from '../../commands/timelines/site.js';
import { ClusterProcesses } from '../../support/cluster-processes.js';
import { freePort } from '../../support/loopback.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { REAL_FILES_PROGRAM } from '../../support/real-programs.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const BILLION = 1_000_000_000;
const OBJECT = ['/registry/configmaps/shop/web', '{"apiVersion":"v1","kind":"ConfigMap"}'] as const;
const FAST = ['--unsafe-no-fsync', '--heartbeat-interval=10', '--election-timeout=100'];

async function serve(site: Site, dataDir = site.newPath()): Promise<void> {
  // The peer URL decides the cluster id. A single member never dials it.
  const peer = 'http://127.0.0.1:1';
  const flags = [
    ...FAST,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=real=${peer}`,
  ];
  const etcd = await startRealEtcd({ dataDir, flags });
  await site.use(backedUp({ endpoint: etcd.endpoint, stop: () => etcd.kill() }));
}

async function realSite(isEncrypted = false): Promise<Site> {
  const site = await Site.start(isEncrypted);
  await serve(site);
  return site;
}

/** Replaces the cluster by a real etcd on a restore. The member keeps its name and its ids. */
async function restoreAndServe(site: Site, flags = ''): Promise<void> {
  const directory = site.newPath();
  await site.succeed(`backup restore STORE --name=real --data-dir=${directory} ${flags}`);
  await serve(site, directory);
}

async function valueIn(site: Site, source: string, key = '/a'): Promise<string> {
  return (await site.succeed(`get ${key} --print-value-only --from=${source}`)).stdout.trim();
}

function deleteAll({ member }: Site): Promise<unknown> {
  return member.client.kv.deleteRange({ key: '\0', rangeEnd: '\0' });
}

async function expectAllReadersFail(site: Site, reason: string): Promise<void> {
  const directory = site.newPath();
  const results = [
    await site.run(`backup restore STORE --to=${directory}`),
    await site.run(`snapshot restore STORE --data-dir=${directory}`),
    await site.run('backup verify STORE'),
    await site.run('backup verify STORE --drill'),
    await site.run(`backup list ${site.store} --max-age=1h`),
    await site.run('get /a --from=STORE'),
    await site.run('get / --prefix --from=STORE'),
    await runCommand(Exec, [`--seed=${site.store}`, '--', 'true'], { program: 'etcdkit' }),
  ];
  for (const [at, { exitCode, stdout, stderr }] of results.entries())
    expect([at, exitCode, stdout + stderr]).toEqual([at, 1, expect.stringContaining(reason)]);
  expect(existsSync(directory)).toBe(false);
  await expect(openSource(site.store)).rejects.toThrow(reason);
  await expect(verifyBackup(site.store)).rejects.toThrow(reason);
}

async function expectAllReadersPass(site: Site): Promise<void> {
  await site.succeed(`backup restore STORE --to=${site.newPath()}`);
  await site.succeed('backup verify STORE');
  await site.succeed(`backup list ${site.store} --max-age=1h`);
  await site.succeed('get /a --from=STORE');
}

/** Runs the commands that a refused restore prints. Returns `/a` in the earlier and the latest state. */
async function followAdvice(site: Site): Promise<string[]> {
  const directory = site.newPath();
  const { stderr } = await site.run(`backup restore STORE --to=${directory}`);
  const [earlier = '', latest = '', accept = ''] = stderr.match(/etcdkit backup .*/g) ?? [];
  const values: string[] = [];
  for (const line of [earlier, latest]) {
    await site.succeed(line);
    values.push(await valueIn(site, directory));
    await rm(directory, { recursive: true });
  }
  await site.succeed(accept);
  return values;
}

describe.runIf(hasRealEtcd)('a store that has lost its newest changes', () => {
  it('is refused by all readers, which name the revision that is left', async () => {
    const site = await realSite();
    await site.follow(() => site.member.put('/a', 'open'));
    const large = () => randomBytes(60_000).toString('hex');
    await site.follow(() =>
      site.member.client.kv.txn({
        success: Object.entries({ '/a': 'paid', '/b': large(), '/c': large() }).map(
          ([key, value]) => operation.put({ key, value }),
        ),
      }),
    );
    await expectAllReadersPass(site);
    const index = (await readdir(site.store)).find((name) => name.endsWith('.index.gz')) ?? '';
    await rm(join(site.store, index.replace('.index.gz', '.log.gz')));

    await expectAllReadersFail(site, 'the newest changes are missing');
    expect((await site.run('backup verify STORE')).stdout).not.toContain('changes: sound');
    expect((await site.run('history /a --from=STORE')).exitCode).toBe(1);
    const line = `backup restore STORE --to=${site.home}/restored`;
    await site.succeed(`${line} ${/--rev=\d+/.exec((await site.run(line)).stderr)}`);
    expect(await valueIn(site, `${site.home}/restored`)).toBe('open');

    await site.backUp();
    await expectAllReadersPass(site);
  });

  it('is not one whose files of changes were merged or pruned', async () => {
    const site = await realSite();
    for (let round = 0; round < 2; round++) {
      await site.member.follow(site.store, async (stored) => {
        for (let left = 18; left > 0; left--) await stored(await site.member.put('/a', `${left}`));
      });
      await expectAllReadersPass(site);
      await site.backUp();
    }
    await site.succeed(`backup prune ${site.store} --keep-last=1`);
    await expectAllReadersPass(site);
  });
});

describe.runIf(hasRealEtcd)('a store whose newest state is empty', () => {
  it('is refused after a deletion that a full backup shows, until that is accepted', async () => {
    const site = await realSite();
    await site.member.put('/a', 'precious');
    await site.backUp();
    await deleteAll(site);
    await site.backUp();
    await expectAllReadersFail(site, 'all keys were deleted');
    await site.succeed('history /a --from=STORE');
    expect(await followAdvice(site)).toEqual(['precious', '']);
    await site.backUp();
    await expectAllReadersPass(site);

    await site.member.put('/a', 'again');
    await site.backUp();
    await deleteAll(site);
    await site.backUp();
    expect((await site.run('backup verify STORE')).exitCode).toBe(1);
  });

  it('is refused after a deletion that only the stored changes show', async () => {
    const site = await realSite();
    await site.follow(async () => {
      for (const key of ['/a', '/b', '/a']) await site.member.put(key, 'precious');
    });
    await site.follow(() => site.member.del('/b'));
    await expectAllReadersPass(site);
    await site.follow(() => deleteAll(site));
    await expectAllReadersFail(site, 'all keys were deleted');
    expect(await followAdvice(site)).toEqual(['precious', '']);
    await expectAllReadersPass(site);
  });

  it('is refused after a reset', async () => {
    const site = await realSite();
    for (const key of ['/a', '/b', '/c']) await site.member.put(key, 'precious');
    await site.backUp();
    await serve(site);
    await site.backUp();
    await expectAllReadersFail(site, 'come back empty');
    expect(await followAdvice(site)).toEqual(['precious', '']);
    await expectAllReadersPass(site);
  });

  it('passes if the cluster never had keys, or only held a lock', async () => {
    const site = await realSite();
    await site.backUp();
    await expectAllReadersPass(site);
    await site.follow(async () => {
      const { client } = site.member;
      const { ID } = await client.lease.grant({ TTL: 60 });
      await client.kv.put({ key: '/lock', value: '', lease: ID });
      await client.lease.revoke(ID);
    });
    await expectAllReadersPass(site);
  });
});

describe.runIf(hasRealEtcd)('a revision of a cluster that was restored', () => {
  it('is that of the latest timeline or its ancestors, and others need --timeline', async () => {
    const site = await realSite();
    for (const value of ['first', 'dropped', 'dropped too', 'dropped last']) {
      await site.member.put('/a', value);
      await site.backUp();
    }
    await restoreAndServe(site, '--rev=2');
    for (const value of ['good', 'bad']) await site.member.put('/a', value);
    await site.backUp();

    expect(await valueIn(site, 'STORE --rev=2')).toBe('first');
    expect(await valueIn(site, 'STORE --rev=3')).toBe('good');
    expect(await valueIn(site, 'STORE --rev=3 --timeline=1')).toBe('dropped');
    await site.succeed(`backup restore STORE --rev=3 --to=${site.home}/restored`);
    expect(await valueIn(site, `${site.home}/restored`)).toBe('good');
    const { exitCode, stderr } = await site.run('get /a --from=STORE --rev=5');
    expect(exitCode).toBe(1);
    expect(await valueIn(site, `STORE ${/--rev=5 \S+/.exec(stderr)}`)).toBe('dropped last');
  });
});

describe.runIf(hasRealEtcd)("a restore of Kubernetes' data", () => {
  async function bumpOf(site: Site, flags = ''): Promise<number> {
    const line = `backup restore STORE --to=${site.newPath()} -w=json ${flags}`;
    return JSON.parse((await site.succeed(line)).stdout).bumpRevision;
  }

  it('raises the revision above all that the store knows, also a second time', async () => {
    const site = await realSite();
    await site.member.put('/a', 'plain');
    await site.backUp();
    expect(await bumpOf(site)).toBe(0);
    for (let left = 3; left > 0; left--) await site.member.put(...OBJECT);
    await site.backUp();
    expect(await bumpOf(site, '--bump-revision=0')).toBe(0);
    expect(await bumpOf(site, '--bump-revision=7 --mark-compacted')).toBe(7);

    await restoreAndServe(site, '--rev=3');
    const seen = await site.member.put(...OBJECT);
    expect(seen).toBe(BILLION + 4);
    await site.backUp();
    expect(await valueIn(site, 'STORE --rev=2')).toBe('plain');
    await restoreAndServe(site, '--timeline=1');
    expect(await site.revision()).toBeGreaterThan(seen + BILLION / 2);
  });

  it('keeps the revision under the name etcdutl', async () => {
    const site = await realSite();
    await site.member.put(...OBJECT);
    const snapshot = site.newPath();
    await site.member.save(snapshot);
    for (const [program, revision] of [
      ['etcdutl', 2],
      ['etcdkit', BILLION + 2],
    ] as const) {
      const directory = site.newPath();
      await runCommand(SnapshotRestore, [snapshot, `--data-dir=${directory}`], { program });
      await serve(site, directory);
      expect(await site.revision()).toBe(revision);
    }
  });

  it('gives all members one number, whenever each is restored', async () => {
    const site = await realSite();
    const ports = await Promise.all(
      [0, 1, 2].map(async () => ({ client: await freePort(), peer: await freePort() })),
    );
    const urls = ports.map(({ peer }) => `http://127.0.0.1:${peer}`);
    const cluster = urls.map((url, at) => `m${at}=${url}`).join();
    const flagsOf = (at: number) =>
      `--rev=2 --name=m${at} --initial-cluster=${cluster} --initial-advertise-peer-urls=${urls[at]}`;
    await site.member.put(...OBJECT);
    await site.follow(async () => {
      await site.succeed(`backup restore STORE --to=${site.home}/m0 ${flagsOf(0)}`);
      await site.member.put(...OBJECT);
    });
    const clock = vi.spyOn(nodeClock, 'wallMillis').mockImplementation(() => Date.now() + 8 * DAY);
    onTestFinished(() => clock.mockRestore());
    await site.succeed(`backup restore STORE --to=${site.home}/m1 ${flagsOf(1)}`);
    clock.mockRestore();

    const start = async (at: number) => {
      const flags = [...FAST, `--name=m${at}`, `--initial-cluster=${cluster}`];
      const dataDir = `${site.home}/m${at}`;
      const etcd = await startRealEtcd({ dataDir, flags, ports: ports[at] as (typeof ports)[0] });
      onTestFinished(() => etcd.kill());
      return backedUp({ endpoint: etcd.endpoint, stop: () => etcd.kill() });
    };
    const [first, second] = await Promise.all([start(0), start(1)]);
    onTestFinished(() => second.stop());
    await site.use(first);
    expect(await second.put(...OBJECT)).toBe(BILLION + 3);
    await site.backUp();

    // The store now knows the raised revisions, but the third member still belongs to that restore.
    expect(await bumpOf(site, flagsOf(2))).toBe(BILLION);
    const again = await site.run(`backup restore STORE --to=${site.newPath()} ${flagsOf(0)}`);
    expect(again.exitCode).toBe(128);
    const advised = again.stderr.match(/--bump-revision=.*/g) ?? [];
    expect(await bumpOf(site, `${flagsOf(0)} ${advised[0]}`)).toBe(BILLION);
    expect(await bumpOf(site, `${flagsOf(0)} ${advised[1]}`)).toBe(2 * BILLION);
  });
});

describe.runIf(hasRealEtcd)('a restore of a cluster of three', () => {
  it('needs the name of a member, and prints lines that make one cluster, or a local copy', async () => {
    const site = await Site.start();
    const cluster = await ClusterProcesses.start(await tempDir(), { kinds: 'rrr' });
    onTestFinished(() => cluster.stop());
    await cluster.client().kv.put({ key: '/a', value: 'saved' });
    await cluster.requireEqualHashes();
    const endpoints = cluster.members.map(({ endpoint }) => endpoint);
    await site.succeed(`backup run --to=${site.store} --endpoints=${endpoints}`);
    await Promise.all(cluster.members.map((member) => member.end('SIGKILL')));

    const refusedLines = async (command: string, directory: string): Promise<string[]> => {
      const { exitCode, stderr } = await site.run(`${command} --data-dir=${directory}`);
      expect([exitCode, existsSync(directory)], stderr).toEqual([128, false]);
      return stderr.match(/(?<=^ +)etcdkit .*/gm) ?? [];
    };
    const commands = [
      'backup restore STORE',
      'snapshot restore STORE',
      'backup restore STORE --name default',
    ];
    for (const [at, member] of cluster.members.entries()) {
      await rm(member.dataDir, { recursive: true });
      const lines = await refusedLines(`${commands[at]}`, member.dataDir);
      expect(lines).toEqual(Array(4).fill(expect.stringContaining('--rev=2')));
      await site.succeed(`${lines.find((line) => line.endsWith(`--name=${member.name}`))}`);
      member.start();
    }
    for (const member of cluster.members) {
      await member.untilServing();
      expect((await member.client.cluster.memberList()).members).toHaveLength(3);
    }

    const [copy, ofEtcdutl] = [site.newPath(), site.newPath()];
    await site.succeed(`${(await refusedLines('backup restore STORE', copy)).at(-1)}`);
    const argv = [site.store, `--data-dir=${ofEtcdutl}`];
    expect((await runCommand(SnapshotRestore, argv, { program: 'etcdutl' })).exitCode).toBe(0);
    for (const directory of [copy, ofEtcdutl]) {
      await serve(site, directory);
      expect(await site.member.put('/a', 'local')).toBe(3);
    }
  });
});

describe.runIf(hasRealEtcd)('the files of other tools', () => {
  async function snapshotSite(): Promise<{ site: Site; snapshot: Buffer }> {
    const site = await realSite();
    await site.member.put('/a', 'saved');
    await site.member.save(`${site.home}/saved.db`);
    return { site, snapshot: await readFile(`${site.home}/saved.db`) };
  }

  it("are not restored without Gardener's deltas, unless the revision is named", async () => {
    const { site, snapshot } = await snapshotSite();
    const full = join(site.store, 'Full-00000000-00000002-1790000000.gz');
    await mkdir(site.store);
    await writeFile(full, gzipSync(snapshot));
    await writeFile(join(site.store, 'Incr-00000001-00000002-1789999940.gz'), '');
    await site.succeed(`backup restore ${full} --to=${site.newPath()}`);

    const delta = 'Incr-00000003-00000003-1790000060.gz';
    await writeFile(join(site.store, delta), '');
    for (const source of [site.store, full]) {
      const directory = site.newPath();
      const { exitCode, stderr } = await site.run(`backup restore ${source} --to=${directory}`);
      expect([exitCode, stderr]).toEqual([7, expect.stringContaining(delta)]);
      expect(existsSync(directory)).toBe(false);
      await site.succeed(
        `backup restore ${/alone, name (.*)/.exec(stderr)?.[1]} --to=${directory}`,
      );
      expect(await valueIn(site, directory)).toBe('saved');
    }
  });

  it.each([1, 512, 65536 - 32])(
    'are restored and stored with %i zeros after the hash',
    async (zeros) => {
      const { site, snapshot } = await snapshotSite();
      const [padded, plain] = [site.newPath(), site.newPath()];
      await writeFile(padded, Buffer.concat([snapshot, Buffer.alloc(zeros)]));
      for (const format of ['etcd', 'etcdkit']) {
        for (const command of ['snapshot restore', 'backup restore']) {
          const directory = site.newPath();
          await site.succeed(`${command} ${padded} --data-dir=${directory} --format=${format}`);
          expect(await valueIn(site, directory)).toBe('saved');
        }
      }
      expect((await site.succeed(`backup verify ${padded}`)).stderr).toBe('');
      await site.succeed(`backup run --from=${padded} --to=${site.store}`);
      for (const source of [padded, site.store]) {
        await site.succeed(`backup restore ${source} --to-snapshot=${plain}`);
        expect((await readFile(plain)).equals(snapshot)).toBe(true);
        await rm(plain);
      }
    },
  );

  it('leave no hash to check in a member that etcdutl has restored from a padded one', async () => {
    const { site } = await snapshotSite();
    // With free pages, the restore does not write over the hash.
    for (const value of ['x'.repeat(200_000), 'saved', 'saved']) await site.member.put('/a', value);
    await site.member.client.kv.compact({ revision: await site.revision(), physical: true });
    await site.member.put('/b', 'frees the pages');
    const [padded, directory] = [site.newPath(), site.newPath()];
    await site.member.save(padded);
    const hash = (await readFile(padded)).subarray(-32);
    await appendFile(padded, Buffer.alloc(4096 - 32));
    const restore = ['snapshot', 'restore', padded, `--data-dir=${directory}`, '--skip-hash-check'];
    await execa(REAL_FILES_PROGRAM, restore);
    const database = `${directory}/member/snap/db`;
    expect((await readFile(database)).includes(hash)).toBe(true);
    expect(await valueIn(site, database)).toBe('saved');
  });

  it('are called damaged if they have gained a byte, and only a database may skip the hash', async () => {
    const { site, snapshot } = await snapshotSite();
    const [grown, database] = [site.newPath(), site.newPath()];
    await writeFile(grown, Buffer.concat([snapshot, Buffer.from('\r')]));
    await writeFile(database, snapshot.subarray(0, -32));
    for (const line of [
      `snapshot restore ${grown} --data-dir=${site.newPath()}`,
      `backup restore ${grown} --to=${site.newPath()}`,
      `backup restore ${grown} --to-snapshot=${site.newPath()}`,
    ]) {
      const { exitCode, stderr } = await site.run(line);
      expect([exitCode, stderr]).toEqual([1, expect.stringContaining('damaged')]);
      expect(stderr).not.toContain('--skip-hash-check');
    }
    const seeded = await runCommand(Exec, [`--seed=${grown}`, '--', 'true'], {
      program: 'etcdkit',
    });
    expect(seeded.stderr).toContain('damaged');
    const line = `snapshot restore ${database} --data-dir=${site.newPath()}`;
    expect((await site.run(line)).stderr).toContain('restore it with --skip-hash-check');
    await site.succeed(`${line} --skip-hash-check`);
  });
});

describe.runIf(hasRealEtcd)('backup restore --to', () => {
  it("refuses a context's name or a host, and runs either reading that it prints", async () => {
    const site = await realSite();
    await site.member.put('/a', 'saved');
    await site.backUp();
    await site.member.del('/a');
    // Relative names are the subject here.
    const before = process.cwd();
    process.chdir(site.home);
    onTestFinished(() => process.chdir(before));

    for (const name of ['prod', 'localhost', '127.0.0.1']) {
      expect((await site.run(`backup restore STORE --to=${name}`)).exitCode, name).toBe(128);
      expect(existsSync(name)).toBe(false);
    }
    const { stderr } = await site.run('backup restore STORE --to=prod');
    for (const [, flags] of stderr.matchAll(/: (--to=.*)/g))
      await site.succeed(`backup restore STORE ${flags}`);
    expect(await site.keys()).toEqual({ '/a': 'saved' });
    expect(await valueIn(site, './prod')).toBe('saved');
    for (const name of ['restored', 'restored.etcd', 'prod.2027-01-05'])
      await site.succeed(`backup restore STORE --to=${name}`);
  });
});
