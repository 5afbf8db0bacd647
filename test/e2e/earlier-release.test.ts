import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as plugin from '../../src/cli/program/plugin-exports.js';
import * as library from '../../src/index.js';
import * as testing from '../../src/testing.js';
import * as tools from '../../src/tools.js';
import type { Program } from '../support/binary.js';
import { mayRunInWorker } from '../support/fewer-processes.js';
import { fixturePath, RECORDED_RELEASES } from '../support/fixtures.js';
import { runBinary } from '../support/run-binary.js';
import { runLine } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

/** Returns the interfaces of a release, and the contents of a data directory that it wrote. */
const recorded = (name: string) =>
  JSON.parse(readFileSync(fixturePath(`etcdkit-${name}.json`), 'utf8'));
const first = recorded('0.1.0');
const second = recorded('49d086c7');
/** These have also recorded their command lines, and the methods of their servers for tests. */
const later = RECORDED_RELEASES.map(recorded);

const RELEASES = [
  { name: '0.1.0', offered: first, archive: 'etcdkit-0.1.0.data-dir.tar.gz' },
  ...RECORDED_RELEASES.map((name) => ({
    name,
    offered: recorded(name),
    archive: `etcdkit-${name}.tar.gz`,
  })),
];

/** What the changelog lists as removed. The manual has shown none of it. */
const REMOVED_FIELDS = ['backendBusyBatchMillis', 'backendFreelistType'];
const REMOVED_OF_MEMBER = ['member', 'restore', 'running', 'stopAtOnce'];
const REMOVED_FLAG = /^--(at|at-rev|to-revision|to-time|encryption-config|into)=/;

function isRemoved(command: string, word: string): boolean {
  return REMOVED_FLAG.test(word) || (command === 'etcdkit history' && word.startsWith('--to='));
}

function expectMembers(object: unknown, names: readonly string[]): void {
  expect(names.filter((name) => !(name in Object(object)))).toEqual([]);
}

describe.each(RELEASES)('everything that release $name had still exists:', (release) => {
  const { offered } = release;

  it('exports and methods of the library', () => {
    expectMembers(library, offered.exports['.']);
    expectMembers(testing, offered.exports['./testing']);
    expectMembers(plugin, offered.exports['./plugin'] ?? []);
    expectMembers(tools, offered.exports['./tools'] ?? []);
    for (const [name, methods] of Object.entries<string[]>(offered.classes ?? {})) {
      expect(Reflect.get(library, name), name).toBeTypeOf('function');
      expectMembers(Reflect.get(library, name).prototype, methods);
    }
    const client = new library.Client({ endpoints: ['127.0.0.1:1'] });
    onTestFinished(() => client.close());
    const { own, ...services } = offered.client;
    expectMembers(client, own);
    for (const [service, methods] of Object.entries<string[]>(services)) {
      expectMembers(Reflect.get(client, service), methods);
    }
  });

  it('configuration fields and flags of the server', async () => {
    const parsed = library.parseServerConfig([], {}, () => '');
    if (parsed.kind === 'exit') throw new Error(parsed.stderr);
    const fields = offered.configuration.filter((name: string) => !REMOVED_FIELDS.includes(name));
    expectMembers(parsed.config, fields);
    const isUnknown = (flag: string): boolean => {
      const result = library.parseServerConfig([`--${flag}=`, '--version'], {}, () => '');
      return result.kind === 'exit' && result.stderr.includes('flag provided but not defined');
    };
    expect([...offered.serverFlags, 'no-such-flag'].filter(isUnknown)).toEqual(['no-such-flag']);
  });

  it('the data in its data directory', async () => {
    const { data } = offered;
    const directory = await tempDir();
    execFileSync('tar', ['-xzf', fixturePath(release.archive), '-C', directory]);
    const etcd = await testing.startEtcd({
      storage: { directory: join(directory, 'data') },
      flags: ['--name=m'],
    });
    onTestFinished(() => etcd.stop());
    for (const path of first.paths) expect((await fetch(etcd.url + path)).status, path).toBe(200);

    const login = (user: string) => {
      const endpoints = [etcd.endpoint];
      const client = new library.Client({ endpoints, user, password: `${user}pw` });
      onTestFinished(() => client.close());
      return client;
    };
    const root = login('root');
    const all = await root.kv.range({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
    expect(all).toMatchObject({ count: data.keys, header: { revision: data.revision } });
    expect(String(all.header?.clusterId)).toBe(data.clusterId);
    expect(String(all.header?.memberId)).toBe(data.memberId);
    expect(await root.maintenance.hashKv(data.revision)).toMatchObject({
      hash: data.hash,
      compactRevision: data.compactRevision,
    });
    expect(await root.lease.timeToLive({ ID: 77n, keys: true })).toMatchObject({
      grantedTTL: 1_000_000,
      keys: [Buffer.from('leased')],
    });

    const alice = login('alice');
    await alice.kv.range({ key: Buffer.from('key/1') });
    await expect(alice.kv.range({ key: Buffer.from('leased') })).rejects.toMatchObject({
      reason: 'PermissionDenied',
    });
  });
});

it('the help of the server lists the flags of release 0.1.0', async () => {
  const help = (await runBinary('etcd', ['--help'])).stdout.toString();
  expect(first.serverFlags.filter((flag: string) => !help.includes(`--${flag} `))).toEqual([]);
});

it('servers and clusters for tests have the methods of earlier releases', async () => {
  const etcd = await testing.startEtcd();
  onTestFinished(() => etcd.stop());
  const cluster = await testing.startCluster();
  onTestFinished(() => cluster.stop());
  for (const { testing: offered } of later) {
    expectMembers(etcd, offered.etcd);
    expectMembers(cluster, offered.cluster);
    const ofMember = offered.member.filter((name: string) => !REMOVED_OF_MEMBER.includes(name));
    expectMembers(cluster.members[0], ofMember);
  }
});

describe('the commands and flags of earlier releases', () => {
  /** Programs that stop reading their flags at `--help`. */
  const GO_STYLE = ['etcd-dump-logs', 'etcd-dump-metrics'];

  /** With `--help` the program parses all flags, hidden ones too, but does not run the command. */
  async function parse(command: string, flags: string) {
    const [program = '', ...words] = command.split(' ');
    const given = flags.split(' ').filter((flag) => flag !== '');
    const argv = GO_STYLE.includes(program) ? [...given, '--help'] : ['--help', ...given];
    // The server parses its own flags, and then ends its process.
    const isServer = program === 'etcd' || words[0] === 'serve';
    const run = !isServer && mayRunInWorker(command) ? runLine : runBinary;
    const { exitCode, stdout, stderr } = await run(program as Program, [...words, ...argv]);
    return { exitCode, text: `${stderr}${stdout}` };
  }

  it.each(['etcdkit get', 'etcd-dump-logs'])(
    '%s --help refuses an unknown flag',
    async (command) => {
      const { exitCode, text } = await parse(command, '--no-such-flag');
      expect(text).toContain('-no-such-flag');
      expect(exitCode).not.toBe(0);
    },
  );

  const commands = new Set(later.flatMap(({ commandLines }) => Object.keys(commandLines)));
  /** One line for each command, with the flags of all releases. */
  const lines = [...commands].map((command) => {
    const words = later.flatMap(({ commandLines }) => commandLines[command]?.split(' ') ?? []);
    return [command, [...new Set(words)].filter((word) => !isRemoved(command, word)).join(' ')];
  });

  it.concurrent.each(lines)('%s', async (command, flags) => {
    const { exitCode, text } = await parse(command, flags);
    expect(exitCode, text).toBe(0);
    // An unknown subcommand prints the page of its group.
    const named = GO_STYLE.find((program) => command.startsWith(program)) ?? command;
    expect(text).toContain(command === 'etcdkit serve' ? 'etcd' : named);
  });

  it('include those of release 0.1.0', () => {
    for (const [id, { flags }] of Object.entries<{ flags: string[] }>(first.commands)) {
      const line = second.commandLines[`etcdkit ${id.replaceAll(':', ' ')}`];
      expect(line, id).toBeDefined();
      const names = line.split(' ').map((word: string) => word.replace(/^-+|=.*/g, ''));
      expect(names, id).toEqual(expect.arrayContaining(flags.flatMap((flag) => flag.split(' '))));
    }
  });
});
