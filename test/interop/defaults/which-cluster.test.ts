import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { shellWord } from '../../../src/base/shell-word.js';
import { binaryPath } from '../../support/binary.js';
import { describeReleases } from '../../support/describe-releases.js';
import { CHEAP_HASHES, PATIENT_FLAGS } from '../../support/patience.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { refusingEndpoint } from '../../support/refusing-endpoint.js';
import { runLine } from '../../support/run-command.js';
import { startRelay } from '../../support/tcp-relay.js';
import { tempDir } from '../../support/temp-dir.js';

async function run(line: string, environment: Record<string, string>, flags = PATIENT_FLAGS) {
  const result = await runLine('etcdkit', [...line.split(' '), ...flags], { environment });
  return { code: result.exitCode, stdout: `${result.stdout}`, stderr: `${result.stderr}` };
}

/** Returns the environment of a user whose context `staging` has these settings. */
async function userWith(settings: string) {
  const environment = { HOME: await tempDir() };
  expect((await run(`context set staging ${settings}`, environment, [])).code).toBe(0);
  return environment;
}

const valueIn = (etcd: RealEtcd, key: string) =>
  `${etcd.ctl(['get', key, '--print-value-only'])}`.trim();

describeReleases('a variable and a flag that both name the cluster', ['main', 4], (release) => {
  let production: RealEtcd;
  let staging: RealEtcd;
  beforeAll(async () => {
    [production, staging] = await Promise.all([
      startRealEtcd({ release }),
      startRealEtcd({ release }),
    ]);
  });
  afterAll(() => Promise.all([production.stop(), staging.stop()]));

  const diverted = async () => ({
    ...(await userWith(`--endpoints=${staging.endpoint}`)),
    ETCDCTL_ENDPOINTS: production.endpoint,
  });

  it('are refused if the clusters differ, with a line for each', async () => {
    for (const etcd of [production, staging]) etcd.ctl(['put', '/app/order', 'paid']);
    const environment = await diverted();
    const { code, stderr } = await run('--context staging del /app/ --prefix', environment);
    const values = () => [staging, production].map((etcd) => valueIn(etcd, '/app/order'));
    expect([code, ...values()], stderr).toEqual([128, 'paid', 'paid']);
    const [forStaging = '', forProduction = ''] = stderr.match(/(?<=^ {2}).*etcdkit .*/gm) ?? [];
    const program = `${shellWord(process.execPath)} ${shellWord(binaryPath('etcdkit'))}`;
    const paste = (line: string) =>
      execa('sh', ['-c', line.replace('etcdkit', program)], { env: environment });
    await paste(forStaging);
    expect(values()).toEqual(['', 'paid']);
    await paste(forProduction);
    expect(values()).toEqual(['', '']);
  });

  it('are refused by every kind of command, without a word of the password', async () => {
    const environment = await diverted();
    const directory = await tempDir();
    for (const line of [
      'get /a --user root:hunter2',
      'put /a 1 --user=root --password=hunter2',
      'ls /',
      'grep a',
      'doctor',
      'wait /a',
      'endpoint health',
      'member list',
      'revert /a --yes',
      `backup run --to=${directory}/store`,
    ]) {
      const { code, stdout, stderr } = await run(`${line} --context=staging`, environment);
      expect.soft([code, stdout], `${line}: ${stderr}`).toEqual([128, '']);
      expect.soft(stderr, line).toContain('name different clusters');
      expect.soft(stderr, line).not.toContain('hunter2');
    }
  });

  it('are refused with a static pod too, but not if it is the same member', async () => {
    const pod = join(await tempDir(), 'etcd.yaml');
    const command = ['etcd', `--listen-client-urls=http://${staging.endpoint}`];
    await writeFile(pod, JSON.stringify({ kind: 'Pod', spec: { containers: [{ command }] } }));
    const line = `put /pod 1 --static-pod ${pod}`;
    expect((await run(line, { ETCDCTL_ENDPOINTS: production.endpoint })).code).toBe(128);
    expect((await run(line, { ETCDCTL_ENDPOINTS: staging.endpoint })).code).toBe(0);
    expect([valueIn(staging, '/pod'), valueIn(production, '/pod')]).toEqual(['1', '']);
  });

  it('are refused if one does not answer, since it may be another cluster', async () => {
    const user = await userWith(`--endpoints=${await refusingEndpoint()}`);
    const environment = { ...user, ETCDCTL_ENDPOINTS: production.endpoint };
    const result = await run('put /b 1 --context=staging', environment, ['--command-timeout=1s']);
    expect([result.code, valueIn(production, '/b')], result.stderr).toEqual([2, '']);
  });

  it('do not stop a command that reads only a file', async () => {
    const file = join(await tempDir(), 'staging.db');
    staging.ctl(['put', '/saved', 'yes']);
    staging.ctl(['snapshot', 'save', file]);
    const line = `get /saved --print-value-only --from=${file} --context=staging`;
    expect(await run(line, await diverted())).toEqual({ code: 0, stdout: 'yes\n', stderr: '' });
  });

  it('may be two addresses of one member, for a user who may read only a prefix', async () => {
    const etcd = await startRealEtcd({ release, flags: [CHEAP_HASHES] });
    const relay = await startRelay(etcd.endpoint);
    onTestFinished(async () => void (await Promise.all([relay.close(), etcd.stop()])));
    for (const line of [
      'put /app/a 1',
      'user add root:pw',
      'user add reader:pw',
      'role add reader',
      'role grant-permission reader read /app/ --prefix',
      'user grant-role reader reader',
      'auth enable',
    ]) {
      if (line === 'auth enable') etcd.ctl(['user', 'grant-role', 'root', 'root']);
      etcd.ctl(line.split(' '));
    }
    const user = await userWith(`--endpoints=${etcd.endpoint} --user=reader:pw`);
    const environment = { ...user, ETCDCTL_ENDPOINTS: relay.endpoint };
    expect(await run('get /app/a --print-value-only --context=staging', environment)).toEqual({
      code: 0,
      stdout: '1\n',
      stderr: '',
    });
  });

  it('are told apart if equal settings have given two clusters one id', async () => {
    const url = 'http://127.0.0.1:1';
    const flags = [
      `--initial-advertise-peer-urls=${url}`,
      `--initial-cluster=real=${url}`,
      '--advertise-client-urls=http://127.0.0.1:2',
    ];
    const [one, twin] = await Promise.all([
      startRealEtcd({ release, flags }),
      startRealEtcd({ release, flags }),
    ]);
    onTestFinished(async () => void (await Promise.all([one.stop(), twin.stop()])));
    const user = await userWith(`--endpoints=${one.endpoint}`);
    const environment = { ...user, ETCDCTL_ENDPOINTS: twin.endpoint };
    // While both are empty nothing tells them apart, and the write goes where the line says.
    expect((await run('put /a 1 --context=staging', environment)).code).toBe(0);
    expect(await run('put /a 2 --context=staging', environment)).toMatchObject({ code: 128 });
    expect([valueIn(one, '/a'), valueIn(twin, '/a')]).toEqual(['1', '']);
  });

  it('is not the only slip with a context: mv refuses its name as a new key', async () => {
    const { HOME } = await diverted();
    const environment = { HOME, ETCDCTL_ENDPOINTS: production.endpoint };
    production.ctl(['put', '/moved/a', '1']);
    const { code, stderr } = await run('mv /moved/a staging', environment, []);
    expect([code, valueIn(production, '/moved/a')], stderr).toEqual([128, '1']);
    expect((await run('cp /moved/a other', environment)).code).toBe(0);
    expect((await run(`${/etcdkit (.*)/.exec(stderr)?.[1]}`, environment)).code).toBe(0);
    expect([valueIn(staging, '/moved/a'), valueIn(production, '/moved/a')]).toEqual(['1', '']);
  });

  it('is not the case of a script that sets only variables, or of two contexts', async () => {
    const environment = await diverted();
    const argv = ['put', '/script', '1', ...PATIENT_FLAGS];
    expect((await runLine('etcdctl', argv, { environment })).exitCode).toBe(0);
    expect(valueIn(production, '/script')).toBe('1');
    const { HOME } = environment;
    await run(`context set production --endpoints=${production.endpoint}`, { HOME }, []);
    const twice = await run('put /twice 1 --context=staging --context=production', { HOME });
    expect([twice.code, valueIn(production, '/twice')]).toEqual([128, '']);
    expect((await run('put /twice 1 --context=staging --context=staging', { HOME })).code).toBe(0);
  });
});

describeReleases('two members of one cluster', ['main'], () => {
  it('are accepted, and the command asks the member of the variable', async () => {
    const cluster = await startRealCluster(3);
    onTestFinished(() => cluster.stop());
    const [first, second = ''] = cluster.members.map(({ endpoint }) => endpoint);
    const environment = { ...(await userWith(`--endpoints=${first}`)), ETCDCTL_ENDPOINTS: second };
    const { code, stdout, stderr } = await run('endpoint status --context=staging', environment);
    expect([code, stdout.split(',')[0]], stderr).toEqual([0, second]);
  });
});
