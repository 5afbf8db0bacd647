import { Readable } from 'node:stream';
import { parse } from 'csv-parse/sync';
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { processTerminal } from '../../../src/cli/terminal/terminal.js';
import { withRepeatableInput } from '../../../src/cli/write/repeatable-input.js';
import { Client } from '../../../src/client/client.js';
import Get from '../../../src/commands/get.js';
import Import from '../../../src/commands/import.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { readRecords } from '../../../src/tools/write/import/read-records.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';

let etcd: TestEtcd;
let client: Client;
beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
});
beforeEach(() => clear());
afterAll(async () => {
  client.close();
  await etcd.stop();
});

const ALL = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const connection = () => [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];
const clear = async () => void (await client.kv.deleteRange(ALL));
const get = async (flags: string) =>
  (await runCommand(Get, [...connection(), '', '--prefix', ...flags.split(' ')])).stdout;
const load = (stdin: string, ...flags: string[]) =>
  runCommand(Import, [...connection(), '-', ...flags], { stdin });
const contents = async () =>
  (await client.kv.range(ALL)).kvs.map(({ key, value, lease }) => ({ key, value, lease }));
const texts = async () =>
  Object.fromEntries((await contents()).map(({ key, value }) => [`${key}`, `${value}`]));
const lines = (records: readonly object[]) =>
  records.map((each) => JSON.stringify(each)).join('\n');

/** Reads a file in small chunks, without a server. */
async function read(file: Buffer) {
  const chunks: Buffer[] = [];
  for (let at = 0; at < file.length; at += 7) chunks.push(file.subarray(at, at + 7));
  const found = [];
  for await (const writes of readRecords(Readable.from(chunks))) {
    found.push(...writes.map(({ key, content }) => ({ key, ...content })));
  }
  return found;
}

const AWKWARD = [
  ...['', ' ', '007', '1.10', '1e3', 'null', '~', 'no', '=1+1', "'", "'=", "'tis", 'Zm9v', '"'],
  ...['a,b;c', 'a\nb\n\n', ' a\n---\nb', 'a\r\nb', '\ufeff', '\u2028', '\x85', 'Zürich 😀', '\\'],
  ...['{"a":"}"}', '# a', '\ta\n\tb', '\n', 'long text '.repeat(30), 'key'],
].map((text) => Buffer.from(text));

async function fill(): Promise<void> {
  const { ID } = await client.lease.grant({ TTL: 600 });
  const pieces = fc.constantFrom(...' \n\t"\'\\:-#,a1é');
  const random = await fc.sample(fc.string({ unit: pieces }), { seed: 1, numRuns: 40 });
  const values = [...AWKWARD, ...random.map((text) => Buffer.from(text)), Buffer.of(0xff, 0)];
  await Promise.all(
    values.map((value, index) => {
      const key = value.length === 0 ? Buffer.from('empty') : value;
      return client.kv.put({ key, value, lease: index % 5 === 0 ? ID : 0n });
    }),
  );
}

describe('import reads what get writes', () => {
  const encodings = ['', ' --hex', ' --key-encoding=base64 --value-encoding=text'];
  const formats = ['jsonl', 'yaml', 'csv'].flatMap((name) => encodings.map((each) => name + each));

  it.each(['json', ...formats])('with -w %s, also as Windows saves it', async (format) => {
    await fill();
    const before = await contents();
    const file = await get(`-w ${format}`);
    await clear();
    expect(await load(file)).toMatchObject({ stderr: '', exitCode: 0 });
    expect(await contents()).toEqual(before);
    const saved = Buffer.from(`\ufeff${file.replaceAll('\n', '\r\n')}`, 'utf16le');
    expect(await read(saved)).toEqual(before);
  });

  it('after jq has indented it, or taken out its items', async () => {
    for (const [key, value] of Object.entries({ a: '', test: 'name' }))
      await client.put(key, value);
    const before = await contents();
    const response = JSON.parse(await get('-w json'));
    const indented = (value: unknown) => JSON.stringify(value, undefined, 2);
    const { kvs } = response;
    for (const file of [
      indented(response),
      indented(kvs),
      lines(kvs),
      kvs.map(indented).join(''),
    ]) {
      expect(await read(Buffer.from(file))).toEqual(before);
    }
  });

  it('and keeps text that looks like base64', async () => {
    await client.put('YQ==', 'Yg==');
    const file = await get('-w jsonl');
    await clear();
    await load(file);
    expect(await texts()).toEqual({ 'YQ==': 'Yg==' });
  });
});

it.each([
  ['Consul', '[\n\t{"key": "a", "flags": 0, "value": "Z3JlZW4="}\n]'],
  ['lines of Consul', '{"key":"a","flags":0,"value":"Z3JlZW4="}'],
  ["Consul's API", '[{"LockIndex":0,"Key":"a","Flags":0,"Value":"Z3JlZW4="}]'],
  ['the gateway', '{"header":{},"kvs":[{"key":"YQ==","mod_revision":"2","value":"Z3JlZW4="}]}'],
  ['a spreadsheet', 'sep=;\r\nValue;Key\r\n;\r\ngreen;a'],
  ['a table with tabs', 'key\tvalue\na\tgreen\n'],
  ['a table with spaces', 'key, value\na, "green"\n'],
  ['aligned columns', 'key  , value  \na    , green  \n'],
  ['aligned and quoted columns', 'sep=;\nvalue    ;key\n"green"  ;a  \n'],
  ['columns aligned to the right', '  key,  value\n    a,  green\n'],
  ['fields in another order', '{"version":1,"value":"green","key":"a"}'],
  ['a list in YAML', '# colours\n---\n- key: a\n  value: green\n'],
])('import reads the keys of %s', async (_, file) => {
  expect(await load(file)).toEqual({ stdout: '1 key written\n', stderr: '', exitCode: 0 });
  expect(await texts()).toEqual({ a: 'green' });
});

it('import names spaces that it cannot take for layout', async () => {
  expect((await load('key   value\na     green\n')).stderr).toContain('separated only by spaces');
  expect((await load('key,value\na  , green \n')).stderr).toContain('begins or ends with a space');
  expect(await texts()).toEqual({});
  await load('key,value\na, green \n');
  expect(await texts()).toEqual({ a: ' green ' });
});

describe('input as people write it', () => {
  it.each<[string, Record<string, string>]>([
    [
      '{"/a": "x", "/b": 1.10, "/c": true, "/d": 12345678901234567890}',
      { '/a': 'x', '/b': '1.10', '/c': 'true', '/d': '12345678901234567890' },
    ],
    [
      '{"count": 1, "header": "a \\"1\\": 2", "__proto__": -1e3}',
      JSON.parse('{"count":"1","header":"a \\"1\\": 2","__proto__":"-1e3"}'),
    ],
    [
      '/app/a: 007\n"/app/b, c": no\napp.url: http://x',
      { '/app/a': '007', '/app/b, c': 'no', 'app.url': 'http://x' },
    ],
    ['- /a: 1\n- /b: ""', { '/a': '1', '/b': '' }],
    ['key: /a\nvalue: 5', { '/a': '5' }],
    ['{"key":"/a","value":8080}\n{"key":"/b","value":false}', { '/a': '8080', '/b': 'false' }],
    ["key,value\n/a,'tis\n/b,'x'", { '/a': "'tis", '/b': "'x'" }],
  ])('%j is stored as written', async (file, expected) => {
    expect(await load(file)).toMatchObject({ stderr: '', exitCode: 0 });
    expect(Object.entries(await texts()).sort()).toEqual(Object.entries(expected).sort());
  });

  it.each([
    ['', 'the input is empty'],
    ['key,value\n', 'the input has no keys'],
    ['# nothing\n', 'the input has no keys'],
    ['{}', 'the input has no keys'],
    ['key: a\nvalue: v\nport: 80\nhost: h\n', 'a map whose names include "key" and port, host'],
    ["key,value\n/a,'5 minutes'\n", 'line 2: only double quotes'],
    ['---\nkey: /a\nvalue: hel', 'line 3: the file may be cut off'],
  ])('%j is refused', async (file, reason) => {
    expect(await load(file)).toMatchObject({
      stderr: expect.stringContaining(reason),
      exitCode: 3,
    });
    expect(await texts()).toEqual({});
  });

  it.each<[string, string, Record<string, string>]>([
    [
      '- {key: a, value: v, ttl: 1}\n- {key: b, value: w}\n',
      'not imported: ttl',
      { a: 'v', b: 'w' },
    ],
    ["key,value\n/a,''5 minutes'\n", 'line 2: the apostrophe', { '/a': "'5 minutes'" }],
    [
      "key,value\n/a,'007\n/b,''7\n",
      'line 2 and 1 more place: the apostrophe',
      { '/a': '007', '/b': "'7" },
    ],
  ])('%j causes a warning', async (file, warning, expected) => {
    expect(await load(file)).toMatchObject({
      stderr: expect.stringContaining(warning),
      exitCode: 0,
    });
    expect(await texts()).toEqual(expected);
  });

  it.each([
    ['{"/a": "1", "/a": "2"}', '/a occurs twice'],
    ['{"name":"/a","data":"1"}\n{"name":"/b","data":"2"}', 'line 2: name occurs twice'],
    ['{"name":"/a","value":"1"}', 'it has no "key"'],
    ['{"key":"/a","value":"1"}\n{"kye":"/b"}', 'line 2: it has no "key"'],
    ['{"kye":"/b"}\n{"key":"/a","value":"1"}', 'the object with kye has no "key"'],
    ['{"error":"etcdserver: user name is empty","code":3}', 'it has no "key"'],
    ['app:\n  color: green\n', 'the value of app is a list or a map'],
    ['/a: 1\n/b:\n', '/b has no value'],
    ['- key: /a\n  value:\n', 'or set --empty-values'],
    ['```json\n{"/a": 1}\n```\n', 'remove the lines with ```'],
    ['// exported\n{"/a": 1}\n', 'JSON has no comments'],
    ['{"/a": 1,\n}', 'with a comma before'],
    ['Report,\n,\nkey,value\n/a,1\n', 'remove what is above line 3'],
    ['# Exported: today\r\nKey;Value\r\n/a;1\r\n', 'remove what is above line 2'],
    ['{"header":{},"kvs":[{"key":"YQ==","value":"YQ=="},]}', 'damaged JSON'],
    ['{"header":{},"kvs":[{"key":"YQ==","value":"YQ=="} {"key":"Yg=="}]}', 'damaged JSON'],
  ])('%j is refused', async (file, reason) => {
    const { stderr, exitCode } = await load(file);
    expect([stderr, exitCode]).toEqual([expect.stringContaining(reason), 3]);
    expect(await texts()).toEqual({});
  });
});

it('get -w csv protects what a spreadsheet would convert, and import restores it', async () => {
  const converted = [
    '€5',
    ' 007',
    'March 4, 2024',
    'Mon, 4 Mar 2024',
    'R$ 5',
    'CHF 5',
    ' TRUE',
    '#N/A',
    '５',
    '\u22125',
    ' =1',
    'Dec 1st 5:30 pm',
  ];
  const kept = ['monitor-of-1', 'marketing', 'user 5', 'europe-west1', '# a', '7'];
  for (const value of [...converted, ...kept])
    await client.put(`/${Buffer.from(value).toString('hex')}`, value);
  const before = await contents();
  const file = await get('-w csv');
  const cells = parse(file, { columns: true }).map((row) => (row as { value: string }).value);
  expect(cells.toSorted()).toEqual([...converted.map((text) => `'${text}`), ...kept].sort());
  await clear();
  expect(await load(file)).toMatchObject({ stderr: '', exitCode: 0 });
  expect(await contents()).toEqual(before);
});

it('a response that is longer than the longest string is read key by key', async () => {
  const item = `{"key":"YQ==","value":"${'QUFB'.repeat(250_000)}"}`;
  let sent = 0;
  async function* response() {
    yield `{"header":{"revision":2},"kvs":[${item}`;
    for (sent = 1; sent < 560; sent++) yield `,${item}`;
    yield '],"count":560}';
  }
  let received = 0;
  for await (const writes of readRecords(response())) {
    received += writes.length;
    expect(sent - received).toBeLessThan(3);
  }
  expect(received).toBe(560);
});

describe('import writes nothing', () => {
  it.each([
    ...['json', 'jsonl', 'yaml', 'csv'].map((format) => [`${format} --keys-only`, '--keys-only']),
    ...['jsonl', 'yaml', 'csv'].map((format) => [`${format} --count-only`, '--count-only']),
    ['json --limit=1', 'only 1 of 2 keys'],
    ['simple', 'line 1: it is not a JSON object'],
  ])('from get -w %s', async (flags, reason) => {
    for (const key of ['test', 'test/abc']) await client.put(key, 'kept');
    const { stderr, exitCode } = await load(await get(`-w ${flags}`), '--overwrite');
    expect([stderr, exitCode]).toEqual([expect.stringContaining(reason), 3]);
    expect(await texts()).toEqual({ test: 'kept', 'test/abc': 'kept' });
  });

  it.each(['json', 'jsonl', 'yaml', 'csv'])(
    'from %s that is cut off in a value',
    async (format) => {
      await client.put('a', '1');
      await client.put('b', 'x\n'.repeat(100));
      const file = await get(`-w ${format}`);
      await clear();
      for (const cut of [100, 101]) expect((await load(file.slice(0, -cut))).exitCode).toBe(3);
      expect(await texts()).toEqual({});
    },
  );

  const many = lines(Array.from({ length: 300 }, (_, at) => ({ key: `k/${at}`, value: '' })));

  it.each([
    [`${many}\n{"key":"a","value":"\\ud800"}`, 'line 301: "value" is not "text"'],
    [`${many}\n{"key":"k/0","value":"other"}`, 'k/0 occurs with different values'],
    ['[{"key":"a","value":"1"},', 'the file ends before the list does'],
    ['{"key":"a" "value":"1234567890123456"}', 'damaged JSON'],
    ['{"key":"L2FwcC9jb2xvcg==","value":"Z3JlZW4="}', 'may be text or base64'],
    ['{"key":"a/b","version":1,"value":"Z3JlZW4="}', "has the form of etcd's JSON"],
    ['{"key":"a","flags":0,"value":"green"}', 'like an entry of Consul'],
    ['\0'.repeat(4096), 'it is a database or an archive'],
    ['{"key":1}', 'it has no "key" that is a string'],
    ['{"header":{},"count":3}', '--count-only'],
    ['{"header":{},"members":[]}', 'not a response of get'],
    ['{"kind":"changed","key":"a","before":{"mod_revision":2}}', 'it has no "after"'],
    ['key: a\nvalue:\n  kind: Pod\nmod_revision: 2\nversion: 1\n', 'a decoded object'],
    ['key,value\na,1,2\n', 'line 2: it has 3 cells'],
  ])('from a file with a fault: %#', async (file, reason) => {
    const { stderr, exitCode } = await load(file);
    expect([stderr, exitCode]).toEqual([expect.stringContaining(reason), 3]);
    expect(await texts()).toEqual({});
  });

  it('from a file that is not UTF-8', async () => {
    const file = Buffer.from('\n{"key":"city","value":"Z\xfcrich"}\n', 'latin1');
    await expect(read(file)).rejects.toThrow('line 2: invalid UTF-8');
  });
});

it.each([
  ['{"key":"YQ==","value":"Yg=="}', '--encoding=base64', { a: 'b' }],
  ['{"key":"YQ==","value":"Yg=="}', '--encoding=text', { 'YQ==': 'Yg==' }],
  ['{"header":{},"kvs":[{"key":"YQ=="}]}', '--empty-values', { a: '' }],
])('import reads the ambiguous %s with %s', async (file, flag, expected) => {
  expect((await load(file, flag)).exitCode).toBe(0);
  expect(await texts()).toEqual(expected);
});

describe('a key that exists', () => {
  const stored = async () => {
    await client.put('/db', 'production');
    return JSON.parse(await get('-w jsonl'));
  };

  it.each([0, 100])('is kept if another cluster is %d revisions ahead', async (ahead) => {
    const record = await stored();
    const file = lines([
      { ...record, value: 'staging', mod_revision: record.mod_revision + ahead },
    ]);
    expect((await load(file)).stdout).toContain('kept because changed since: 1 key');
    expect(await texts()).toEqual({ '/db': 'production' });
  });

  it('is replaced by an edited copy with --same-cluster, unless it has changed', async () => {
    const record = await stored();
    for (const value of ['edited', 'too late']) {
      await load(lines([{ ...record, value }]), '--same-cluster');
      expect(await texts()).toEqual({ '/db': 'edited' });
    }
  });

  it('is replaced by a line that names exactly its revision', async () => {
    const { key, mod_revision: revision } = await stored();
    await load(lines([{ key, value: 'other', mod_revision: revision + 100 }]));
    expect(await texts()).toEqual({ '/db': 'production' });
    await load(
      lines([key, '/new'].map((name) => ({ key: name, value: '1', mod_revision: revision }))),
    );
    expect(await texts()).toEqual({ '/db': '1', '/new': '1' });
  });

  it('is deleted only by a difference that names its revision and its value', async () => {
    const before = await stored();
    const removal = (value: string, end: object[] = [{ summary: {} }]) =>
      lines([{ kind: 'removed', key: '/db', before: { ...before, value } }, ...end]);
    expect((await load(removal('production', []))).stderr).toContain('some may be missing');
    expect((await load(removal('staging'))).exitCode).toBe(7);
    expect(await texts()).toEqual({ '/db': 'production' });
    await load(removal('production'));
    expect(await texts()).toEqual({});
  });
});

it('input from a pipe can be read again, even if it is too large for memory', async () => {
  const terminal = Object.create(processTerminal, {
    stdin: { value: Readable.from(['abc', 'def', 'g']) },
  });
  const copies: string[] = [];
  const work: Parameters<typeof withRepeatableInput>[2] = async (open) => {
    for (const content of [open(), open()])
      copies.push((await Readable.from(content).toArray()).join(''));
  };
  await withRepeatableInput('-', terminal, work, 4);
  expect(copies).toEqual(['abcdefg', 'abcdefg']);
});
