import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import { isFree } from '../support/stable-port.js';
import { tempDir } from '../support/temp-dir.js';

const README = readFileSync(new URL('../../README.md', import.meta.url), 'utf8');
const CLONE = fileURLToPath(new URL('../..', import.meta.url)).replace(/\/$/, '');
const TIMEOUT_MILLIS = 120_000;

/** Returns the shell commands of a section of the README. */
function commandsOf(heading: string): string {
  const section = README.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? '';
  return [...section.matchAll(/```sh\n([\s\S]*?)```/g)].map((block) => block[1]).join('\n');
}

export const isInstalled = async (shell: string): Promise<boolean> =>
  !(await execa(shell, ['-c', 'true'], { reject: false })).failed;

/**
 * Runs commands in a temporary directory, with the shell variable `clone` set to the path of this
 * repository.
 */
async function paste(shell: string, commands: string, environment: Record<string, string> = {}) {
  const script = commands.replace('clone=$PWD;', `clone='${CLONE}';`);
  return execa(shell, ['-s'], { input: script, env: environment, cwd: await tempDir() });
}

/**
 * Finds four digits `dddd` such that the ports 1dddd, 2dddd and 3dddd are free. These ports are
 * below the range that is used for outgoing connections.
 */
async function freeSuffix(): Promise<string> {
  for (;;) {
    const suffix = String(1000 + Math.floor(Math.random() * 1700));
    const ports = [1, 2, 3].map((first) => Number(`${first}${suffix}`));
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return suffix;
  }
}

/** Declares the tests that paste the commands of the README into a shell. */
export function testReadmeIn(shell: string): void {
  let etcd: TestEtcd;
  beforeAll(async () => {
    expect(binaryPath('etcdkit')).toContain(CLONE);
    etcd = await startEtcd();
  });
  afterAll(() => etcd.stop());

  it(
    'has a tour that works',
    async () => {
      const commands = commandsOf('A tour').replaceAll('127.0.0.1:2379', etcd.endpoint);
      const { stdout, stderr } = await paste(shell, commands, { ETCDCTL_ENDPOINTS: etcd.endpoint });
      expect(stdout).toContain('SUCCESS\n\nOK\n\ngreeting\nhello for the third time\n');
      expect(stdout).toMatch(/attached keys\(\[here-today\]\)/);
      expect(stdout).toContain('{"health":"true","reason":""}');
      expect(stderr).not.toMatch(/Error|not found/);
    },
    TIMEOUT_MILLIS,
  );

  it(
    'has cluster commands that start and stop a cluster',
    async () => {
      const [client, peer] = [await freeSuffix(), await freeSuffix()];
      const commands = `${commandsOf('A tour').split('\n')[0]}\n${commandsOf('A cluster')}`
        .replaceAll('2379', client)
        .replaceAll('2380', peer);
      const { stdout } = await paste(shell, commands);
      expect(stdout).toMatch(/\nOK\nthere\non all of them\n?$/);
    },
    TIMEOUT_MILLIS,
  );
}
