import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { amendManifest } from '../../../src/tools/backup/catalog.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { startBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { startSwitchedLink } from '../../support/switched-link.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const ROOT = '--user=root:rootpw';

async function kit(...argv: string[]) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv);
  return { stdout: String(stdout), stderr: String(stderr), exitCode };
}

async function restore(store: string, ...flags: string[]) {
  const directory = join(await tempDir(), 'restored');
  const result = await kit(
    'backup',
    'restore',
    store,
    `--to=${directory}`,
    '--name=real',
    ...flags,
  );
  return { ...result, directory, isWritten: existsSync(directory) };
}

/** Expects that the latest state is refused, and that the ways out work. */
async function expectRefusal(store: string, safeRevision: number): Promise<void> {
  const refused = await restore(store);
  expect(refused).toMatchObject({ exitCode: 7, isWritten: false });
  const [safe = ''] = /--rev=\d+/.exec(refused.stderr) ?? [];
  expect(safe).toBe(`--rev=${safeRevision}`);
  expect(await restore(store, safe)).toMatchObject({ exitCode: 0, stderr: '' });
  const [consent = ''] = /--allow-\S+/.exec(refused.stderr) ?? [];
  expect(await restore(store, consent)).toMatchObject({ exitCode: 0, isWritten: true });
  expect(await restore(store, '--disable-auth')).toMatchObject({ exitCode: 0, isWritten: true });
}

describeReleases('the users of a state after the last full backup', ['main', 4], (release) => {
  async function scene(...commands: string[]) {
    const etcd = await startRealEtcd({ release, flags: ['--bcrypt-cost=4'] });
    onTestFinished(() => etcd.stop());
    const store = await tempDir();
    const ctl = (line: string) => etcd.ctl([...line.split(' '), ROOT], 'new\n');
    for (const line of commands) etcd.ctl(line.split(' '));
    const put = () => Number(JSON.parse(String(ctl('put key value -w json'))).header.revision);
    const stored = (revision: number) =>
      until('the change is stored', async () =>
        (await readdir(store)).some((name) => name[0] !== '.' && name.includes(`${revision}_`)),
      );
    async function follow(...flags: string[]) {
      const argv = ['backup', 'follow', `--to=${store}`, '--interval=100ms', PATIENT_COMMAND];
      const endpoints = flags.some((flag) => flag.startsWith('--endpoints'));
      const running = startBinary('etcdkit', [
        ...argv,
        ...(endpoints ? [] : [`--endpoints=${etcd.endpoint}`]),
        ...flags,
      ]);
      onTestFinished(() => void running.child.kill('SIGKILL'));
      await running.until('Storing all changes');
      return running;
    }
    /** Leaves the store as a kill does that comes right after a change is stored. */
    async function killAfter({ child, done }: Awaited<ReturnType<typeof follow>>, last: number) {
      await stored(last);
      child.kill('SIGKILL');
      await done;
      const names = (await readdir(store)).filter((name) => !name.startsWith('.')).sort();
      const first = names[0]?.slice(0, 24) ?? '';
      for (const name of names) if (!name.startsWith(first)) await rm(join(store, name));
    }
    return { etcd, store, ctl, put, stored, follow, killAfter };
  }

  const USERS = [
    ...['user add root:rootpw', 'role add root', 'user grant-role root root'],
    ...['user add app:old', 'role add app', 'role grant-permission app read key'],
  ];

  it.each([
    'auth enable',
    'user delete app',
    'role revoke-permission app key',
    'user passwd app --interactive=false',
  ])('are not replaced by those before %s', async (change) => {
    const setup = change === 'auth enable' ? USERS : [...USERS, 'auth enable'];
    const { store, ctl, put, stored, follow, killAfter } = await scene(...setup);
    const follower = await follow(ROOT);
    const before = put();
    await stored(before);
    // The follower learns of the change and of the write at once.
    follower.child.kill('SIGSTOP');
    ctl(change);
    const after = put();
    follower.child.kill('SIGCONT');
    await killAfter(follower, after);
    await expectRefusal(store, before);
  });

  it('are restored without a flag if they have not changed', async () => {
    const { store, put, follow, killAfter } = await scene(...USERS, 'auth enable');
    await killAfter(await follow(ROOT), put());
    expect(await restore(store)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await kit('user', 'list', `--from=${store}`)).toMatchObject({ exitCode: 0 });
  });

  it('are not guessed by a follower that auth enable has locked out', async () => {
    const { store, ctl, put, stored, follow } = await scene(...USERS);
    const follower = await follow('--give-up-after=1ms');
    const before = put();
    await stored(before);
    follower.child.kill('SIGSTOP');
    ctl('auth enable');
    put();
    follower.child.kill('SIGCONT');
    await follower.done;
    // The follower may be refused before the write reaches it.
    const { exitCode, stdout, stderr } = await restore(store);
    expect(exitCode === 7 ? stderr : stdout).toMatch(new RegExp(`(--rev=|revision )${before}\\b`));
  });

  if (release.minor === 4) return;

  it('are unknown if the cluster is lost before they are compared, until it is back', async () => {
    const { etcd, store, put, stored, follow } = await scene(...USERS, 'auth enable');
    const link = await startSwitchedLink(etcd.endpoint);
    onTestFinished(() => link.close());
    const follower = await follow(ROOT, `--endpoints=${link.endpoint}`, '--interval=1h');
    const last = put();
    // `ctl` blocks this process and so the link, which passes the change on during this pause.
    await setTimeout(1000);
    // With so long an interval, only the loss of the cluster makes the follower store the change.
    link.switchTo(undefined);
    await stored(last);
    await expectRefusal(store, last - 1);
    link.switchTo(etcd.endpoint);
    await follower.until(`Storing all changes after revision ${last}`);
    follower.child.kill('SIGTERM');
    expect((await follower.done).exitCode).toBe(0);
    expect((await readdir(store)).filter((name) => /\.(json|users)$/.test(name))).toHaveLength(1);
    expect(await restore(store)).toMatchObject({ exitCode: 0, stderr: '' });
  });

  it('stop all that makes a cluster, and no reader of keys', async () => {
    const { store, ctl, put, follow, killAfter } = await scene(...USERS, 'auth enable');
    const follower = await follow(ROOT);
    follower.child.kill('SIGSTOP');
    ctl('user delete app');
    const last = put();
    follower.child.kill('SIGCONT');
    await killAfter(follower, last);
    const target = join(await tempDir(), 'new');
    for (const argv of [
      ['snapshot', 'restore', store, `--data-dir=${target}`],
      ['backup', 'restore', store, `--to-snapshot=${target}`],
      ['backup', 'verify', store, '--drill'],
      ['user', 'list', `--from=${store}`],
    ]) {
      expect(await kit(...argv), argv.join(' ')).toMatchObject({
        exitCode: 7,
        stderr: expect.stringContaining('may have been different'),
      });
    }
    for (const argv of [
      ['exec', `--seed=${store}`, '--', process.execPath, '--version'],
      ['serve', `--read-only=${store}`, '--listen-client-urls=http://127.0.0.1:0'],
    ]) {
      const { child, done } = startBinary('etcdkit', argv);
      onTestFinished(() => void child.kill('SIGKILL'));
      const stderr = expect.stringContaining('whose users are known');
      expect(await done, argv[0]).toMatchObject({ exitCode: 7, stderr });
    }
    expect(existsSync(target)).toBe(false);
    expect(await kit('get', 'key', `--from=${store}`)).toMatchObject({ exitCode: 0 });
  });

  it('are doubted for the last changes of 0.2.0 only if the next backup has others', async () => {
    const { etcd, store, ctl, put, follow, killAfter } = await scene(...USERS, 'auth enable');
    const follower = await follow(ROOT);
    const last = put();
    await killAfter(follower, last);
    const [name = ''] = (await readdir(store)).filter((each) => each.endsWith('.json'));
    const createdBy = 'etcdkit 0.2.0';
    await amendManifest(await openStore(store), basename(name, '.json'), { createdBy });
    expect(await restore(store)).toMatchObject({ exitCode: 0, stderr: '' });
    ctl('user delete app');
    put();
    await kit('backup', 'run', `--to=${store}`, `--endpoints=${etcd.endpoint}`, ROOT);
    expect(await restore(store)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await restore(store, `--rev=${last}`)).toMatchObject({ exitCode: 7, isWritten: false });
  });
});
