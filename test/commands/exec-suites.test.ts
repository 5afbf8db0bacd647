import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import Exec from '../../src/commands/exec.js';
import Fault from '../../src/commands/fault.js';
import { startEtcd } from '../../src/testing.js';
import { freePort } from '../support/loopback.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf, started } from '../testing/support.js';
import { workplace } from './exec-etcd/workplace.js';

describe('exec', () => {
  it("gives a suite its port and its variables, and none of another cluster's", async () => {
    const { under } = await workplace({
      ETCDCTL_CACERT: 'other.crt',
      ETCDCTL_KUBEADM: 'true',
      ETCDCTL_USER: 'other',
    });
    const port = await freePort();
    const flags = [
      `--port=${port}`,
      '--env=A={url}',
      '--env=B={"h":"{host}","p":{port}}',
      '--unset=ETCDCTL_ENDPOINTS',
    ];
    expect(await under(flags, 'echo $A $B; etcdkit --endpoints $A put a 1')).toMatchObject({
      stdout: `http://127.0.0.1:${port} {"h":"127.0.0.1","p":${port}}\nOK`,
      stderr: '',
    });
  });

  it('seeds a server that requires a certificate and a login', async () => {
    const { cwd, under } = await workplace();
    writeFileSync(join(cwd, 'seed.jsonl'), '{"key":"a","value":"1"}\n');
    const { stdout, stderr } = await under(
      ['--tls', '--auth', '--seed=seed.jsonl'],
      `echo $ETCDCTL_KEY; etcdkit get a
      env -u ETCDCTL_USER -u ETCDCTL_PASSWORD etcdkit get a || echo no login
      post() { curl -fs --noproxy '*' -o /dev/null --cacert $ETCDCTL_CACERT "$@" $ETCDCTL_ENDPOINTS/v3/auth/authenticate \\
        -d '{"name":"root","password":"'$ETCDCTL_PASSWORD'"}'; }
      post --cert $ETCDCTL_CERT --key $ETCDCTL_KEY
      post || echo no certificate`,
    );
    const [key = '', ...lines] = stdout.split('\n');
    expect(lines, stderr).toEqual(['a', '1', 'no login', 'no certificate']);
    expect(existsSync(key)).toBe(false);
  });

  it('puts a snapshot into --data-dir, and never over the data there', async () => {
    const { under } = await workplace();
    await under(['--auth'], 'etcdkit put a 1; etcdkit snapshot save seed.db');
    const flags = ['--auth', '--seed=seed.db', '--server-flags=--data-dir=data'];
    const script = 'etcdkit del a; etcdkit fault restore; etcdkit get a';
    expect(await under(flags, script)).toMatchObject({ stdout: '1\na\n1', stderr: '' });
    expect(await under(flags, script)).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('not empty'),
    });
  });

  it("reuses the directory of a single member, but not that of a cluster's", async () => {
    const { under } = await workplace();
    await under(['--members=2', '--server-flags=--data-dir=two'], 'etcdkit put a 1');
    const { stderr } = await under(['--server-flags=--data-dir=two/m1'], 'true');
    expect(stderr).toMatch(/^Error: two\/m1 belongs to a cluster of 2 members; "exec --seed" .*$/);
    await under(['--seed=two/m1', '--server-flags=--data-dir=one'], 'true');
    expect((await under(['--server-flags=--data-dir=one'], 'etcdkit get a')).stdout).toBe('a\n1');
  });

  it('checks a seed as import does', async () => {
    const seed = join(await tempDir(), 'seed.jsonl');
    writeFileSync(seed, '{"key":"twice","value":"1"}\n{"key":"twice","value":"2"}\n');
    expect((await runCommand(Exec, [`--seed=${seed}`, 'true'])).stderr).toContain('twice');
  });

  it('keeps the log and the data only of a failed run', async () => {
    const { cwd, run, under } = await workplace();
    await under(['--keep-failed=run'], 'touch run/report.xml');
    expect(readdirSync(join(cwd, 'run'))).toEqual(['report.xml']);
    const failed = await under(
      ['--keep-failed=run'],
      'etcdkit put a red; etcdkit fault slow-disk 1h; exit 3',
    );
    expect(failed).toMatchObject({
      exitCode: 3,
      stderr: expect.stringContaining('ui run/m1'),
    });
    expect(await under(['--keep-failed=run'], 'true')).toMatchObject({ exitCode: 6 });
    expect(readFileSync(join(cwd, 'run/etcd.log'), 'utf8')).toContain('closed etcd server');
    expect((await run('history', 'a', '--from', 'run/m1')).stdout).toContain('red');
    const page = run('ui', 'run/m1');
    page.stdout?.once('data', () => page.kill());
    expect((await page).stdout).toContain('http://127.0.0.1:');
  });

  it('says in one line that a port is in use, and leaves nothing', async () => {
    const { endpoint } = await started(startEtcd());
    const kept = join(await tempDir(), 'run');
    const argv = [
      `--port=${endpoint.split(':')[1]}`,
      '--members=3',
      `--keep-failed=${kept}`,
      'true',
    ];
    expect(await runCommand(Exec, argv)).toMatchObject({
      exitCode: 1,
      stderr: `Error: listen tcp ${endpoint}: bind: address already in use\n`,
    });
    expect(existsSync(kept)).toBe(false);
  });

  it.each([
    ['--env=A', 'write it like'],
    ['--env=A={uri}', '{uri} is none of'],
    ['--env=A={cert}', '{cert} needs --tls'],
    ['--unset=A=1', 'the name of a variable'],
    ['--port=65536', 'invalid --port'],
  ])('refuses %s', async (flag, message) => {
    expect(await runCommand(Exec, [flag, 'true'])).toMatchObject({
      exitCode: 128,
      stderr: expect.stringContaining(message),
    });
  });
});

describe('fault', () => {
  it('prints whom it has hit, and why it cannot act', async () => {
    const { under } = await workplace();
    const { stdout, stderr } = await under(
      ['--members=2'],
      `etcdkit fault expire-leases; etcdkit fault kill m9 || echo $?
      killed=$(etcdkit fault kill leader); etcdkit fault reset || echo $?
      etcdkit fault restart $killed; etcdkit put a 1; echo $ETCDKIT_FAULT_URL`,
    );
    const lines = stdout.split('\n');
    expect(lines.slice(0, -1)).toEqual(['128', '1', 'OK']);
    expect(stderr).toMatch(
      /^Warning: there was no lease\nError: .*no member m9; it has m1, m2\nError: .*lost quorum.*$/,
    );
    const { run } = await workplace({ ETCDKIT_FAULT_URL: lines.at(-1) ?? '' });
    expect(await run('fault', 'reset')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/^Error: .* has ended: .*$/),
    });
  });

  it('never acts on endpoints', async () => {
    const etcd = await started(startEtcd());
    await clientOf(etcd).put('a', '1');
    for (const url of ['', etcd.url]) {
      const { run } = await workplace({ ETCDCTL_ENDPOINTS: etcd.endpoint, ETCDKIT_FAULT_URL: url });
      expect(await run('fault', 'reset')).toMatchObject({
        exitCode: 1,
        stderr: expect.stringMatching(/^Error: fault works only .*$/),
      });
    }
    expect(await runCommand(Fault, ['reset', `--endpoints=${etcd.endpoint}`])).toMatchObject({
      exitCode: 128,
    });
    expect(await clientOf(etcd).get('a')).toBeDefined();
  });

  it.each([
    [[], 'requires a name'],
    [['flood'], 'unknown fault "flood"; there are: compact, '],
    [['partition', 'm1'], 'partition takes MEMBER MEMBER'],
    [['kill', ''], 'empty'],
  ])('refuses %j', async (argv, message) => {
    expect(await runCommand(Fault, argv)).toMatchObject({
      exitCode: 128,
      stderr: expect.stringContaining(message),
    });
  });
});
