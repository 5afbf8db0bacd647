import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { BaseCommand } from '../../src/cli/bases/base-command.js';
import { runCommand } from '../support/run-command.js';

type Command = typeof BaseCommand;

const DIRECTORY = new URL('../../src/commands/', import.meta.url);
const commands = new Map<string, Command>();
for (const file of readdirSync(DIRECTORY, { recursive: true, encoding: 'utf8' })) {
  if (!file.endsWith('.ts') || file === 'serve.ts') continue;
  const module = await import(new URL(file, DIRECTORY).href);
  commands.set(file.slice(0, -3).replaceAll('/', ' '), module.default);
}

/** Parses and checks a command line, but does not run the command. */
function check(words: string, ...argv: string[]) {
  const command = commands.get(words);
  if (command === undefined) throw new Error(`no command ${words}`);
  class Checked extends command<never> {
    protected override async execute(): Promise<void> {}
  }
  return runCommand(Checked, argv);
}

async function acceptsEmpty(words: string, name: string): Promise<boolean> {
  return (await check(words, `--${name}=`)).exitCode === 0;
}

const isOwn = ({ programs }: Command): boolean => programs.join() === 'etcdkit';

describe('an empty value', () => {
  it("is refused by all flags of etcdkit's own commands, except for prefixes of keys", async () => {
    const accepted: string[] = [];
    for (const [words, command] of commands) {
      for (const name of isOwn(command) ? Object.keys(command.flags) : []) {
        if (await acceptsEmpty(words, name)) accepted.push(`${words} --${name}`);
      }
    }
    // There an empty value removes a setting.
    const others = accepted.filter((each) => !each.startsWith('context set '));
    expect(others.sort()).toEqual(
      ['backup restore', 'data du', 'diff', 'grep', 'top', 'wal follow', 'wal grep'].map(
        (words) => `${words} --prefix`,
      ),
    );
  });

  it("is refused by the flags that etcdkit adds to etcd's tools", async () => {
    const ofEtcd = `
      addr advertise-client-url cacert cert cert-file client-crl-file consistency data-dir
      dest-cacert dest-cert dest-key dest-password dest-prefix dest-user discovery-srv
      discovery-srv-name download-ver endpoints entry-type experimental-leasing-prefix fields format
      format-value initial-advertise-peer-urls initial-cluster initial-cluster-token key key-file
      lease listen-addr listen-cipher-suites load metrics-addr name namespace new-user-password
      order output parse-format peer-urls prefix resolver-prefix sort-by start-snap stream-decoder
      target-version tls-max-version tls-min-version trusted-ca-file wal-dir`.split(/\s+/);
    const accepted: string[] = [];
    for (const [words, command] of commands) {
      for (const name of isOwn(command) ? [] : Object.keys(command.flags)) {
        if (ofEtcd.includes(name)) continue;
        if (await acceptsEmpty(words, name)) accepted.push(`${words} --${name}`);
      }
    }
    expect(accepted).toEqual([]);
  });

  it.each([
    ['del', 'save-to', false],
    ['get', 'key-encoding', false],
    ['get', 'sort-by', true],
    ['snapshot restore', 'wal-dir', true],
    ['make-mirror', 'prefix', true],
    ['grpc-proxy start', 'namespace', true],
    ['backup run', 'user', true],
    ['wal grep', 'user', false],
  ])('is left to the flags that etcd has: %s --%s', async (words, name, isAccepted) => {
    expect(await acceptsEmpty(words, name)).toBe(isAccepted);
  });

  it.each([[['']], [['age1a,']], [['age1a, ,age1b']], [['age1a', '']], [['', 'age1a']]])(
    'is refused in the list %j',
    async (values) => {
      const argv = values.flatMap((value) => ['--recipient', value]);
      const { exitCode, stderr } = await check('backup run', ...argv);
      expect(exitCode).toBe(128);
      expect(stderr).toContain('--recipient must not be empty or have an empty item');
    },
  );

  it("is refused as an argument of etcdkit's own commands, except as a key", async () => {
    const accepted: string[] = [];
    for (const [words, command] of commands) {
      if (isOwn(command) && (await check(words, '')).exitCode === 0) accepted.push(words);
    }
    expect(accepted.sort()).toEqual(['history', 'holders', 'ls', 'undelete']);
  });

  it.each([
    ['batch', [''], 128],
    ['export', ['data', ''], 128],
    ['history', ['key', ''], 128],
    ['undelete', ['a', ''], 128],
    ['undelete', ['', '--overwrite'], 128],
    ['undelete', ['', '--overwrite', '--from-key'], 0],
    ['exec', ['--', 'echo', ''], 0],
    ['auth can-i', ['user', 'read', ''], 0],
    ['put', ['key', ''], 0],
  ])('as an argument: %s %j exits with %d', async (words, argv, exitCode) => {
    expect((await check(words, ...argv)).exitCode).toBe(exitCode);
  });
});
