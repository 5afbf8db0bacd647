import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import Grep from '../../src/commands/grep.js';
import Ls from '../../src/commands/ls.js';
import { AGED_SERVERS, agedDirectory, keysAt } from '../support/aged/aged-directory.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { server } from '../tools/cluster/mirror/scene.js';
import { stored } from './kubernetes/support.js';

async function cluster(keys: Readonly<Record<string, string>>) {
  const etcd = await server();
  for (const [key, value] of Object.entries(keys)) await etcd.client.put(key, value);
  const flags = [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];
  return {
    ...etcd,
    ls: (...argv: string[]) => runCommand(Ls, [...flags, ...argv]),
    grep: (...argv: string[]) => runCommand(Grep, [...flags, ...argv]),
  };
}

const records = (text: string) =>
  text.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)));

describe('ls', () => {
  it('lists one level, now and at a revision', async () => {
    const { ls } = await cluster({ '/a/x/1': 'one', '/a/x/2': 'two', '/a/\x1b': '', '/b': '' });
    expect((await ls('/a/')).stdout).toBe(
      'KEYS  SIZE  NAME\n   1   4 B  "/a/\\x1b"\n   2  18 B  /a/x/\n',
    );
    expect(records((await ls('--rev=3', '-w=jsonl')).stdout)).toEqual([
      { key: '/a/', directory: true, keys: 2, size_bytes: 18, estimated: false },
      { summary: { entries: 1, keys: 2, revision: 3, more: false } },
    ]);
    expect((await ls('--limit=1')).stderr).toContain('--limit 0 shows all');
    expect((await ls('/c')).stderr).toBe('no key begins with /c at revision 5\n');
    expect((await ls('backup.db')).stderr).toMatch(/etcdkit ls .*--from backup.db/);
    expect(await ls('--rev=9')).toMatchObject({ exitCode: 1, stdout: '' });
  });
});

describe('grep', () => {
  it('prints matching keys and lines, and exits like grep', async () => {
    const { grep } = await cluster({ a: 'x\nhost=A.b\n\x1b host', host: '', c: 'hostAxb' });
    expect(await grep('host')).toEqual({
      stdout: 'a: host=A.b\na: "\\x1b host"\nc: hostAxb\nhost\n',
      stderr: '',
      exitCode: 0,
    });
    expect((await grep('-iFl', 'a.B')).stdout).toBe('a\n');
    expect((await grep('--keys-only', 'host')).stdout).toBe('host\n');
    expect(records((await grep('--values-only', '^host', '-w=jsonl')).stdout)).toMatchObject([
      { key: 'a', lines: [{ number: 2, text: 'host=A.b' }] },
      { key: 'c', lines: [{ number: 1 }] },
    ]);
    expect(await grep('host', '--prefix=b')).toEqual({ stdout: '', stderr: '', exitCode: 1 });
  });

  it('finds text that JSON has escaped, and prints the line without the escapes', async () => {
    const php = '{"url":"https:\\/\\/old.example"}';
    const { grep } = await cluster({
      go: '{\n"dsn":"ssl=on\\u0026pool=5"}',
      python: '["m\\u00fcnchen \\ud83d\\ude00", "say \\"hi\\""]',
      php,
      inner: JSON.stringify({ config: php }),
      object: JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', data: { file: php } }),
      '/registry/secrets/a/b': JSON.stringify({
        apiVersion: 'v1',
        kind: 'Secret',
        data: { file: btoa(php) },
      }),
      plain: 'sed s/https:\\/\\/old// C:\\new',
    });
    expect(records((await grep('-F', 'on&pool', '-w=jsonl')).stdout)).toMatchObject([
      { key: 'go', lines: [{ number: 2, text: '"dsn":"ssl=on&pool=5"}' }] },
    ]);
    for (const text of ['MÜNCHEN 😀', 'say "hi"', 'm\\u00fc'])
      expect((await grep('-iFl', text)).stdout, text).toBe('python\n');
    expect((await grep('-F', 'https://old', '--history')).stdout.replace(/@\d+/g, '')).toBe(
      [
        'php: {"url":"https://old.example"}',
        'inner: {"config":"{"url":"https://old.example"}"}',
        'object: data.file: {"url":"https://old.example"}',
        '/registry/secrets/a/b\n',
      ].join('\n'),
    );
    expect((await grep('^ew')).exitCode).toBe(1);
  });

  it('finds deleted keys and the versions that a compaction has left', async () => {
    const { grep, change, compact } = await cluster({ a: 'old 1', b: 'old 2' });
    await change('a=old 3');
    await compact();
    await change('a=new', 'b', 'c=old 4', 'c');
    expect((await grep('old')).exitCode).toBe(1);
    expect(await grep('old', '--history')).toMatchObject({
      stdout: 'a@4: old 3\nb@3: old 2\nc@7: old 4\n',
      stderr: expect.stringContaining('versions that ended before revision 4 are compacted\n'),
      exitCode: 7,
    });
  });

  it('searches the fields of objects, and shows those of Secrets only if asked', async () => {
    const object = (kind: string, data: object) => JSON.stringify({ apiVersion: 'v1', kind, data });
    const { grep } = await cluster({
      '/registry/configmaps/a/b': object('ConfigMap', { f: `${'word '.repeat(30)}\nhunter2` }),
      '/registry/secrets/a/b': object('Secret', { password: btoa('hunter2') }),
      '/registry/secrets/a/c': 'k8s:enc:aescbc:v1:one:hunter2',
    });
    const hidden = await grep(`hunter2|${btoa('hunter2')}`);
    expect(hidden.stdout).toBe(
      '/registry/configmaps/a/b: data.f: hunter2\n/registry/secrets/a/b\n',
    );
    expect(hidden.stderr).toMatch(/^1 encrypted value was not searched/);
    expect(hidden.exitCode).toBe(7);
    expect((await grep('hunter2', '--show-secrets')).stdout).toContain('data.password: hunter2');
    expect((await grep('(word ){30}', '/registry/configmaps/')).exitCode).toBe(0);
  });

  it('searches only the selected objects, also those that were deleted', async () => {
    const pod = (path: string, app: string) =>
      stored('Pod', path, { spec: { nodeName: 'n1' } }, { labels: { app } });
    const { grep, change } = await cluster({
      '/registry/pods/a/web': pod('a/web', 'web'),
      '/registry/pods/a/db': pod('a/db', 'db'),
      '/registry/pods/b/web': pod('b/web', 'web'),
    });
    await change('/registry/pods/b/web');
    expect((await grep('n1', '-l', '--selector=app=web')).stdout).toBe('/registry/pods/a/web\n');
    expect((await grep('n1', '-l', '-n=b', '--history')).stdout).toBe('/registry/pods/b/web@4\n');
  });

  it('reads the keys of a time, as ls does', async () => {
    const { grep, ls, change } = await cluster({ a: 'old' });
    // A member knows times to a second.
    await sleep(2100);
    const time = `--time=${new Date().toISOString()}`;
    await sleep(2100);
    await change('a', 'b=new');
    expect((await grep('.', '--values-only', time)).stdout).toBe('a: old\n');
    expect((await ls(time)).stdout).toMatch(/ a\n$/);
  });

  it.each([
    ['(a+)+$', 'the pattern takes too long at slow'],
    ['a(', 'Unterminated group'],
    ['[[:digit:]]', 'not supported'],
  ])('refuses the pattern %s', async (pattern, message) => {
    const { grep } = await cluster({ fine: 'b', slow: `${'a'.repeat(100)}!` });
    const { exitCode, stderr } = await grep(pattern);
    expect([exitCode, stderr]).toEqual([128, expect.stringContaining(message)]);
  });
});

it.each(AGED_SERVERS)('ls and grep show what the clients of an aged %s were told', async (name) => {
  const { record, members } = await agedDirectory(name, 'purged');
  const source = [members[0].dataDirectory, '-w=jsonl'];
  const now = keysAt(record);
  const level = records((await runCommand(Ls, ['', ...source, '--limit=0'])).stdout);
  expect(level.pop().summary).toMatchObject({ keys: now.size, revision: record.revision });
  for (const { key, directory, size_bytes } of level) {
    const own = [...now].filter(([each]) => (directory ? each.startsWith(key) : each === key));
    expect(size_bytes, key).toBe(Buffer.byteLength(own.flat().join('')));
  }
  const grep = async (...flags: string[]) =>
    records((await runCommand(Grep, ['1', '--values-only', ...source, ...flags])).stdout);
  const matching = [...now].filter(([, value]) => value.includes('1')).map(([key]) => key);
  expect(matching).not.toEqual([]);
  expect((await grep()).map(({ key }) => key)).toEqual(matching);
  const later = record.changes
    .filter(({ revision, value }) => revision > record.compacted && value?.includes('1'))
    .map(({ key, revision }) => `${key}@${revision}`);
  const versions = (await grep('--history'))
    .filter(({ mod_revision }) => mod_revision > record.compacted)
    .map(({ key, mod_revision }) => `${key}@${mod_revision}`);
  expect(versions.sort()).toEqual(later.sort());
});
