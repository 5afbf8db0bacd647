/** Which servers and logs `doctor` takes to belong together. */

import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { assert, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { Client } from '../../src/client/client.js';
import Doctor from '../../src/commands/doctor.js';
import { startCluster, startEtcd } from '../../src/testing.js';
import { Omissions } from '../../src/tools/doctor/collect/omissions.js';
import { kubeadmLogDirectories } from '../../src/tools/doctor/collect/pod-logs.js';
import type { Verdict } from '../../src/tools/doctor/verdict.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { startRelay } from '../support/tcp-relay.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { servingRun, zap } from '../tools/doctor/server-logs.js';
import { FORMS, stoppedMember } from '../tools/doctor/stopped-member.js';

async function start(directory: string) {
  const etcd = await startEtcd({ storage: { directory } });
  onTestFinished(() => etcd.stop());
  return etcd;
}

it('a server that the command line does not name counts only for a log of its cluster', async () => {
  const { endpoint } = await start(await tempDir());
  const client = new Client({ endpoints: [endpoint] });
  const { header } = await client.maintenance.status().finally(() => client.close());
  const doctor = (stdin: string) =>
    runCommand(Doctor, ['--log=-', PATIENT_COMMAND], {
      stdin,
      environment: { ETCDCTL_ENDPOINTS: endpoint },
    });
  const log = servingRun().join('\n');
  const foreign = await doctor(log);
  expect(foreign.stdout).toMatch(
    /^No problem found in the server log of m3.*nothing shows that it serves/s,
  );
  expect(foreign.exitCode).toBe(0);
  const own = await doctor(log.replaceAll('"c1"', `"${header?.clusterId.toString(16)}"`));
  expect(own.stdout).toContain('No problem found: 1 member');
});

it('copies of one member are separate clusters, and two addresses of one server are not', async () => {
  const [original, copy] = [await tempDir(), await tempDir()];
  await (await start(original)).stop();
  await cp(original, copy, { recursive: true });
  const [one, other] = [await start(original), await start(copy)];
  const relay = await startRelay(one.endpoint, {});
  onTestFinished(() => relay.close());
  const beside = async (endpoint: string) =>
    (await runCommand(Doctor, [one.endpoint, endpoint, PATIENT_COMMAND])).stdout;
  expect(await beside(other.endpoint)).toContain('separate clusters with the same member id');
  expect(await beside(relay.endpoint)).toContain('No problem found');
});

it('an empty directory leads to the repair once the settings that it asks for are given', async () => {
  const cluster = await startCluster({ members: 3 });
  onTestFinished(() => cluster.stop());
  const client = new Client({ endpoints: [...cluster.endpoints] });
  const { members } = await client.cluster.memberList().finally(() => client.close());
  const [lost] = members;
  assert(lost);
  await cluster.members.find(({ name }) => name === lost.name)?.stop();
  await until('the others have a leader', () => cluster.leader !== undefined);
  const [empty, settings] = [await tempDir(), join(await tempDir(), 'etcd.service')];
  const flags = {
    name: lost.name,
    'data-dir': empty,
    'listen-client-urls': lost.clientURLs.join(),
    'advertise-client-urls': lost.clientURLs.join(),
    'listen-peer-urls': lost.peerURLs.join(),
    'initial-advertise-peer-urls': lost.peerURLs.join(),
    'initial-cluster': members.map(({ name, peerURLs }) => `${name}=${peerURLs}`).join(),
  };
  await writeFile(settings, FORMS.unit(flags));
  const advisedCommands = async (argv: string[]) => {
    const { stdout } = await runCommand(Doctor, [...argv, PATIENT_COMMAND, '-w=json']);
    const verdicts: Verdict[] = JSON.parse(stdout).verdicts;
    const steps = verdicts.find(({ id }) => id === 'data-emptied')?.next ?? [];
    return steps.flatMap(({ command }) => command ?? []);
  };
  const [check = '', ...others] = await advisedCommands([
    empty,
    `--endpoints=${cluster.endpoints}`,
  ]);
  expect(others).toEqual([]);
  expect(check).toMatch(/^etcdkit doctor --settings=FILE --endpoints=\S*127\.0\.0\.1/);
  const follow = (file: string) => advisedCommands(check.replace('FILE', file).split(' ').slice(2));
  // A flag may override the path in a file of variables, so the doctor asks for the unit again.
  await writeFile(`${settings}.env`, FORMS.variables(flags));
  expect(await follow(`${settings}.env`)).toEqual([check]);
  const log = join(await tempDir(), 'log');
  const error = `member ${lost.ID.toString(16)} has already been bootstrapped`;
  await writeFile(log, zap('fatal', 'discovery failed', { error }));
  for (const file of [settings, `${settings}.env --log=${log}`])
    expect((await follow(file)).join('\n'), file).toContain(
      `member remove ${lost.ID.toString(16)}`,
    );
});

it('the list of founders is not corrected for one of them alone', async () => {
  const { flags, peer, write, doctor } = await stoppedMember();
  const wrong = peer.replace('127.0.0.1', '127.0.0.2');
  const firstStep = async (list: string) => {
    const file = await write('etcd', FORMS.variables({ ...flags, 'initial-cluster': list }));
    return (await doctor([`--settings=${file}`])).first?.next[0];
  };
  expect((await firstStep(`m=${wrong}`))?.change?.value).toBe(`m=${peer}`);
  expect(await firstStep(`m=${wrong},n=${peer.replace('127.0.0.1', '127.0.0.3')}`)).toEqual({
    text: expect.stringContaining('the same list to all members'),
  });
});

it("the logs of kubeadm's pod are found among those of other pods", async () => {
  const root = await tempDir();
  const own = join(root, 'kube-system_etcd-cp1_0a1b/etcd');
  for (const path of [
    own,
    join(root, 'shop_etcd-0_2c3d/etcd'),
    join(root, 'kube-system_etcd-backup_4e/job'),
  ])
    await mkdir(path, { recursive: true });
  expect(await kubeadmLogDirectories(nodeFs, new Omissions(), root)).toEqual([own]);
  expect(await kubeadmLogDirectories(nodeFs, new Omissions(), join(root, 'none'))).toEqual([]);
});
