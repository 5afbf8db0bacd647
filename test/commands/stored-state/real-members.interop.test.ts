import { spawnSync } from 'node:child_process';
import { copyFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { Client } from '../../../src/client/client.js';
import { RpcError } from '../../../src/protocol/proto/errors.js';
import { describeReleases } from '../../support/describe-releases.js';
import { withClient } from '../../support/etcd-contents.js';
import { freePort } from '../../support/loopback.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { type RealEtcd, type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { REAL_ENVIRONMENT, REAL_ETCDCTL } from '../../support/real-programs.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { etcdkit } from './support.js';

const ROOT = { user: 'root', password: 'secret' };
const LOGIN = '--user=root:secret';
const PATIENT = [`--dial-timeout=${PATIENCE_MILLIS}ms`, `--command-timeout=${PATIENCE_MILLIS}ms`];
const STEPS = 120;
/** The last changes before a kill are then only in the WAL. */
const LAGGING = '--backend-batch-interval=1h';

const QUESTIONS = [
  'member list',
  'lease list',
  ...[1, 2, 3].map((id) => `lease timetolive ${id} --keys`),
  'alarm list',
  'auth status',
  'user list',
  'user get u0',
  'user get u1 --detail',
  'role list',
  'role get r0',
  'role get r1',
].flatMap((line) => [line, `${line} -w json`]);

async function start(options: RealEtcdOptions): Promise<RealEtcd> {
  const server = await startRealEtcd(options);
  onTestFinished(() => server.stop());
  return server;
}

/** Sends random requests. Those that etcd refuses are in its WAL too, and must have no effect. */
async function live({ kv, lease, auth, cluster, maintenance }: Client, random: Random) {
  const name = (prefix: string) => `${prefix}${random.integer(3)}`;
  const id = () => BigInt(1 + random.integer(4));
  const key = () => Buffer.from(name(`${name('/k')}/`));
  const peer = async () => ({ peerURLs: [`http://127.0.0.1:${await freePort()}`] });
  const learner = async () =>
    (await cluster.memberList()).members.find((each) => each.name === '')?.ID ?? 1n;
  const alarm = (action: 1 | 2) => maintenance.alarm({ action, alarm: 1, memberID: 7n });
  const frequent = [
    () => kv.put({ key: key(), lease: id() }),
    () => lease.grant({ ID: id(), TTL: 600 + random.integer(600) }),
    () => auth.userAdd({ name: name('u'), password: 'secret' }),
    () => auth.roleAdd(name('r')),
    () => auth.userGrantRole(name('u'), name('r')),
    () =>
      auth.roleGrantPermission(name('r'), {
        permType: random.integer(3) as 0 | 1 | 2,
        ...prefixRange(Buffer.from(name('/k'))),
      }),
    () => alarm(2),
  ];
  const rare = [
    () => kv.put({ key: key() }),
    () => kv.deleteRange({ key: key() }),
    async () => kv.compact({ revision: (await kv.range({ key: key() })).header?.revision ?? 0 }),
    () => lease.revoke(id()),
    () => auth.userDelete(name('u')),
    () => auth.roleDelete(name('r')),
    () => alarm(1),
    async () => cluster.memberAdd({ ...(await peer()), isLearner: true }),
    async () => cluster.memberRemove(await learner()),
  ];
  for (let step = 0; step < STEPS; step++) {
    const choices = random.integer(3) === 0 ? rare : frequent;
    await choices[random.integer(choices.length)]?.().catch((error: unknown) => {
      if (!(error instanceof RpcError)) throw error;
    });
  }
}

/** Sorts what etcd lists in the order of a Go map, or by the remaining time. */
function sorted(line: string, text: string): string {
  if (!line.startsWith('lease')) return text;
  const inOrder = (list: string) => list.split(/[ ,]/).sort().join();
  return text
    .replace(/(?<=\[).*(?=\])/, inOrder)
    .split('\n')
    .sort()
    .join('\n');
}

/** Returns what etcdctl prints, with the marks that a file has for the remaining time. */
function liveAnswers({ endpoint }: RealEtcd, lines: readonly string[], ...flags: string[]) {
  return lines.map((line) => {
    const words = [...line.split(' '), `--endpoints=${endpoint}`, ...PATIENT, ...flags];
    const { stdout, status } = spawnSync(REAL_ETCDCTL, words, { encoding: 'utf8' });
    const marked = stdout
      // Go's text format of protobuf doubles a space in some builds.
      .replaceAll('  alarm:', ' alarm:')
      .replace(/remaining\(\d+s/, 'remaining(unknown')
      .replace(/"ttl":\d+/, '"ttl":null');
    return { line, stdout: sorted(line, marked), exitCode: status };
  });
}

async function answers(lines: readonly string[], ...flags: string[]) {
  const found = [];
  for (const line of lines) {
    const { stdout, stderr, exitCode } = await etcdkit(line, ...PATIENT, ...flags);
    // No file says whether --max-learners has allowed it. The answer must be right all the same.
    const isInDoubt = stderr.includes('adds another learner');
    if (isInDoubt) expect(exitCode, line).toBe(7);
    else expect(stderr).not.toContain('incomplete');
    found.push({ line, stdout: sorted(line, stdout), exitCode: isInDoubt ? 0 : exitCode });
  }
  return found;
}

describeReleases('--from prints what etcdctl printed', ['main', 6, 4, 5], (release) => {
  // etcd 3.4 has no call for the status, and sends its alarms without a header.
  const lines = QUESTIONS.filter(
    (line) => release.minor > 4 || !/^auth status|^alarm.*json/.test(line),
  );
  const rights = ['u0 read /k0/0', 'u1 write /k1/0', 'u2 read /k2 --prefix'].map(
    (words) => `auth can-i ${words}`,
  );

  it.each(scaledSeeds(2))('before the member was killed, seed %i', async (seed) => {
    const random = seededRandom(seed);
    const hasSnapshots = seed % 2 === 0;
    const flags = [
      LAGGING,
      '--strict-reconfig-check=false',
      `--snapshot-count=${hasSnapshots ? 70 : 10_000}`,
    ];
    const server = await start({ release, flags });
    await withClient(server.endpoint, (client) => live(client, random));
    for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable'])
      server.ctl(line.split(' '));
    await withClient(
      server.endpoint,
      async (client) => {
        expect((await client.auth.userList()).users).toContain('root');
        await live(client, random);
      },
      ROOT,
    );
    const expected = [
      ...liveAnswers(server, lines, LOGIN),
      ...(await answers(rights, `--endpoints=${server.endpoint}`, LOGIN)),
    ];
    await server.kill();
    expect(await answers([...lines, ...rights], `--from=${server.dataDir}`)).toEqual(expected);
    if (hasSnapshots) return;
    await rm(join(server.dataDir, 'member/snap/db'));
    expect(await answers([...lines, ...rights], `--from=${server.dataDir}`)).toEqual(expected);
  });

  it('after authentication was enabled in a full database', async () => {
    const server = await start({ release, flags: [LAGGING] });
    await withClient(server.endpoint, (client) =>
      client.maintenance.alarm({ action: 1, alarm: 1, memberID: 7n }),
    );
    for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable'])
      server.ctl(line.split(' '));
    await withClient(server.endpoint, (client) => client.auth.roleAdd('r0'), ROOT);
    const expected = liveAnswers(server, ['role list'], LOGIN);
    await server.kill();
    expect(await answers(['role list'], `--from=${server.dataDir}`)).toEqual(expected);
  });

  it('from a snapshot, and from the member that was restored from it', async () => {
    const root = await tempDir();
    const [snapshot, dataDir] = [join(root, 'snapshot.db'), join(root, 'restored')];
    const simple = lines.filter((line) => !line.endsWith('json'));
    const first = await start({ release, flags: ['--strict-reconfig-check=false'] });
    await withClient(first.endpoint, (client) => live(client, seededRandom(release.minor)));
    // With an alarm, the restored member would never report that it is healthy.
    first.ctl(['alarm', 'disarm']);
    first.ctl(['snapshot', 'save', snapshot]);
    // A snapshot of etcd 3.4 lacks Raft's ids, which would confirm its list of members.
    const saved = liveAnswers(first, simple).map((answer) =>
      release.minor === 4 && answer.line === 'member list' ? { ...answer, exitCode: 7 } : answer,
    );
    expect(await answers(simple, `--from=${snapshot}`)).toEqual(saved);

    const restore = ['snapshot', 'restore', snapshot, `--data-dir=${dataDir}`];
    await execa(release.filesProgram, restore, { env: REAL_ENVIRONMENT });
    // Until its first commit, the database of etcd 3.4 lists only the members of the old cluster.
    const flags = [release.minor === 4 ? '--backend-batch-limit=1' : LAGGING];
    const restored = await start({ release, dataDir, flags });
    const expected = liveAnswers(restored, simple);
    expect(await answers(simple, `--from=${dataDir}`)).toEqual(expected);
    await restored.kill();
    expect(await answers(simple, `--from=${dataDir}`)).toEqual(expected);
  });

  it('from a restored directory that never ran, but not with a database of another cluster', async () => {
    const root = await tempDir();
    const [snapshot, dataDir] = [join(root, 'snapshot.db'), join(root, 'restored')];
    const first = await start({ release });
    first.ctl(['role', 'add', 'r0']);
    first.ctl(['put', 'a', '1']);
    first.ctl(['snapshot', 'save', snapshot]);
    const restore = ['snapshot', 'restore', snapshot, `--data-dir=${dataDir}`];
    await execa(release.filesProgram, restore, { env: REAL_ENVIRONMENT });
    expect(await answers(['role list', 'member list'], `--from=${dataDir}`)).toMatchObject([
      { exitCode: 0, stdout: 'r0\n' },
      { exitCode: 0, stdout: expect.stringMatching(/^8e9e05c52164694d, .*\n$/) },
    ]);

    await first.terminate();
    await copyFile(join(first.dataDir, 'member/snap/db'), join(dataDir, 'member/snap/db'));
    const { exitCode, stderr } = await etcdkit('role list', `--from=${dataDir}`);
    expect([exitCode, stderr]).toEqual([7, expect.stringContaining('another cluster')]);
  });
});
