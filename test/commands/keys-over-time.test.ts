import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import Compaction from '../../src/commands/compaction.js';
import Del from '../../src/commands/del.js';
import Diff from '../../src/commands/diff.js';
import Get from '../../src/commands/get.js';
import History from '../../src/commands/history.js';
import Import from '../../src/commands/import.js';
import Put from '../../src/commands/put.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import Undelete from '../../src/commands/undelete.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { type CommandOptions, type CommandResult, runCommand } from '../support/run-command.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

const COMMANDS = { compaction: Compaction, del: Del, diff: Diff, get: Get, history: History };
const MORE = { import: Import, put: Put, snapshot: SnapshotSave, undelete: Undelete };

let etcd: TestEtcd;
let directory: TempDir;

beforeAll(async () => {
  etcd = await startEtcd({ storage: 'disk' });
  directory = await makeTempDir();
});

afterAll(async () => {
  await etcd.stop();
  await directory.remove();
});

/** Runs a command line without the name of the program. */
function run(line: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const [name = '', ...argv] = line;
  const command = { ...COMMANDS, ...MORE }[name as keyof typeof COMMANDS & keyof typeof MORE];
  return runCommand(command, [`--endpoints=${etcd.endpoint}`, ...argv], options);
}

async function revisionNow(): Promise<number> {
  const { stdout } = await run(['get', 'none', '-w', 'json']);
  return JSON.parse(stdout).header.revision;
}

it('history shows the changes of a key, and the earliest revision for which changes are known', async () => {
  const first = (await revisionNow()) + 1;
  await run(['put', 'h/a', 'one']);
  await run(['put', 'h/a', 'one\ntwo\u001b[31m']);
  await run(['put', 'h/ab', 'other']);
  await run(['del', 'h/a']);
  await run(['put', 'h/a', '']);
  const { stdout } = await run(['history', 'h/a']);
  expect(stdout).toBe(`revision ${first}: created, 3 bytes
    +one
revision ${first + 1}: version 2, 12 bytes (+9)
    -one
    +b25lCnR3bxtbMzFt
revision ${first + 3}: deleted
    -b25lCnR3bxtbMzFt
revision ${first + 4}: created, 0 bytes
    +
4 changes up to revision ${first + 4}
`);
  await run(['compaction', String(first + 1)]);
  await run(['snapshot', join(directory.path, 'history.db')]);
  const compacted = `revision ${first + 1}: version 2, 12 bytes
revision ${first + 2} h/ab: created, 5 bytes
`;
  const logged = await run(['history', 'h/a', '--summary', etcd.dataDirectory ?? '']);
  expect(logged.stdout).toContain(`\n4 changes up to revision ${first + 4}\n`);
  for (const source of [[], [join(directory.path, 'history.db')]]) {
    const known = await run(['history', 'h/a', '--summary', '--limit', '1', ...source]);
    expect(known.stdout).toBe(
      `revision ${first + 4}: created, 0 bytes
3 changes up to revision ${first + 4}; those before revision ${first + 1} are compacted
`,
    );
    const all = await run(['history', 'h/a', '--summary', ...source]);
    expect(all.stdout.split('\n')[0]).toBe(compacted.split('\n')[0]);
    const prefix = await run(['history', 'h/', '--prefix', '--summary', ...source]);
    expect(prefix.stdout.split('\n')[0]).toBe(compacted.split('\n')[1]);
  }
  const early = await run(['history', 'h/a', '--end-rev', String(first)]);
  expect(early).toMatchObject({
    stdout: `no change is known up to revision ${first}\n`,
    stderr: expect.stringContaining('compacted'),
    exitCode: 7,
  });
  const lines = (await run(['history', 'h/a', '-w', 'jsonl'])).stdout.trim().split('\n');
  expect(lines.map((line) => JSON.parse(line)).slice(1)).toEqual([
    {
      type: 'DELETE',
      key: 'h/a',
      mod_revision: first + 3,
      prev_value: 'one\ntwo\u001b[31m',
      prev_create_revision: first,
      prev_mod_revision: first + 1,
      prev_version: 2,
    },
    {
      type: 'PUT',
      key: 'h/a',
      value: '',
      create_revision: first + 4,
      mod_revision: first + 4,
      version: 1,
    },
    { summary: { changes: 3, revision: first + 4, compacted: first + 1 } },
  ]);
});

it('history of a data directory takes the time of each change from the log', async () => {
  const started = Date.now();
  await run(['put', 't/a', 'same']);
  await run(['put', 't/other', 'same']);
  await run(['put', 't/a', 'same']);
  await run(['del', 't/', '--prefix']);
  // Until the next commit, the changes are only in the log; a snapshot commits them.
  await run(['snapshot', join(directory.path, 'committed.db')]);
  const wal = join(etcd.dataDirectory ?? '', 'member', 'wal');
  for (const source of [etcd.dataDirectory ?? '', wal]) {
    const { stdout } = await run(['history', 't/a', source, '-w', 'jsonl']);
    const changes = stdout
      .trim()
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
    expect(changes.map(({ type }) => type)).toEqual(['PUT', 'PUT', 'DELETE']);
    const indexes = changes.map(({ log_index: index }) => index);
    expect(indexes).toEqual([indexes[0], indexes[0] + 2, indexes[0] + 3]);
    const times = changes.map(({ not_before: time }) => Date.parse(time));
    expect(times).toEqual(times.toSorted());
    expect(times[0]).toBeGreaterThanOrEqual(started);
    expect(times[2]).toBeLessThanOrEqual(Date.now());
  }
});

it('del prints a command that undoes the deletion without overwriting newer values', async () => {
  for (const name of ['1', '2', "it's", '\u0001']) await run(['put', `u/${name}`, name]);
  const preview = await run(['del', '--prefix', 'u/', '--dry-run']);
  expect(preview.stdout).toBe(`4 keys would be deleted
  "u/\\x01"
  u/1
  u/2
  u/it's
`);
  const { stdout, stderr } = await run(['del', '--prefix', 'u/'], { errorIsTerminal: true });
  expect(stdout).toBe('4\n');
  const [, line = ''] = /^To restore them: etcdkit (.*)\n$/.exec(stderr) ?? [];
  expect(line).toBe(`undelete u/ --rev ${(await revisionNow()) - 1} --endpoints=${etcd.endpoint}`);
  await run(['put', 'u/2', 'newer']);
  expect((await run(line.split(' '))).exitCode).toBe(7);
  expect(await run([...line.split(' '), '--keep-existing'])).toEqual({
    stdout: '3 keys restored\nkept because changed since: 1 key (see --overwrite)\n',
    stderr: expect.stringMatching(
      /^From .*\n! "u\/2" has another value or lease, and stays as it is\n$/,
    ),
    exitCode: 0,
  });
  const values = await run(['get', '--prefix', 'u/', '--print-value-only']);
  expect(values.stdout).toBe("\u0001\n1\nnewer\nit's\n");
  expect((await run(['del', 'u/1'], { errorIsTerminal: true })).stderr).toBe('');
  const unslashed = await run(['del', '--prefix', 'u/i'], { errorIsTerminal: true });
  const undo = /etcdkit (.*)/.exec(unslashed.stderr)?.[1] ?? '';
  expect((await run(undo.split(' '))).stdout).toBe('1 key restored\n');
});

it('del --save-to writes what it deletes, and import brings it back', async () => {
  const path = join(directory.path, 'saved.jsonl');
  const bytes = Buffer.from([0xff, 0x00]).toString('latin1');
  await run(['put', 's/text', 'ä\n']);
  await run(['put', 's/other', bytes]);
  const before = await run(['get', '--prefix', 's/', '-w', 'json']);
  const deletion = ['del', '--prefix', 's/', '--save-to', path];
  const { stdout, stderr } = await run(deletion, { errorIsTerminal: true });
  expect(stdout).toBe('2\n');
  expect(stderr).toContain(`etcdkit import ${path} `);
  expect((await run(deletion)).stderr).toBe(`Error: ${path} exists already\n`);
  const lines = (await readFile(path, 'utf8')).split(/(?<=\n)/);
  const tryOut = async (part: readonly string[]) => {
    await writeFile(`${path}.part`, part.join(''));
    return run(['import', `${path}.part`, '--dry-run']);
  };
  const cut = { stderr: expect.stringContaining('the file is cut off'), exitCode: 3 };
  for (const count of [1, 2, 3]) expect(await tryOut(lines.slice(0, count))).toMatchObject(cut);
  expect(await tryOut([...lines.slice(0, 2), ...lines])).toMatchObject(cut);
  // Keys that somebody has chosen, with or without the lines around them.
  for (const chosen of [lines.slice(1, 2), lines.toSpliced(1, 1)])
    expect((await tryOut(chosen)).stdout).toBe('1 key would be written\n');
  expect((await run(['import', path, '--dry-run'])).stdout).toBe('2 keys would be written\n');
  expect((await run(['import', path])).stdout).toBe('2 keys written\n');
  expect((await run(['import', path])).stdout).toBe('0 keys written\nalready as wanted: 2 keys\n');
  const after = await run(['get', '--prefix', 's/', '-w', 'json']);
  const valuesOf = (text: string) =>
    JSON.parse(text).kvs.map(({ key, value }: Record<string, string>) => [key, value]);
  expect(valuesOf(after.stdout)).toEqual(valuesOf(before.stdout));
  // The output of get can be imported, too.
  await run(['put', 's/text', 'newer']);
  const again = await run(['import', '-', '-w', 'json'], { stdin: after.stdout });
  expect(JSON.parse(again.stdout)).toEqual({
    written: 0,
    unchanged: 1,
    newer: 1,
    without_lease: 0,
    complete: false,
    dry_run: false,
    not_written: [{ key: 's/text', outcome: 'newer', reason: expect.any(String) }],
  });
  const forced = await run(['import', '-', '--overwrite'], { stdin: after.stdout });
  expect(forced.stdout).toBe('1 key written\nalready as wanted: 1 key\n');
});

it('import writes nothing if the file contains an error', async () => {
  const path = join(directory.path, 'fault.jsonl');
  await writeFile(path, '{"key":"i/1","value":"1"}\n{"key":"i/2","val');
  const { stderr, exitCode } = await run(['import', path]);
  expect(stderr).toMatch(`Error: ${path}, line 2: it is not a JSON object`);
  expect(exitCode).toBe(3);
  expect((await run(['get', '--prefix', 'i/'])).stdout).toBe('');
  const missing = await run(['import', join(directory.path, 'none')]);
  expect(missing).toMatchObject({ exitCode: 6, stderr: expect.stringContaining('no such file') });
});

it('diff compares revisions and files, and import applies the output of diff', async () => {
  await run(['put', 'd/kept', '1']);
  await run(['put', 'd/changed', 'a\nb\nc']);
  await run(['put', 'd/removed', 'x']);
  const before = await revisionNow();
  const snapshot = join(directory.path, 'diff.db');
  await run(['snapshot', snapshot]);
  await run(['put', 'd/changed', 'a\nB\nc']);
  await run(['del', 'd/removed']);
  await run(['put', 'd/added', 'y']);
  const { stdout, exitCode } = await run(['diff', String(before), '--prefix', 'd/']);
  expect(exitCode).toBe(1);
  expect(stdout).toBe(`--- /dev/null
+++ d/added\trevision ${before + 3}, version 1, 1 bytes
@@ -0,0 +1,1 @@
+y
--- d/changed\trevision ${before - 1}, version 1, 5 bytes
+++ d/changed\trevision ${before + 1}, version 2, 5 bytes
@@ -1,3 +1,3 @@
 a
-b
+B
 c
--- d/removed\trevision ${before}, version 1, 1 bytes
+++ /dev/null
@@ -1,1 +0,0 @@
-x
`);
  expect((await run(['diff', snapshot, '--prefix', 'd/'])).stdout).toBe(stdout);
  const same = await run(['diff', snapshot, String(before)]);
  expect(same).toEqual({ stdout: '', stderr: '', exitCode: 0 });
  const future = await run(['diff', '999999']);
  expect(future).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('does not exist') });

  for (const format of ['json', 'jsonl']) {
    const back = await run([
      'diff',
      String(await revisionNow()),
      snapshot,
      '--prefix',
      'd/',
      '-w',
      format,
    ]);
    expect((await run(['import', '-'], { stdin: back.stdout })).stdout).toBe('3 keys written\n');
    const summary = ['diff', snapshot, '--prefix', 'd/', '--summary'];
    expect((await run(summary)).stdout).toBe('0 added, 0 removed, 0 changed\n');
    await run(['put', 'd/changed', 'a\nB\nc']);
    await run(['del', 'd/removed']);
    await run(['put', 'd/added', 'y']);
  }
});

it('history shows what is left of a damaged snapshot, and where it is damaged', async () => {
  for (let at = 0; at < 300; at++) await run(['put', `x/${at}`, 'x'.repeat(100)]);
  const path = join(directory.path, 'damaged.db');
  await run(['snapshot', path]);
  const bytes = await readFile(path);
  // Damage the header of a leaf page that has some of the keys.
  const page = Math.floor(bytes.indexOf('x/150') / 4096);
  bytes.fill(0xff, page * 4096, page * 4096 + 16);
  await writeFile(path, bytes);
  const { stdout, stderr, exitCode } = await run(['history', 'x/', '--prefix', '--summary', path]);
  expect(exitCode).toBe(1);
  expect(stderr).toContain(`${path} is damaged: `);
  expect(stderr).toContain(`offset ${page * 4096}`);
  const found = stdout.split('\n').filter((line) => line.includes(' x/')).length;
  expect(found).toBeGreaterThan(200);
  expect(found).toBeLessThan(300);
});

it('history reads what is left of a truncated snapshot, and refuses other files', async () => {
  await run(['put', 'cut/a', 'x']);
  for (let at = 0; at < 50; at++) await run(['put', 'cut/large', 'y'.repeat(10_000)]);
  const path = join(directory.path, 'truncated.db');
  await run(['snapshot', path]);
  const bytes = await readFile(path);
  await writeFile(path, bytes.subarray(0, bytes.length - 300_000));
  const { stdout, stderr, exitCode } = await run(['history', 'cut/a', path]);
  expect(stdout).toContain('+x');
  expect(stderr).toContain(`${path} is damaged: the file has only `);
  expect(exitCode).toBe(1);
  await writeFile(path, 'no database'.repeat(1000));
  const refused = await run(['history', 'cut/a', path]);
  expect(refused).toMatchObject({ stdout: '', exitCode: 1 });
  expect(refused.stderr).toContain('invalid database');
});

it('history and diff print YAML with decoded objects, and hide Secrets by default', async () => {
  const before = await revisionNow();
  const secret = { apiVersion: 'v1', kind: 'Secret', data: { password: 'aHVudGVyMg==' } };
  await run(['put', '/registry/secrets/a/b', JSON.stringify(secret)]);
  const commands = [
    ['history', '/registry/secrets/a/b', '-w', 'yaml'],
    ['diff', String(before), '--prefix', '/registry/', '-w', 'yaml'],
  ];
  for (const command of commands) {
    const { stdout } = await run(command);
    expect(stdout).toMatch(/^---\n/);
    expect(stdout).toContain('password: <hidden, 7 bytes>');
    expect((await run([...command, '--show-secrets'])).stdout).toContain('password: aHVudGVyMg==');
  }
  const { stderr } = await run(['history', 'a', '-w', 'table']);
  expect(stderr).toContain('this command has simple, json, jsonl, yaml\n');
});

it('history --limit without a key shows the latest changes of all keys', async () => {
  for (const key of ['first', 'second', 'third']) await run(['put', key, 'x']);
  const { stdout, exitCode } = await run(['history', '--limit', '2', '--summary']);
  expect(exitCode).toBe(0);
  expect(stdout.match(/\b(first|second|third)\b/g)).toEqual(['second', 'third']);
});

it('a WAL without its database ends at its last revision, whichever key is read', async () => {
  const member = join(directory.path, 'member.etcd');
  const own = await startEtcd({ storage: { directory: member } });
  try {
    for (const key of ['early', 'later', 'last']) {
      await runCommand(Put, [`--endpoints=${own.endpoint}`, key, 'x']);
    }
  } finally {
    await own.stop();
  }
  const wal = join(directory.path, 'lone-wal');
  await cp(join(member, 'member', 'wal'), wal, { recursive: true });
  const get = (...flags: string[]) =>
    runCommand(Get, ['early', `--from=${wal}`, ...flags], { program: 'etcdkit' });
  expect(await get('--rev=3')).toEqual({ stdout: 'early\nx\n', stderr: '', exitCode: 0 });
  expect(JSON.parse((await get('-w', 'json')).stdout).header.revision).toBe(4);
  expect((await get('--rev=5')).stderr).toContain('the current one is 4');
});
