import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import ClusterInit from '../../src/commands/cluster/init.js';
import EndpointHealth from '../../src/commands/endpoint/health.js';
import EndpointStatus from '../../src/commands/endpoint/status.js';
import Get from '../../src/commands/get.js';
import Ls from '../../src/commands/ls.js';
import Manifests from '../../src/commands/manifests.js';
import MemberPromote from '../../src/commands/member/promote.js';
import MemberRemove from '../../src/commands/member/remove.js';
import MemberUpdate from '../../src/commands/member/update.js';
import MoveLeader from '../../src/commands/move-leader.js';
import Salvage from '../../src/commands/salvage.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import Wait from '../../src/commands/wait.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { runBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { backedUpMember } from './backup-scene.js';

type Command = Parameters<typeof runCommand>[0];

const at =
  (endpoint: string, timeout = '1h') =>
  (command: Command, ...argv: string[]) =>
    runCommand(
      command,
      [
        `--endpoints=${endpoint}`,
        `--dial-timeout=${timeout}`,
        `--command-timeout=${timeout}`,
        ...argv,
      ],
      { program: 'etcdkit' },
    );

const codeIn = ({ stderr }: { stderr: string }): string =>
  JSON.parse(stderr.trimEnd().split('\n').at(-1) ?? '').error.code;

it('an unreachable cluster has an error code, and the same exit code as without it', async () => {
  // The client loads this when a connection fails, which must not use up the short time limit.
  await import('../../src/client/transport/diagnose-attempt.js');
  const run = at(await refusingEndpoint(), '300ms');
  // The time limit of `get` includes loading its code, and could end before it tries to connect.
  const lines: [Command, ...string[]][] = [
    [Ls],
    [EndpointHealth],
    [EndpointStatus],
    [Wait, 'k', '--timeout=0'],
    [BackupRun, `--to=${await tempDir()}`],
  ];
  for (const line of lines) {
    const [plain, json] = [await run(...line), await run(...line, '-w=json')];
    expect([codeIn(json), json.exitCode]).toEqual(['unreachable', plain.exitCode]);
    expect(plain.stderr).not.toContain('"code"');
  }
});

it.skipIf(!hasRealEtcd)('refused credentials have other codes', async () => {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  for (const line of ['user add root:pw', 'user add ann:pw', 'auth enable'])
    etcd.ctl(line.split(' '));
  const run = at(etcd.endpoint);
  for (const [command, word] of [
    [Get, 'k'],
    [BackupRun, `--to=${await tempDir()}`],
  ] as const) {
    const codeFor = async (...user: string[]) =>
      codeIn(await run(command, word, '-w=json', ...user));
    expect([
      await codeFor(),
      await codeFor('--user=root:no'),
      await codeFor('--user=ann:pw'),
    ]).toEqual(['unauthenticated', 'unauthenticated', 'permission_denied']);
  }
  expect(codeIn(await run(EndpointHealth, '-w=json', '--user=root:no'))).toBe('unauthenticated');
  expect(
    (await runCommand(Get, ['k', '-w=json', `--endpoints=${etcd.endpoint}`])).stderr,
  ).not.toContain('"code"');
});

it('a failed TLS handshake has its own code', async () => {
  await import('../../src/client/transport/diagnose-attempt.js');
  const { endpoint } = await backedUpMember('');
  expect(codeIn(await at(`https://${endpoint}`, '5s')(Ls, '-w=json'))).toBe('tls_failed');
});

it('a cluster without quorum is unavailable, not unreachable', async () => {
  const { endpoint, client } = await backedUpMember('');
  await client.cluster.memberAdd({ peerURLs: [`http://${await refusingEndpoint()}`] });
  expect(codeIn(await at(endpoint, '5s')(Ls, '-w=json'))).toBe('unavailable');
});

it('a member can be named under etcdkit', async () => {
  const { endpoint, client } = await backedUpMember('');
  const [{ ID = 0n, name = '', peerURLs = [] } = {}] = (await client.cluster.memberList()).members;
  const run = at(endpoint);
  const lines: [Command, ...string[]][] = [
    [MemberUpdate, `--peer-urls=${peerURLs.join()}`],
    [MoveLeader],
    [MemberPromote],
  ];
  for (const line of lines)
    expect(await run(...line, name)).toEqual(await run(...line, ID.toString(16)));
  expect(await run(MemberRemove, 'nobody')).toMatchObject({
    exitCode: 128,
    stderr: expect.stringContaining(`(${name})`),
  });
  expect((await run(MemberRemove, '')).stderr).toContain('bad member ID');
  expect((await run(MemberRemove, 'db1')).stderr).toContain('member not found');
  expect((await runCommand(MemberRemove, [name, `--endpoints=${endpoint}`])).stderr).toContain(
    'bad member ID',
  );
});

it('--quiet hides the progress of slow work', async () => {
  const directory = await tempDir();
  const run = at((await backedUpMember('')).endpoint);
  const { monotonicMillis } = nodeClock;
  // Time leaps only for the display of progress, so that the member is not disturbed.
  let leaps = 0;
  const clock = vi
    .spyOn(nodeClock, 'monotonicMillis')
    .mockImplementation(() =>
      new Error().stack?.includes('progress-line') ? 60_000 * leaps++ : monotonicMillis(),
    );
  onTestFinished(() => clock.mockRestore());
  for (const [command, word] of [
    [BackupRun, `--to=${directory}`],
    [SnapshotSave, join(directory, 'a.db')],
  ] as const) {
    expect((await run(command, word)).stderr).toContain('fetching snapshot: ');
    expect(await run(command, word, '--quiet')).toMatchObject({ exitCode: 0, stderr: '' });
  }
});

it('wait --timeout 0 prints no warning of Node.js', async () => {
  const { endpoint } = await backedUpMember('');
  const argv = ['wait', '--healthy', '--timeout=0', ...PATIENT_FLAGS, `--endpoints=${endpoint}`];
  expect(await runBinary('etcdkit', argv)).toMatchObject({ exitCode: 0, stderr: '' });
});

it('other commands that write files refuse a remote directory', async () => {
  const directory = await tempDir();
  const lines: [Command, string][] = [
    [Salvage, directory],
    [Manifests, `--from=${directory}`],
    [ClusterInit, 'a=127.0.0.1'],
  ];
  for (const [command, word] of lines) {
    const result = await runCommand(command, [word, '--to=me@127.0.0.1:etcd'], {
      program: 'etcdkit',
    });
    expect(result).toMatchObject({
      exitCode: 128,
      stderr: expect.stringContaining('this machine'),
    });
  }
});

it('a restore refuses a remote directory', async () => {
  const result = await runCommand(BackupRestore, [await tempDir(), '--to=me@nas:etcd']);
  expect(result).toMatchObject({ exitCode: 128, stderr: expect.stringContaining('this machine') });
});
