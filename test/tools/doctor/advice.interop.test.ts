/* The commands that the doctor prints are pasted into the shell in which it ran. */

import { truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { Step } from '../../../src/tools/doctor/verdict.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { GaveUp, until } from '../../support/until.js';
import { Shell } from './shell.js';

const PATIENT = { ETCDCTL_DIAL_TIMEOUT: '20s', ETCDCTL_COMMAND_TIMEOUT: '20s' };
/** Leaves a database its two meta pages. */
const CUT_BYTES = 8192;
const ROOT = '--user=root:secret';

async function fillQuota({ endpoint }: RealEtcd, login = {}): Promise<void> {
  const client = new Client({ endpoints: [endpoint], ...login });
  try {
    const { header } = await client.maintenance.status();
    await client.maintenance.alarm({
      action: AlarmRequest_AlarmAction.ACTIVATE,
      memberID: header?.memberId ?? 0n,
      alarm: AlarmType.NOSPACE,
    });
  } finally {
    client.close();
  }
}

function stepWith(steps: readonly Step[], words: string): { text: string; command: string } {
  const { text = '', command = '' } = steps.find(({ command }) => command?.includes(words)) ?? {};
  expect(command, JSON.stringify(steps)).toContain(words);
  return { text, command };
}

describeReleases('the advice for a full cluster with authentication', ALL_RELEASES, (release) => {
  let etcd: RealEtcd;
  let directory: TempDir;
  let shell: Shell;

  beforeAll(async () => {
    etcd = await startRealEtcd({ release, flags: ['--unsafe-no-fsync'] });
    for (const line of [
      'put /app/a 1',
      'user add root:secret',
      'user grant-role root root',
      'user add admin:word',
      'user grant-role admin root',
      'user add reader:other',
      'role add app',
      'role grant-permission app --prefix read /app/',
      'user grant-role reader app',
      'auth enable',
    ])
      etcd.ctl(line.split(' '));
    directory = await makeTempDir();
    shell = await Shell.open(directory.path);
  });
  beforeEach(() => fillQuota(etcd, { user: 'root', password: 'secret' }));
  afterAll(() => Promise.all([etcd.stop(), directory.remove()]));

  async function adviceIn(variables: Record<string, string>, ...words: string[]) {
    shell.variables = { ...PATIENT, ETCDCTL_ENDPOINTS: etcd.endpoint, ...variables };
    const { verdicts } = await shell.diagnose(...words);
    return stepWith(
      verdicts.flatMap(({ next }) => next),
      'alarm disarm',
    );
  }

  const expectWrites = () => expect(`${etcd.ctl([ROOT, 'put', 'k', 'v'])}`).toBe('OK\n');

  it('keeps the login of a user who has the root role', async () => {
    const { text, command } = await adviceIn({ ETCDCTL_USER: 'admin:word' });
    expect(text + command).not.toContain('root');
    await shell.run(command);
    expectWrites();
  });

  it('tells a reader of one prefix that it needs root, and logs in as root', async () => {
    const { text, command } = await adviceIn({ ETCDCTL_USER: 'reader', ETCDCTL_PASSWORD: 'other' });
    expect(text).toContain('needs the root role, which you lack');
    await shell.run(`echo secret | ${command}`);
    expectWrites();
  });

  it('keeps the login that variables give to a context', async () => {
    const file = `--contexts-file=${join(directory.path, 'contexts.yaml')}`;
    await shell.run(`etcdkit context set prod ${file} --endpoints=${etcd.endpoint}`);
    const { command } = await adviceIn({ ETCDCTL_USER: 'admin:word' }, '--context=prod', file);
    await shell.run(command);
    expectWrites();
  });

  it('does not send that login to another cluster', async () => {
    const other = await startRealEtcd({ release, flags: ['--unsafe-no-fsync'] });
    onTestFinished(() => other.stop());
    await fillQuota(other);
    const { command } = await adviceIn({ ETCDCTL_USER: 'admin:word' }, other.endpoint);
    await shell.run(command);
    expect(`${other.ctl(['put', 'k', 'v'])}`).toBe('OK\n');
    const metrics = await (await fetch(`http://${other.endpoint}/metrics`)).text();
    expect(metrics).toMatch(/^grpc_server_started_total\{grpc_method="Authenticate".*\} 0$/m);
  });
});

describeReleases('the advice for a stopped cluster', ['main'], () => {
  /** Stops a cluster of three, and then cuts the databases of some members short. */
  async function stoppedCluster(damaged: number) {
    const { members, endpoints, stop } = await startRealCluster(3);
    onTestFinished(stop);
    members[0]?.ctl(['put', '/app/price', 'EUR-100.00']);
    for (const member of members) member.ctl(['get', '/app/price']);
    await Promise.all(members.map((member) => member.terminate()));
    for (const { dataDir } of members.slice(0, damaged)) {
      const file = join(dataDir, 'member/snap/db');
      await truncate(file, CUT_BYTES);
    }
    const shell = await Shell.open(await tempDir());
    onTestFinished(() => shell.stop());
    shell.variables = { ...PATIENT, ETCDCTL_ENDPOINTS: endpoints };
    // The steps make directories beside these.
    const paths = members.map((_, at) => join(shell.directory, `m${at}`));
    for (const [at, { dataDir }] of members.entries())
      await shell.run(`mv ${dataDir} ${paths[at]}`);
    return { members, shell, paths };
  }

  async function follow(shell: Shell, steps: readonly Step[]): Promise<void> {
    for (const { command, text } of steps.filter(({ optional }) => !optional)) {
      if (command === undefined) expect(text).toMatch(/^First take the steps/);
      else if (command.startsWith('etcd ')) shell.start(`${command} 2>/dev/null`);
      else if (command.includes('etcdkit doctor')) {
        const { verdicts } = await doctorOnceServing(shell, command);
        await follow(shell, verdicts[0]?.next ?? []);
      } else await until(command, () => shell.run(command).then(() => true, notYet));
    }
  }

  /** etcd refuses changes of members for some seconds after one has connected. */
  function notYet(error: unknown): false {
    if (/unhealthy cluster|not enough started members|no leader/.test(String(error))) return false;
    throw new GaveUp(String(error));
  }

  async function doctorOnceServing(shell: Shell, command: string) {
    const endpoint = /--endpoints=(\S+)/.exec(command)?.[1];
    await shell.run(`ETCDCTL_ENDPOINTS=${endpoint} etcdkit wait --healthy --timeout=60s`);
    return JSON.parse(await shell.run(`${command} -w json || test $? = 1`));
  }

  it.each([1, 2])('brings all three members back, of which %i had damage', async (damaged) => {
    const { members, shell, paths } = await stoppedCluster(damaged);
    const { verdicts } = await shell.diagnose(...paths);
    expect(verdicts.map(({ id }) => id)).toEqual(Array(damaged).fill('data-damaged'));
    for (const { next } of verdicts) await follow(shell, next);
    for (const member of members) {
      const value = () => `${member.ctl(['get', '/app/price', '--print-value-only'])}`;
      await until('the member has the value', async () => value() === 'EUR-100.00\n');
    }
  });

  it('is reached by the command that salvage prints', async () => {
    const { shell, paths } = await stoppedCluster(1);
    const report = await shell.run(`etcdkit salvage ${paths[0]} --to salvaged || test $? = 7`);
    const command = /^ {2}(.*etcdkit doctor .*)$/m.exec(report)?.[1];
    expect(await shell.run(`${command} || test $? = 1`)).toMatch(/quorum[\s\S]*member remove/);
  });
});
