/** `--drill` of new backups: a pass means what it says, and a failure costs no backup. */

import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { IS_WINDOWS } from '../../src/base/platform/system.js';
import { startPrivateServer } from '../../src/server/private-server.js';
import { backUp, type StartMember } from '../../src/tools/backup/making/back-up.js';
import { recordDrillFailure } from '../../src/tools/backup/restore/verify-backup.js';
import { parseRetention } from '../../src/tools/backup/retention/policy.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { verifyBackup } from '../../src/tools.js';
import { listed } from '../commands/backup-scene.js';
import { controlPlane, put } from '../commands/recovery/node.js';
import { isolateFromAws } from '../support/aws-isolation.js';
import { stopCommands } from '../support/stop-commands.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { mockBucket, refuse } from '../tools/backup/s3/mock-bucket.js';
import { snapshotImage, sourceOf } from '../tools/backup/support.js';
import { bboltImage, keyRow } from '../tools/files/support.js';
import { expectRefusal, run, succeed } from './support.js';

isolateFromAws({ AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' });

const KEY_NOTE = 'Only "backup verify --drill" with the decryption key proves';

async function scene() {
  const plane = await controlPlane();
  const path = join(plane.root, 'metrics.prom');
  put(path, '');
  const metric = (name: string): number =>
    Number(new RegExp(`^etcdkit_backup_${name} (.*)`, 'm').exec(readFileSync(path, 'utf8'))?.[1]);
  const flags = `${plane.key.write} --drill --metrics-file=${path}`;
  const withFiles = `${flags} ${plane.node.flag} --include-control-plane`;
  const follow = `backup follow --endpoints=${plane.endpoint} --to=${plane.store} --interval=10ms`;
  const names = async (): Promise<string[]> => (await listed(plane.store)).map(({ name }) => name);
  return { ...plane, path, metric, flags, withFiles, follow, names };
}

/** Starts a command that runs until it is stopped, and returns the function that stops it. */
function started(line: string) {
  const result = run(line);
  const stop = () => {
    stopCommands();
    return result;
  };
  onTestFinished(async () => void (await stop()));
  return stop;
}

describe('a drill with only a public key', () => {
  it('passes, says what it has not proved, and leaves the backup that a key has opened', async () => {
    const { backup, flags, store, fill, verify, metric, path, names } = await scene();
    await fill(3);
    const nightly = `${backup} ${flags} --keep-last=1`;
    const { stdout, stderr, exitCode } = await run(nightly);
    expect([exitCode, stderr]).toEqual([0, '']);
    expect(stdout).toMatch(
      /^Backup saved at \S+\.db\.zst\.age .*\nDrill passed: the data restores/,
    );
    expect(stdout).toContain(KEY_NOTE);
    expect([metric('last_succeeded'), metric('drill_last_succeeded')]).toEqual([1, 1]);
    // A later drill would end the alert about a cluster that has come back empty.
    expect(metric('drill_last_timestamp_seconds')).toBe(metric('last_timestamp_seconds'));
    expect(await succeed(`backup list ${store}`)).toMatch(/drilled \S+ ago without the key/);

    expect((await verify(`--drill --metrics-file=${path}`)).exitCode).toBe(0);
    expect(await succeed(`backup list ${store}`)).not.toContain('without the key');
    const [opened] = await names();
    await succeed(nightly);
    await verify();
    expect(await succeed(nightly)).not.toContain('Removed');
    expect(await succeed(nightly)).toContain('Removed 1 old backup');
    expect(await names()).toContain(opened);
  });

  it('does not hide in the metrics that the private key is lost', async () => {
    const { backup, flags, store, metric, path } = await scene();
    await succeed(`${backup} ${flags}`);
    expect((await run(`backup verify ${store} --drill --metrics-file=${path}`)).exitCode).toBe(3);
    await succeed(`${backup} ${flags}`);
    expect([metric('drill_last_succeeded'), metric('verify_last_succeeded')]).toEqual([1, 0]);
  });

  it('stores a snapshot with its authentication, and drills a file that is stored already', async () => {
    const { endpoint, root, store, key, flags, verify } = await scene();
    const file = join(root, 'snapshot.db');
    await succeed(`user add root:secret --endpoints=${endpoint}`);
    await succeed(`auth enable --endpoints=${endpoint}`);
    await succeed(`snapshot save ${file} --endpoints=${endpoint} --user=root:secret`);
    const line = `backup run --from=${file} --to=${store}`;
    await succeed(`${line} ${key.write}`);
    expect(await succeed(`${line} ${flags}`)).toContain('Drill passed');
    expect(await succeed(`${line} ${flags}`)).toContain('already stored');
    expect((await listed(store)).at(-1)).toMatchObject({ auth_enabled: true });
    expect((await verify('--all')).exitCode).toBe(0);
  });

  it('is refused for standard output', async () => {
    expectRefusal(await run('backup run --to=- --drill'), '--drill needs a directory or a bucket');
  });
});

describe.skipIf(IS_WINDOWS)('a backup whose node could not read its Secrets', () => {
  it('is kept and marked, displaces no other, and fails until the node is repaired', async () => {
    const { backup, withFiles, root, store, key, node, secret, metric, names } = await scene();
    const nightly = `${backup} ${withFiles} --keep-last=1`;
    await secret('db', 'key1');
    expect(await succeed(nightly)).toContain('cp1 has the files to start');
    await succeed(`${backup} ${withFiles}`);
    const good = await names();

    node.setKeys('key2');
    const failed = await run(nightly);
    expect(failed.stdout).not.toContain('Drill passed');
    expectRefusal(failed, /the drill of the backup \S+ failed: .*key1/);
    expect(failed.exitCode).toBe(1);
    expect([metric('last_succeeded'), metric('drill_last_succeeded')]).toEqual([0, 0]);
    expect(await succeed(`backup list ${store}`)).toContain('drill failed');
    const restore = `backup restore ${store} ${key.read} --to-snapshot=${join(root, 'restored')}`;
    expect((await run(restore)).stderr).toMatch(/the last drill of \S+ failed: .*key1/);
    // Checks are recorded, and retention keeps the last backup that has passed one.
    const copy = join(root, 'copy');
    cpSync(store, copy, { recursive: true });
    const checksOf = (place: string) => [
      `backup verify ${place} ${key.read}`,
      `backup verify ${place} ${key.read} --max-age=1h`,
      `backup list ${place} --max-age=1h`,
    ];
    for (const check of checksOf(copy)) {
      const { exitCode, stdout, stderr } = await run(check);
      expect([exitCode, stdout + stderr]).toEqual([
        1,
        expect.stringMatching(/drill .*failed: .*key1/),
      ]);
      expect(stdout).not.toMatch(/Z: sound|window: met/);
    }
    await succeed(`backup verify ${copy} ${good[1]} ${key.read}`);
    await succeed(`backup prune ${store} --keep-last=2`);
    expect(await names()).toEqual([...good, expect.any(String)]);

    node.setKeys('key2', 'key1');
    expect(await succeed(nightly)).toContain('Removed 3 old backups');
    for (const check of checksOf(store)) await succeed(check);
  });

  it('does not stop backup follow from storing changes, but fails it in the end', async () => {
    const { follow, withFiles, store, secret, metric, fill } = await scene();
    await secret('db', 'key2');
    const stop = started(`${follow} ${withFiles}`);
    await until('it follows', () => metric('follow_last_succeeded') === 1);
    const revision = await fill(1);
    const result = await stop();
    expectRefusal(result, /the drill of the backup \S+ failed/);
    expect([metric('last_succeeded'), metric('drill_last_succeeded')]).toEqual([0, 0]);
    expect(await listed(store, '--spans')).toMatchObject([{ to_revision: revision }]);
  });
});

it('backup follow --drill goes on with a drilled backup, and with no other', async () => {
  const { backup, follow, path, metric, store } = await scene();
  await succeed(backup);
  for (const isNew of [true, false]) {
    put(path, '');
    const stop = started(`${follow} --drill --metrics-file=${path}`);
    await until('it follows', () => metric('follow_last_succeeded') === 1);
    const { stdout, exitCode } = await stop();
    expect([exitCode, stdout.includes('Drill passed')]).toEqual([0, isNew]);
    expect(stdout).not.toContain(KEY_NOTE);
    expect(metric('drill_last_succeeded')).toBe(1);
  }
  expect(await listed(store)).toHaveLength(2);
});

it('a failed drill counts until one passes, and not against another backup', async () => {
  const { backup, store, fill, names } = await scene();
  const age = `backup list ${store} --max-age=1h`;
  await succeed(backup);
  await fill(1);
  await succeed(backup);
  const [older, newer = ''] = await names();
  const record = async (reason: string) =>
    recordDrillFailure(await openStore(store), newer, { at: new Date().toISOString(), reason });
  await record(`${older}: its file is missing`);
  await succeed(age);
  await verifyBackup(store);
  await record('it could not be completed: no space left on device');
  expectRefusal(await run(age), 'no space left');
  await expect(verifyBackup(store)).rejects.toThrow('has failed its last drill');
  await succeed(`backup verify ${store} --drill`);
  await succeed(age);
  await verifyBackup(store);
});

describe('a drill in a bucket', () => {
  it.each([
    ['changes the snapshot', '.zst.age', 'change', 'returns other bytes than were sent'],
    ['changes the files', '.tar.age', 'change', 'does not have the SHA-256 in its name'],
    ['refuses to return it', '.zst.age', 'refuse', 'could not be completed'],
  ])('passes, and fails once the bucket %s', async (_, ending, fault, reason) => {
    const { endpoint, flags, root } = await scene();
    const bucket = await mockBucket();
    const include = `--include=${put(join(root, 'file'))}`;
    const nightly = `backup run --endpoints=${endpoint} --to=${bucket.location} ${flags} ${include} --keep-last=1`;
    expect(await succeed(nightly)).toContain('Drill passed');
    bucket.fault = (operation, response, { url, body }) => {
      if (!url.pathname.endsWith(ending)) return false;
      if (fault === 'refuse' && operation === 'get') return refuse(response, 403, 'AccessDenied');
      if (fault === 'change' && operation === 'put') body.fill(0, body.length - 8);
      return false;
    };
    expectRefusal(await run(nightly), reason);
    bucket.fault = () => false;
    const [good, failed] = await listed(bucket.location);
    expect(good.verification).toHaveProperty('drilledAt');
    expect(failed.verification.drill_failure.reason).toContain(reason);
    expect(failed.verification).not.toHaveProperty('drilledAt');
  });
});

describe('a snapshot that does not restore', () => {
  const badLease = bboltImage({
    key: [keyRow({ main: 2, key: 'k', value: 'v' })],
    lease: [[Buffer.alloc(8, 1), Buffer.of(0xff)]],
    meta: [],
  });
  const withHash = Buffer.concat([badLease, createHash('sha256').update(badLease).digest()]);

  it.each<[string, Buffer, StartMember, RegExp]>([
    ['has a damaged lease', withHash, startPrivateServer, /failed: its database /],
    ['is served without its keys', snapshotImage(2), () => startPrivateServer(), /failed: /],
  ])('is kept as damaged if it %s', async (_, snapshot, start, reason) => {
    const [location, temporary] = [await tempDir(), await tempDir()];
    vi.stubEnv('TMPDIR', temporary);
    const store = (bytes: Buffer, drill: StartMember) =>
      backUp(
        {
          location,
          drill,
          compression: 'zstd',
          retention: parseRetention('last:1', '', '--keep'),
          readKeys: async () => undefined,
          environment: {},
        },
        {
          origin: { open: async () => sourceOf(bytes), close: () => {} },
          metricsFile: '',
          abortable: (steps) => steps(new AbortController().signal),
          withProgress: (work) => work(undefined),
          onEvent: () => {},
          onProblem: expect.fail,
        },
      );
    await store(snapshotImage(1), startPrivateServer);
    await expect(store(snapshot, start)).rejects.toThrow(reason);
    expect(await succeed(`backup list ${location}`)).toMatch(/drilled .*\n.* damaged: /);
    expect(readdirSync(temporary)).toEqual([]);
  });
});
