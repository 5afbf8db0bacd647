import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import {
  readOnlyCommand,
  serveReadOnly,
} from '../../../src/cli/serve/read-only/serve-read-only.js';
import { processServeHost } from '../../../src/cli/serve/serve-host.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import BackupVerify from '../../../src/commands/backup/verify.js';
import DataDu from '../../../src/commands/data/du.js';
import DbVerify from '../../../src/commands/db/verify.js';
import Diff from '../../../src/commands/diff.js';
import Exec from '../../../src/commands/exec.js';
import Get from '../../../src/commands/get.js';
import Grep from '../../../src/commands/grep.js';
import History from '../../../src/commands/history.js';
import Ls from '../../../src/commands/ls.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import SnapshotStatus from '../../../src/commands/snapshot/status.js';
import Top from '../../../src/commands/top.js';
import Undelete from '../../../src/commands/undelete.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { runCommand } from '../../support/run-command.js';
import { hasS3Server, S3_KEYS, type S3Server, startS3Server } from '../../support/s3-server.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { ageOf, type BackedUp, startBackedUp, zipOf, zstdOf } from './support.js';

/** In every source, or at its chosen state, the key has the value `wanted` from revision 3 on. */
const KEY = '/app/key';

const PACKINGS: Record<string, (snapshot: Buffer) => Buffer> = {
  plain: (snapshot) => snapshot,
  gzip: gzipSync,
  zip: (snapshot) => zipOf({ 'on-demand-node-1700000000': snapshot }),
  zstd: zstdOf,
};
const FILES = Object.keys(PACKINGS).flatMap((packing) => [packing, `${packing} in age`]);

let root: TempDir;
let scratch: TempDir;
let cluster: BackedUp;
let bucket: S3Server | undefined;
let time: string;

const local = (name: string) => join(root.path, name);
const remote = (name: string) =>
  `s3://backups/sources/${encodeURI(name)}?endpoint=${bucket?.endpoint}`;
const identity = () => `--identity=${local('identity')}`;
const keyFor = (name: string) => (name.endsWith('age') ? [identity()] : []);
const ownFile = async (directory: string) =>
  `${directory}/${(await readdir(local(directory))).find((name) => name.includes('.db.zst'))}`;

/** Each kind of source, as the arguments that name it. */
const sourcesAt = (place: (name: string) => string): [string, () => Promise<string[]>][] => [
  ...FILES.map((name): [string, () => Promise<string[]>] => [
    `a snapshot, ${name}`,
    async () => [place(`files/${name}`), ...keyFor(name)],
  ]),
  ['backups', async () => [place('own')]],
  ['encrypted backups', async () => [place('own in age'), identity()]],
  ['the file of a backup', async () => [place(await ownFile('own'))]],
  ['backups at a revision', async () => [place('followed'), '--rev=3']],
  ['backups at a time', async () => [place('followed'), `--time=${time}`]],
];

async function output(command: Parameters<typeof runCommand>[0], argv: string[], exitCode = 0) {
  const result = await runCommand(command, argv);
  expect(result.exitCode, result.stderr).toBe(exitCode);
  return result.stdout;
}

async function restored(command: Parameters<typeof runCommand>[0], source: string[]) {
  const directory = join(await tempDir(), 'data');
  await output(command, [...source, `--data-dir=${directory}`]);
  return output(History, [KEY, directory]);
}

async function served(source: string[]): Promise<string> {
  let stop = (): void => {};
  let value = Promise.resolve('it did not serve');
  const terminal = {
    environment: {},
    stdin: Readable.from([]),
    errorIsTerminal: false,
    out: () => {},
    error(line: string | Uint8Array) {
      const [, endpoint] = / on (\S+), read-only/.exec(String(line)) ?? [];
      if (endpoint) value = output(Get, [KEY, `--endpoints=${endpoint}`]).finally(() => stop());
    },
  };
  const argv = ['--listen-client-urls=http://127.0.0.1:0', '--read-only', ...source];
  const onStopSignal = (callback: (signal: 'SIGTERM') => void) => {
    stop = () => callback('SIGTERM');
  };
  await serveReadOnly(readOnlyCommand(argv), { ...processServeHost(), onStopSignal }, terminal);
  return value;
}

async function seeded([name, ...flags]: string[]): Promise<string> {
  const answer = join(await tempDir(), 'answer');
  const script = `curl -s "http://$ETCDCTL_ENDPOINTS/v3/kv/range" -d '{"key":"${btoa(KEY)}"}' >"$0"`;
  const argv = [`--seed=${name}`, ...flags, '--', '/bin/sh', '-c', script, answer];
  const environment = { PATH: process.env.PATH ?? '' };
  expect(await runCommand(Exec, argv, { environment })).toMatchObject({ exitCode: 0 });
  return atob(JSON.parse(await readFile(answer, 'utf8')).kvs[0].value);
}

async function undeleted([name, ...flags]: string[]): Promise<string> {
  await output(Undelete, [KEY, `--from=${name}`, ...flags, cluster.endpoints]);
  const value = await output(Get, [KEY, cluster.endpoints]);
  await cluster.del(KEY);
  return value;
}

const HISTORY = /\+wanted\n2 changes up to revision 3\n$/;
const COMMANDS: [string, (source: string[]) => Promise<string>, RegExp][] = [
  ['history', (source) => output(History, [KEY, ...source]), HISTORY],
  ['history --from', (source) => output(History, [KEY, '--from', ...source]), HISTORY],
  [
    'history --fields',
    (source) => output(History, ['--fields', '--from', ...source]),
    /revision 3 {2}changed \/app\/key {2}first -> wanted\n2 changes up to revision 3\n/,
  ],
  ['diff', (source) => output(Diff, [...source, cluster.endpoints], 1), /^-wanted$/m],
  ['undelete --from', undeleted, /^wanted$/m],
  ['top', (source) => output(Top, [...source, '--prefix=/app/', '-w=jsonl']), /"mod_revision":3,/],
  ['ls', (source) => output(Ls, ['/app/', ...source]), / 14 B {2}\/app\/key\n$/],
  ['grep', (source) => output(Grep, ['t', ...source]), /^\/app\/key: wanted\n$/],
  [
    'grep --history',
    (source) => output(Grep, ['t', '--history', '-l', '--prefix=/app/', ...source]),
    /^\/app\/key@2\n\/app\/key@3\n$/,
  ],
  ['data du', (source) => output(DataDu, source), /^revision 3, /m],
  ['db verify', (source) => output(DbVerify, source), /: sound \(.*revision 3\)/],
  ['snapshot status', (source) => output(SnapshotStatus, [...source, '-w=json']), /"revision":3,/],
  ['snapshot restore', (source) => restored(SnapshotRestore, source), HISTORY],
  ['serve --read-only', served, /^wanted$/m],
  ['exec --seed', seeded, /^wanted$/],
  // With a chosen state, it checks the backup of revision 2 and the changes after it.
  [
    'backup verify',
    (source) => output(BackupVerify, source),
    /sound \(revision 3,|revision 2,.*\n.*later changes: sound/,
  ],
  ['backup restore', (source) => restored(BackupRestore, source), HISTORY],
];

beforeAll(async () => {
  [root, scratch, cluster] = await Promise.all([makeTempDir(), makeTempDir(), startBackedUp()]);
  const secret = await generateX25519Identity();
  const recipient = await identityToRecipient(secret);
  await writeFile(local('identity'), secret);
  await cluster.put(KEY, 'first');
  await cluster.follow(local('followed'), async (stored) => {
    await stored(await cluster.put(KEY, 'wanted'));
    await cluster.save(local('snapshot'));
    await cluster.backUp(local('own'));
    await cluster.backUp(local('own in age'), `--recipient=${recipient}`);
    time = new Date().toISOString();
    await sleep(2);
    await stored(await cluster.put(KEY, 'later'));
  });
  await cluster.del(KEY);
  await cluster.compact();
  await cluster.backUp(local('followed'));
  const snapshot = await readFile(local('snapshot'));
  await (await openStore(local('files'))).prepare();
  for (const [name, pack] of Object.entries(PACKINGS)) {
    await writeFile(local(`files/${name}`), pack(snapshot));
    await writeFile(local(`files/${name} in age`), await ageOf(pack(snapshot), recipient));
  }
});

afterAll(async () => {
  await Promise.all([cluster.stop(), root.remove(), scratch.remove()]);
});

function readsEverySource(place: (name: string) => string): void {
  describe.each(sourcesAt(place))('%s', (_kind, source) => {
    it.each(COMMANDS)('is read by %s', async (_command, run, expected) => {
      vi.stubEnv('TMPDIR', scratch.path);
      expect(await run(await source())).toMatch(expected);
      const left = await readdir(scratch.path);
      expect(left.filter((name) => !name.startsWith('etcdkit-test-'))).toEqual([]);
    });
  });
}

afterEach(() => {
  vi.stubEnv('TMPDIR', TMPDIR);
});
const { TMPDIR } = process.env;

describe('on this machine,', () => readsEverySource(local));

describe.skipIf(!hasS3Server)('in a bucket,', () => {
  beforeAll(async () => {
    for (const [name, value] of Object.entries(S3_KEYS)) vi.stubEnv(name, value);
    bucket = await startS3Server();
    for (const directory of ['files', 'own', 'own in age', 'followed']) {
      const store = await openStore(remote(directory));
      for (const name of await readdir(local(directory))) {
        const file = await store.create(name);
        await file.write(await readFile(local(`${directory}/${name}`)));
        await file.publish();
      }
    }
  });

  afterAll(async () => {
    vi.unstubAllEnvs();
    await bucket?.stop();
  });

  readsEverySource(remote);

  it('a prefix with the snapshots of another tool is explained', async () => {
    const { stderr, exitCode } = await runCommand(DbVerify, [remote('files')]);
    expect(stderr).toMatch(/there are no backups in .*\n.*name its file; .*"zstd"/);
    expect(exitCode).toBe(1);
  });
});
