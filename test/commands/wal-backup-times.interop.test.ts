import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { EXACT_MILLIS } from '../../src/base/time-span.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import WalGrep from '../../src/commands/wal/grep.js';
import { hasRealEtcd, type RealEtcdOptions, startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { workplace } from './past/support.js';
import { backedUp } from './sources/support.js';
import { output } from './time/support.js';

/** Starts a real etcd, whose WAL has no times. Its data directory outlasts it. */
async function start(options: RealEtcdOptions) {
  const etcd = await startRealEtcd(options);
  const cluster = backedUp(etcd);
  onTestFinished(() => cluster.stop());
  return { ...cluster, etcd };
}

/** Writes `/app/early` and `/app/late` while a follower runs, and returns a time between them. */
async function followedWrites(cluster: Awaited<ReturnType<typeof start>>, store: string) {
  let between = '';
  await cluster.follow(store, async (stored) => {
    await stored(await cluster.put('/app/early', '1'));
    between = new Date(Date.now() + 1).toISOString();
    // A follower's times are known to a second.
    await sleep(EXACT_MILLIS + 100);
    await stored(await cluster.put('/app/late', '1'));
  });
  return between;
}

async function scene() {
  const { home, run } = await workplace();
  const grep = (...argv: string[]) =>
    runCommand(WalGrep, argv, { program: 'etcdkit', environment: { XDG_CONFIG_HOME: home } });
  const keysOf = async (...argv: string[]) =>
    (await output(grep('--summary', '--kind=put', ...argv))).match(/\/app\/\w+/g);
  return { home, run, grep, keysOf, store: join(home, 'store'), member: join(home, 'member.etcd') };
}

describe.skipIf(!hasRealEtcd)('wal grep with a time, on the WAL of a real etcd', () => {
  it('takes times from backups in both ways that its advice names', async () => {
    const { home, run, grep, keysOf, store, member } = await scene();
    const cluster = await start({ dataDir: member });
    const between = await followedWrites(cluster, store);
    await cluster.etcd.terminate();
    const [log, since, until] = [`--from=${member}`, `--since=${between}`, `--until=${between}`];
    const refused = await grep(log, since);
    expect(refused).toMatchObject({ exitCode: 2, stdout: '' });
    expect(refused.stderr).toMatch(/backups with --from.*--context.*context set --backups/);

    expect(await keysOf(log, `--from=${store}`, since)).toEqual(['/app/late']);
    expect(await keysOf(member, `--from=${store}`, until)).toContain('/app/early');
    // A busy follower's lower bounds are rough, so only a much earlier time surely excludes a write.
    const none = await grep('/app/late', log, `--from=${store}`, '--until=1h');
    expect(none).toMatchObject({ exitCode: 1, stdout: '' });
    await output(run(`context set prod ${cluster.endpoints} --backups=${store}`));
    expect(await keysOf(log, '--context=prod', since)).toEqual(['/app/late']);
    const line = await output(grep('/app/late', log, '--context=prod', '--summary'));
    expect(line).toMatch(/\d\d:\d\d:\d\d.*put \/app\/late/);

    const alone = join(home, 'copy');
    await cp(join(member, 'member', 'wal'), alone, { recursive: true });
    expect(await keysOf(alone, `--from=${store}`, since)).toEqual(['/app/late']);
    expect((await grep('/app/late', `--from=${store}`)).stderr).toContain('no WAL is given');
  });

  it('takes them only from its own cluster and timeline', async () => {
    const { home, run, grep, keysOf, store, member } = await scene();
    const original = await start({ dataDir: member });
    const snapshot = join(home, 'snapshot.db');
    await original.put('/first', '1');
    await original.save(snapshot);
    const [{ name = '', peerURLs = [] } = {}] = (await original.client.cluster.memberList())
      .members;
    const between = await followedWrites(original, store);
    await original.etcd.terminate();
    const since = `--since=${between}`;

    // The restored cluster has the same id, and gives the same revisions to other changes.
    const [restored, other] = [join(home, 'restored.etcd'), join(home, 'other.etcd')];
    const identity = [
      `--name=${name}`,
      `--initial-cluster=${name}=${peerURLs}`,
      `--initial-advertise-peer-urls=${peerURLs}`,
    ];
    const restoring = [snapshot, `--data-dir=${restored}`, ...identity];
    await output(runCommand(SnapshotRestore, restoring, { program: 'etcdutl' }));
    const branch = await start({ dataDir: restored, ports: original.etcd.ports });
    for (const key of ['/app/b', '/app/c']) await branch.put(key, '1');
    const laterStore = join(home, 'later');
    await cp(store, laterStore, { recursive: true });
    await branch.backUp(laterStore);
    await branch.etcd.terminate();
    // Another cluster with the very same changes.
    const twin = await start({ dataDir: other, flags: ['--initial-cluster-token=other'] });
    for (const key of ['/first', '/app/early', '/app/late']) await twin.put(key, '1');
    await twin.etcd.terminate();

    await output(run(`context set prod ${original.endpoints} --backups=${store}`));
    for (const [directory, reason] of [
      [restored, 'they disagree about'],
      [other, 'their cluster ids differ'],
    ] as const) {
      for (const backups of [`--from=${store}`, '--context=prod']) {
        const { stderr, ...result } = await grep(directory, backups, since);
        expect(result).toMatchObject({ exitCode: 2, stdout: '' });
        expect(stderr).toContain(`not one history: ${reason}`);
        expect(stderr).not.toContain('Name its backups');
      }
    }
    expect(await keysOf(member, `--from=${laterStore}`, since)).toEqual(['/app/late']);
  });

  it('includes the entries after the end of the backups, whose times are in doubt', async () => {
    const { grep, keysOf, store, member } = await scene();
    const cluster = await start({ dataDir: member });
    await cluster.follow(store, async (stored) => stored(await cluster.put('/app/stored', '1')));
    const between = new Date(Date.now() + 1).toISOString();
    await cluster.put('/app/unstored', '1');
    await cluster.compact();
    await cluster.etcd.terminate();
    const search = [member, `--from=${store}`, `--since=${between}`];
    expect(await keysOf(...search)).toEqual(['/app/unstored']);
    expect((await grep(...search)).stderr).toContain('what is in doubt is included');
  });
});
