import { execFileSync } from 'node:child_process';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { identityToRecipient } from 'age-encryption';
import { describe, expect, it, onTestFinished } from 'vitest';
import { DAY, HOUR, MINUTE } from '../../../../src/base/period.js';
import { Secret } from '../../../../src/base/secret.js';
import { Client } from '../../../../src/client/client.js';
import AuthDisable from '../../../../src/commands/auth/disable.js';
import BackupList from '../../../../src/commands/backup/list.js';
import BackupPrune from '../../../../src/commands/backup/prune.js';
import BackupRestore from '../../../../src/commands/backup/restore.js';
import BackupRun from '../../../../src/commands/backup/run.js';
import BackupVerify from '../../../../src/commands/backup/verify.js';
import { startEtcd } from '../../../../src/testing.js';
import { readInventory } from '../../../../src/tools/backup/inventory.js';
import { parseRetention } from '../../../../src/tools/backup/retention/policy.js';
import { makeBackup } from '../../../../src/tools/library/backups.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { writeStored } from '../../../../src/tools/stores/store.js';
import { isolateFromAws } from '../../../support/aws-isolation.js';
import { fixturePath } from '../../../support/fixtures.js';
import { PATIENT_COMMAND, PATIENT_FLAGS } from '../../../support/patience.js';
import { runCommand } from '../../../support/run-command.js';
import { S3_KEYS } from '../../../support/s3-server.js';
import { startSwitchedLink } from '../../../support/switched-link.js';
import { tempDir } from '../../../support/temp-dir.js';
import { until } from '../../../support/until.js';
import { mockBucket, refuse } from '../s3/mock-bucket.js';
import { Followers } from './followers.js';

isolateFromAws(S3_KEYS);

async function member(store: string, options?: Parameters<typeof startEtcd>[0]) {
  const etcd = await startEtcd(options);
  const { endpoint } = etcd;
  const client = new Client({ endpoints: [endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const put = async () => (await client.kv.put({ key: 'k', value: 'v' })).header?.revision ?? 0;
  const run = (...flags: string[]) =>
    runCommand(BackupRun, [`--endpoints=${endpoint}`, PATIENT_COMMAND, `--to=${store}`, ...flags]);
  return { endpoint, client, put, run };
}

async function scene(location?: string) {
  const root = await tempDir();
  const store = location ?? join(root, 'store');
  const cluster = await member(store);
  const followers = new Followers(store);
  const metricsFile = join(root, 'metrics.prom');
  return {
    ...{ ...cluster, store, followers, metricsFile },
    /** Starts a follower, and stores two changes in a file each. */
    async follow(job: Parameters<Followers['start']>[1] = {}) {
      const running = await followers.start(cluster.endpoint, job);
      await followers.wait();
      for (let count = 0; count < 2; count++)
        await followers.stored(await followers.inTime(cluster.put));
      return running;
    },
    files: async (pattern: RegExp) =>
      (await readdir(store)).filter((name) => pattern.test(name)).map((name) => join(store, name)),
    metric: async (name: string) =>
      Number(
        new RegExp(`^etcdkit_backup_${name} (.*)`, 'm').exec(
          await readFile(metricsFile, 'utf8'),
        )?.[1],
      ),
  };
}

async function restore(...argv: string[]) {
  const result = await runCommand(BackupRestore, [...argv, `--data-dir=${await tempDir()}/data`]);
  return { ...result, revision: Number(/revision (\d+)/.exec(result.stdout)?.[1]) };
}

/** Restores with the arguments in a message, and returns the revision. */
async function followAdvice(message: string, pattern: RegExp, ...argv: string[]): Promise<number> {
  expect(message).toMatch(pattern);
  return (await restore(...argv, ...(pattern.exec(message)?.slice(1) ?? []))).revision;
}

describe('advice', () => {
  it('leads to the stored changes of a cluster that has lost its data, or has a new id', async () => {
    const { store, follow, files } = await scene();
    await (await follow()).stop();
    await (await member(store)).run();
    expect(
      await followAdvice(
        (await restore(store)).stderr,
        /earlier data \(.*\n.* restore (\S+) .*(--timeline=\d+)/,
      ),
    ).toBe(3);
    const [file = ''] = await files(/\.db\./);
    const named = await restore(file);
    expect([named.revision, await followAdvice(named.stderr, /add (--rev=\d+)/, file)]).toEqual([
      1, 3,
    ]);
    await (await member(store, { flags: ['--initial-cluster-token=other'] })).run();
    const { stderr } = await restore(store, '--rev=2');
    expect(await followAdvice(stderr, /for the cluster \w+: (\S+)/, '--rev=2')).toBe(2);
  });

  it('leads to the newest state that a damaged or lost backup leaves', async () => {
    const { store, follow, files, followers } = await scene();
    await (await follow()).stop();
    await followers.wait(2 * HOUR);
    await (await follow()).stop();
    const [snapshot = '', manifest = ''] = (await files(/\.db\.|\.json/)).slice(2);
    await writeFile(snapshot, (await readFile(snapshot)).fill(0, 20, 40));
    expect(await followAdvice((await restore(store)).stderr, /backup is (\S+) (--rev=\d+)/)).toBe(
      3,
    );
    expect(await restore(store, '--rev=3')).toMatchObject({
      revision: 3,
      stderr: expect.stringContaining('instead'),
    });
    for (const file of [snapshot, manifest]) await rm(file);
    expect(await followAdvice((await restore(store)).stderr, /(--rev=\d+) gives/, store)).toBe(3);
    expect((await runCommand(BackupVerify, [store])).exitCode).toBe(1);
  });
});

it('verify answers for a window, and its drill fails with a lost file of changes', async () => {
  const { store, follow, files, followers, metricsFile, metric } = await scene();
  const running = await follow();
  await followers.wait(3 * HOUR);
  await running.stop();
  await followers.wait(10 * MINUTE);
  const verify = async (...flags: string[]) =>
    (await runCommand(BackupVerify, [store, `--metrics-file=${metricsFile}`, ...flags])).exitCode;
  expect([
    await verify('--window=4h'),
    await verify('--max-age=5m'),
    await verify('--window=4'),
  ]).toEqual([1, 1, 128]);
  expect([await verify('--window=3h', '--drill'), await metric('drill_last_succeeded')]).toEqual([
    0, 1,
  ]);
  expect((await runCommand(BackupList, [store])).stdout).toMatch(
    /\n\nRESTORABLE FROM .*\n\S+Z +\S+Z +1 to 3\n$/,
  );
  const until = await metric('restorable_until_timestamp_seconds');
  await rm((await files(/\.log\./))[0] ?? '');
  expect([await verify('--drill'), await metric('drill_last_succeeded')]).toEqual([1, 0]);
  expect(until - (await metric('restorable_until_timestamp_seconds'))).toBeGreaterThan(2 * 3600);
});

it('verify finds a damaged merged file, and prune then keeps the small ones', async () => {
  const bucket = await mockBucket(
    (operation, response) => operation === 'delete' && refuse(response, 403, 'AccessDenied'),
  );
  const { store, follow, followers, put } = await scene(bucket.location);
  const running = await follow();
  for (let count = 0; count < 31; count++) await followers.stored(await put());
  await running.stop();
  bucket.fault = () => false;
  expect((await runCommand(BackupVerify, [store])).exitCode).toBe(0);
  const opened = await openStore(store);
  const segments = (await readInventory(opened)).chains[0]?.segments ?? [];
  const merged = segments.filter(({ firstRevision, end }) => end.revision > firstRevision);
  expect(merged).toHaveLength(2);
  for (const { file } of merged) await writeStored(opened, file, Buffer.from('damaged'));
  expect(await runCommand(BackupVerify, [store])).toMatchObject({
    stdout: expect.stringContaining('other files still have its changes'),
    exitCode: 1,
  });
  expect((await runCommand(BackupPrune, [store, '--keep-within=1d'])).exitCode).toBe(0);
  expect((await restore(store)).revision).toBe(34);
});

it('without the key of the changes no window is met, and a follower makes a new backup', async () => {
  const { store, follow, files, followers, put } = await scene();
  await writeFile(`${store}.phrase`, 'phrase');
  const key = `--passphrase-file=${store}.phrase`;
  const verify = async () =>
    (await runCommand(BackupVerify, [store, key, '--window=1min', '--max-age=90s'])).stdout;
  const running = await follow({ keys: { passphrase: new Secret('phrase'), workFactor: 4 } });
  await followers.wait(2 * MINUTE);
  expect([await verify(), followers.problems]).toEqual([
    expect.stringContaining('window: met'),
    [],
  ]);
  expect((await runCommand(BackupVerify, [store, '--window=1min'])).stdout).toContain(
    'window: not checked',
  );
  await rm((await files(/\.key\./))[0] ?? '');
  expect(await verify()).toMatch(
    /later changes: damaged: .*\.key\.age, is missing\nwindow: not met/,
  );
  await followers.wait(MINUTE);
  await followers.stored(await put());
  await running.stop();
  expect(followers.problems).toEqual([expect.stringContaining('has lost the key')]);
  expect((await restore(store, key)).revision).toBe(4);
});

it('list does not promise the times of a pause, and restore refuses them', async () => {
  const { store, follow, followers, put } = await scene();
  await (await follow()).stop();
  await put();
  const time = new Date(followers.clock.wallMillis() + 10 * MINUTE).toJSON();
  await followers.wait(20 * MINUTE);
  await (await follow()).stop();
  const [{ from, until }] = JSON.parse(
    (await runCommand(BackupList, [store, '--spans', '-w=json'])).stdout,
  ).untimed.slice(-1);
  expect([from, time, until].sort()[1]).toBe(time);
  expect((await restore(store, `--time=${time}`)).stderr).toContain('it is unknown whether');
  expect((await restore(store, `--time=${until}`)).revision).toBe(4);
});

describe('a follower', () => {
  it.each([/\.db\./, /\.json/, /\.log\./])('makes a new backup if %s is lost', async (pattern) => {
    const { store, follow, files, followers, put, metricsFile, metric } = await scene();
    const running = await follow({ metricsFile });
    await followers.wait(2 * MINUTE);
    expect(followers.problems).toEqual([]);
    await rm((await files(pattern))[0] ?? '');
    await followers.wait(MINUTE);
    await followers.stored(await put());
    await running.stop();
    expect(followers.problems).toEqual([expect.stringMatching(/missing|removed/)]);
    expect((await restore(store)).revision).toBe(4);
    const span = (await readInventory(await openStore(store))).spans.at(-1);
    expect(await metric('restorable_from_timestamp_seconds')).toBe((span?.fromMillis ?? 0) / 1000);
  });

  it.each([true, false])(
    'extends a new backup after a reconnect only for the same history: %s',
    async (isSame) => {
      const { store, followers, put, endpoint } = await scene();
      const other = await member(store);
      for (const value of ['a', 'b']) await other.client.put('other', value);
      const link = await startSwitchedLink(endpoint);
      onTestFinished(() => link.close());
      const running = await followers.start(link.endpoint);
      await followers.wait();
      await followers.stored(await put());
      await followers.wait(DAY + HOUR);
      link.switchTo(isSame ? endpoint : other.endpoint);
      await put();
      await followers.stored(3);
      await running.stop();
      const { timelines } = await readInventory(await openStore(store));
      expect(timelines.map(({ chains }) => chains.map(({ end }) => end.revision))).toEqual(
        isSame ? [[2, 3]] : [[2, 2], [3]],
      );
    },
  );

  it('with only --keep says so, and keeps the states of today', async () => {
    const { store, follow, followers, client } = await scene();
    for (const revision of [3, 5, 7]) {
      await (await follow({ retention: parseRetention('100y:1', '') })).stop();
      await client.kv.compact({ revision, physical: true });
      await followers.wait(2 * HOUR);
    }
    expect(followers.problems[0]).toContain('--keep-within');
    expect((await restore(store, '--rev=2')).revision).toBe(2);
  });

  it('needs no right to delete, and prune removes what it leaves', async () => {
    const bucket = await mockBucket(
      (operation, response) => operation === 'delete' && refuse(response, 403, 'AccessDenied'),
    );
    const { store, follow, followers, put } = await scene(bucket.location);
    const running = await follow();
    for (let count = 0; count < 2; count++) await followers.wait(MINUTE);
    for (let count = 0; count < 15; count++) await followers.stored(await put());
    await running.stop();
    expect(followers.problems).toEqual([expect.stringContaining('backup prune')]);
    expect((await runCommand(BackupPrune, [store])).exitCode).toBe(128);
    expect((await runCommand(BackupPrune, [store, '--keep-within=1d'])).exitCode).toBe(6);
    bucket.fault = () => false;
    expect((await runCommand(BackupPrune, [store, '--keep-within=1d'])).stdout).toMatch(
      /^\S+Z stays: it has states of the last 1d\n1 kept, 0 removed; replaced files of changes: \d\d removed\n$/,
    );
    expect([...bucket.objects.keys()].filter((name) => name.includes('.log.'))).toHaveLength(2);
    expect((await restore(store)).revision).toBe(18);
  });
});

it.each([365, -365])('a backup that is misdated by %d days keeps its place', async (days) => {
  const { store, followers, put, run } = await scene();
  for (const skew of [0, days, -days]) {
    followers.clock.skewWall(skew * DAY + HOUR);
    const revision = await put();
    expect((await run('--keep-within=14d')).stderr).not.toContain('history');
    expect((await restore(store)).revision).toBe(revision);
  }
  expect(
    (await readInventory(await openStore(store))).chains.map(({ end }) => end.revision),
  ).toEqual([2, 3, 4]);
});

it('both of two --keep flags hold', async () => {
  const { followers, run, files } = await scene();
  for (let day = 0; day < 4; day++) {
    await followers.wait(DAY);
    await run('--keep=1d:3', '--keep=1h:1');
  }
  expect(await files(/\.json/)).toHaveLength(3);
});

it('an archived or locked backup in a bucket costs only itself', async () => {
  const bucket = await mockBucket();
  const { store, followers, put, run } = await scene(bucket.location);
  for (let day = 0; day < 2; day++) {
    await put();
    await run();
    await followers.wait(DAY);
  }
  const oldest = [...bucket.objects.keys()][0]?.split('.db')[0] ?? '';
  bucket.fault = (operation, response, { target }) =>
    operation === 'get' && target.includes(oldest) && refuse(response, 403, 'InvalidObjectState');
  expect(await restore(store)).toMatchObject({ revision: 3, stderr: '' });
  expect((await runCommand(BackupList, [store])).stdout).toMatch(/unreadable: .* archived/);
  expect(await runCommand(BackupVerify, [store, '--all'])).toMatchObject({
    stdout: expect.stringMatching(/not checked: .*\n.*: sound/),
    exitCode: 6,
  });
  const denial = '<Code>AccessDenied</Code><Message>object protected by object lock</Message>';
  bucket.fault = (operation, response) =>
    operation === 'delete' && response.writeHead(403).end(`<Error>${denial}</Error>`);
  expect(await run('--keep=1d:1')).toMatchObject({
    stderr: expect.stringContaining(`${oldest} is locked`),
    exitCode: 0,
  });
  const before = bucket.requests.length;
  await runCommand(BackupList, [store]);
  expect(bucket.requests.length - before).toBe(2);
});

it('makeBackup refuses a passphrase that is not set, but needs none that is not wanted', async () => {
  const { store, endpoint } = await scene();
  const cluster = { endpoints: [endpoint] };
  await makeBackup(cluster, store, {});
  for (const name of ['passphrase', 'recipients']) {
    const refused = makeBackup(cluster, store, { [name]: undefined });
    await expect(refused).rejects.toThrow(`${name} has no value`);
  }
});

it.each(['49d086c7', 'ff49025a.backups', 'c77abb3e', 'd5539fe8', 'e78380e0'])(
  'a store of %s is read, extended and pruned',
  async (release) => {
    const root = await tempDir();
    execFileSync('tar', ['-xzf', fixturePath(`etcdkit-${release}.tar.gz`), '-C', root]);
    const store = join(root, 'plain');
    const inventory = async () => readInventory(await openStore(store));
    const [{ toRevision = 0, untilMillis = 0 } = {}] = (await inventory()).spans;
    const { endpoint, put, client } = await member(store, {
      storage: { directory: join(root, 'data') },
      flags: ['--name=m'],
    });
    if ((await client.auth.status()).enabled) {
      await runCommand(AuthDisable, [
        `--endpoints=${endpoint}`,
        '--user=root:rootpw',
        ...PATIENT_FLAGS,
      ]);
    }
    const followers = new Followers(store);
    followers.clock.skewWall(untilMillis + MINUTE - followers.clock.wallMillis());
    const revision = await put();
    await followers.start(endpoint);
    await followers.stored(revision);
    const [old] = (await inventory()).chains;
    expect(old?.end.revision).toBe(revision);
    const file = join(store, old?.manifest.file.name ?? '');
    expect((await restore(file, `--rev=${toRevision}`)).revision).toBe(toRevision);
    // Authentication was disabled after this backup.
    const latest = await restore(file, `--rev=${revision}`, '--allow-incomplete');
    expect(latest.revision).toBe(revision);
    for (let day = 0; day < 3; day++) await followers.wait(DAY + HOUR);
    expect((await runCommand(BackupPrune, [store, '--keep-within=1d'])).stdout).toMatch(
      new RegExp(`^${old?.manifest.name} (removed|stays without its changes)`),
    );
    expect((await runCommand(BackupVerify, [store, '--window=1d'])).exitCode).toBe(0);
  },
);

it.each(
  ['49d086c7', 'ff49025a', 'c77abb3e', 'd5539fe8', 'e78380e0'].flatMap((release) => [
    [release, 'recipient', 2],
    [release, 'passphrase', 1],
  ]) as [string, string, number][],
)('a store of %s for a %s goes on with %d backups, and is pruned', async (release, kind, count) => {
  const root = await tempDir();
  execFileSync('tar', ['-xzf', fixturePath(`etcdkit-${release}.tar.gz`), '-C', root]);
  const store = join(root, kind);
  const file = join(root, kind === 'recipient' ? 'identity.txt' : 'passphrase.txt');
  const secret = (await readFile(file, 'utf8')).trim();
  const key = `--${kind === 'recipient' ? 'identity' : 'passphrase-file'}=${file}`;
  const inventory = async () => readInventory(await openStore(store));
  const [{ toRevision = 0, untilMillis = 0 } = {}] = (await inventory()).spans;
  const { endpoint, put } = await member(store, { storage: { directory: join(root, 'data') } });
  const patience = PATIENT_FLAGS;
  await runCommand(AuthDisable, [`--endpoints=${endpoint}`, '--user=root:rootpw', ...patience]);
  const followers = new Followers(store);
  followers.clock.skewWall(untilMillis + MINUTE - followers.clock.wallMillis());
  const running = await followers.start(endpoint, {
    keys:
      kind === 'recipient'
        ? { recipients: [await identityToRecipient(secret)] }
        : { passphrase: new Secret(secret), workFactor: 4 },
  });
  await until('it follows', () => running.revision > 0);
  // Only a passphrase proves that an earlier release's backup is for the follower's key.
  const made = followers.events.filter((event) => event.kind === 'backup');
  expect(1 + made.length).toBe(count);
  const revision = await put();
  await followers.stored(revision);
  expect((await restore(store, key)).revision).toBe(revision);
  // The member has another peer URL than it had then.
  const earlier = [`--rev=${toRevision}`, '--initial-cluster=default=http://localhost:2380'];
  expect((await restore(store, key, ...earlier)).revision).toBe(toRevision);
  const [old] = (await inventory()).entries;
  for (let day = 0; day < 3; day++) await followers.wait(DAY + HOUR);
  expect((await runCommand(BackupPrune, [store, '--keep-within=1d'])).stdout).toMatch(
    new RegExp(`^${old?.name} (removed|stays without its changes)`),
  );
  expect((await runCommand(BackupVerify, [store, key, '--window=1d'])).exitCode).toBe(0);
});
