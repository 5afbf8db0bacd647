import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ETCD_VERSION, PACKAGE_VERSION } from '../../src/base/version.js';
import { PATIENT_DIAL } from '../support/patience.js';
import { runBinary, startBinary } from '../support/run-binary.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';

const ANY_PORT = 'http://127.0.0.1:0';

let commit: string;

beforeAll(async () => {
  const { stdout } = await runBinary('etcdkit', ['version']);
  commit = /^Git SHA: (.*)$/m.exec(String(stdout))?.[1] ?? '';
  expect(commit).toMatch(/^([0-9a-f]{40}(-dirty|-unchecked)?|unknown)$/);
});

/** Starts a server, and returns its log up to the line that has `last`. */
async function serverLog(last: string, flags: string[], environment = {}) {
  const argv = [
    `--data-dir=${await tempDir()}/data`,
    `--listen-client-urls=${ANY_PORT}`,
    `--advertise-client-urls=${ANY_PORT}`,
    `--listen-peer-urls=${ANY_PORT}`,
    '--log-outputs=stdout',
    ...flags,
  ];
  const server = startBinary('etcd', argv, { environment });
  await server.until(last).finally(() => server.child.kill('SIGKILL'));
  const lines = String((await server.done).stdout).split('\n');
  return lines.slice(0, -1).map((line) => JSON.parse(line));
}

describe('the commit that `etcdkit version` names', () => {
  it("is in `etcd --version`, which keeps etcd's four lines and its number", async () => {
    const { stdout } = await runBinary('etcd', ['--version']);
    expect(String(stdout).split('\n')).toEqual([
      `etcd Version: ${ETCD_VERSION}`,
      `Git SHA: ${commit}`,
      expect.stringMatching(/^Go Version: /),
      expect.stringMatching(/^Go OS\/Arch: /),
      '',
    ]);
  });

  it.each([
    ['by default', 'starting an etcd server', [], {}],
    ['after a variable', 'starting an etcd server', [], { ETCD_NAME: 'default' }],
    ['at the level warn', '\n', ['--log-level=warn'], {}],
  ])("is in the server's first log line %s", async (_, last, flags, environment) => {
    const [first, ...later] = await serverLog(last, flags, environment);
    expect(first).toMatchObject({ 'etcdkit-version': PACKAGE_VERSION, 'git-sha': commit });
    expect(later.filter((line) => 'etcdkit-version' in line)).toEqual([]);
  });

  it('is where etcd logs its own', async () => {
    const msg = 'starting an etcd server';
    expect(await serverLog(msg, [])).toContainEqual(
      expect.objectContaining({ msg, 'etcd-version': ETCD_VERSION, 'git-sha': commit }),
    );
  });

  it("is in a backup's manifest and in the bundle of doctor", async () => {
    const [etcd, cwd] = await Promise.all([startEtcd(), tempDir()]);
    onTestFinished(() => etcd.stop());
    const run = (...argv: string[]) =>
      runBinary('etcdkit', [...argv, `--endpoints=${etcd.endpoint}`, PATIENT_DIAL], { cwd });
    const json = (...path: string[]) => JSON.parse(readFileSync(join(cwd, ...path), 'utf8'));
    await run('backup', 'run', '--to=backups');
    await run('doctor', '--bundle=doctor.json');

    const manifest = readdirSync(join(cwd, 'backups')).find((name) => name.endsWith('.json'));
    const program = `etcdkit ${PACKAGE_VERSION}`;
    expect(json('backups', `${manifest}`)).toMatchObject({ createdBy: program, git_sha: commit });
    expect(json('doctor.json')).toMatchObject({ doctor: 1, created_by: program, git_sha: commit });
  });
});
