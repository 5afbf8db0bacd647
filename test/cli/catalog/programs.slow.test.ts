import { describe, expect, it } from 'vitest';
import { runBinary } from '../../support/run-binary.js';

async function output(...[program, ...argv]: [Parameters<typeof runBinary>[0], ...string[]]) {
  const { stdout, stderr, exitCode } = await runBinary(program, argv);
  return { stdout: stdout.toString(), stderr, exitCode };
}

describe('a program', () => {
  it('prints its version', async () => {
    expect((await output('etcdctl', 'version')).stdout).toBe(
      'etcdctl version: 3.7.1\nAPI version: 3.7\n',
    );
    expect((await output('etcdutl', 'version')).stdout).toBe(
      'etcdutl version: 3.7.1\nAPI version: 3.7\n',
    );
    expect((await output('etcdkit', 'version')).stdout).toMatch(
      /^etcdkit version: \d+\.\d+\.\d+\S*\netcd version: 3\.7\.1\nAPI version: 3\.7\nGit SHA: \S+\n$/,
    );
  });

  it.each(['etcdkit', 'etcdctl', 'etcdutl'] as const)(
    'prints its version for --version and -v: %s',
    async (program) => {
      const version = await output(program, 'version');
      expect(await output(program, '--version')).toEqual(version);
      expect(await output(program, '-v')).toEqual(version);
    },
  );

  it('is named in its help pages', async () => {
    const { stdout, exitCode } = await output('etcdkit', 'help', 'version');
    expect(exitCode).toBe(0);
    expect(stdout).toContain('Prints the version of etcdkit');
    expect(stdout).toContain('  etcdkit version [flags]');
  });
});

describe('help', () => {
  it.each([[[]], [['--help']], [['-h', 'get']], [['help']]])(
    'of the root command: %j',
    async (argv) => {
      const { stdout, stderr, exitCode } = await output('etcdctl', ...argv);
      expect(stdout).toMatch(
        /^Reads and changes the keys of an etcd cluster, and manages the cluster\.\n\nUsage:\n {2}etcdctl \[command\]\n\nKey-value commands\n/,
      );
      expect(stdout).toContain(
        '\n  lease       Manages leases, which make keys expire. Use `etcdctl lease --help` to see subcommands\n',
      );
      expect(stdout).toMatch(
        /\n\nUse "etcdctl \[command\] --help" for more information about a command\.\nUse "etcdctl options" for a list of global command-line options \(applies to all commands\)\.\n$/,
      );
      expect(stderr).toBe('');
      expect(exitCode).toBe(0);
    },
  );

  it.each([[['lease']], [['lease', 'bogus']], [['lease', '--help']]])(
    'of a group is printed to stdout and exits with 0: %j',
    async (argv) => {
      const { stdout, stderr, exitCode } = await output('etcdctl', ...argv);
      expect(stdout).toMatch(
        /^Manages leases, which make keys expire\n\nUsage:\n {2}etcdctl lease \[command\]\n/,
      );
      expect(stdout).toContain(
        '\nAvailable Commands:\n  grant       Grants a lease with a TTL in seconds\n',
      );
      expect(stderr).toBe('');
      expect(exitCode).toBe(0);
    },
  );

  it('of a command lists its flags without the global ones', async () => {
    const { stdout } = await output('etcdctl', 'endpoint', 'hashkv', '--help');
    expect(stdout).toBe(`Shows a hash of each member's keys and history, to compare members

Usage:
  etcdctl endpoint hashkv [flags]

Examples:
  etcdctl endpoint hashkv --cluster

Flags:
  -h, --help      help for hashkv
      --rev int   hash the history up to this revision; 0 means all of it

Global Flags:
      --cluster   ask every member of the cluster, not only --endpoints
Use "etcdctl options" for a list of global command-line options (applies to all commands).
`);
  });

  it('of etcdutl consists of the usage only, including the global flags', async () => {
    const { stdout } = await output('etcdutl', 'hashkv', '--help');
    expect(stdout).toBe(`Usage:
  etcdutl hashkv <filename> [flags]

Examples:
  etcdutl hashkv backup.db

Flags:
  -h, --help                     help for hashkv
      --identity strings         file with the age identity or private SSH key for which the backup is encrypted; can be repeated
      --max-unpacked-bytes int   size limit for unpacking an archive, or a snapshot that has no manifest (default 68719476736)
      --passphrase-file string   file with the passphrase of the backup (default: the environment variable ETCDKIT_BACKUP_PASSPHRASE)
      --rev int                  hash the history up to this revision; 0 means all of it

Global Flags:
      --timeout duration   has no effect, because files are read without waiting for a lock (default 10s)
  -w, --write-out string   how to print the result (fields, json, protobuf, simple, table) (default "simple")
`);
    expect((await output('etcdutl')).stdout).toMatch(
      /^Usage:\n {2}etcdutl \[command\]\n\nAvailable Commands:\n {2}bbolt /,
    );
  });

  it('of serve lists its flags', async () => {
    const { stdout } = await output('etcdkit', 'help', 'serve');
    expect(stdout).toContain('  --listen-client-urls ');
    expect(stdout).toContain('  --data-dir ');
  });

  it('of an unknown topic exits with 0', async () => {
    const { stdout, stderr, exitCode } = await output('etcdctl', 'help', 'bogus');
    expect(stdout).toBe('');
    expect(stderr).toMatch(/^Unknown help topic \[`bogus`\]\nUsage:\n {2}etcdctl \[command\]\n/);
    expect(exitCode).toBe(0);
  });

  it('of the global flags is printed by the options command', async () => {
    const { stdout } = await output('etcdctl', 'options');
    const lines = stdout.split('\n');
    expect(lines[0]).toBe('The following options can be passed to any command:');
    expect(lines).toContain(
      '  -w, --write-out string             how to print the result (csv, fields, json, jsonl, junit, k8s, protobuf, raw, simple, table, yaml) (default "simple")',
    );
    expect(lines).toContain(
      '      --endpoints strings            addresses of the members to connect to (default [127.0.0.1:2379])',
    );
  });
});

describe('a command line that cannot be parsed', () => {
  it('prints the error and the usage to stderr', async () => {
    const { stdout, stderr, exitCode } = await output('etcdctl', 'lease', 'list', '--bogus');
    expect(stdout).toBe('');
    expect(stderr).toBe(`Error: unknown flag: --bogus
Usage:
  etcdctl lease list [flags]

Flags:
  -h, --help   help for list

`);
    expect(exitCode).toBe(1);
  });

  it('fails for an invalid flag even if it asks for help', async () => {
    expect((await output('etcdctl', 'get', '--help', '--bogus')).exitCode).toBe(1);
  });

  it('fails for an unknown command', async () => {
    expect(await output('etcdutl', 'verson')).toEqual({
      stdout: '',
      stderr:
        'Error: unknown command "verson" for "etcdutl"\n\nDid you mean this?\n\tversion\n\nRun \'etcdutl --help\' for usage.\n',
      exitCode: 1,
    });
  });

  it.each([
    ['wal', 'verfy', 'verify'],
    ['data', 'duu', 'du'],
    ['snapshot', 'svae', 'save'],
    ['lease', 'grnt', 'grant'],
  ])('fails for a misspelt subcommand: etcdkit %s %s', async (group, word, meant) => {
    const { stdout, stderr, exitCode } = await output('etcdkit', group, word, 'x');
    expect(stdout).toBe('');
    expect(stderr).toMatch(new RegExp(`^Error: unknown command "${word}" for "etcdkit ${group}"`));
    expect(stderr).toContain(`\n  etcdkit ${group} ${meant} x\n`);
    expect(exitCode).toBe(128);
  });
});
