import { expect, it } from 'vitest';
import { clientHost } from '../../../src/protocol/net/address-set.js';
import { parseLimits } from '../../../src/server/limits/parse-limits.js';

const parse = (text: string) => parseLimits(Buffer.from(text));
const withField = (line: string) => `rules:\n  - name: a\n    watchers: 1\n    ${line}\n`;

it('reads all fields of a rule', () => {
  const [rule] = parse(`rules:
  - name: all
    user: [007, no]
    certificate: node-1
    address: [10.0.0.0/8, "fd00::1", unix]
    method: [put, KV/Txn]
    prefix: /é/
    per: user
    requests-per-second: 0.5
    bytes-per-second: 1.5 MiB
    concurrent-requests: 3
    watchers: 10_000
    range-keys: 5
    max-wait: 2s
    mode: count`);
  expect(rule).toMatchObject({
    users: new Set(['007', 'no']),
    certificates: new Set(['node-1']),
    methods: new Set(['/etcdserverpb.KV/Put', '/etcdserverpb.KV/Txn']),
    prefixes: [{ start: '/\xc3\xa9/', end: '/\xc3\xa90' }],
    per: 'user',
    requestsPerSecond: 0.5,
    bytesPerSecond: 1_572_864,
    concurrentRequests: 3,
    connections: Number.POSITIVE_INFINITY,
    watchers: 10_000,
    rangeKeys: 5,
    maxWaitMillis: 2000,
    onlyCounts: true,
  });
  const has = (address: string) => rule?.addresses?.has(clientHost(address));
  expect(['10.9.8.7:1', '[fd00::1%eth0]:2', '@'].map(has)).toEqual([true, true, true]);
  expect(['11.0.0.1:1', '[fd00::2]:2', ''].map(has)).toEqual([false, false, false]);
});

it('reads JSON, and files from Windows', () => {
  const expected = parse(withField('bytes-per-second: 5kB'));
  const json = '{\n\t"rules": [{"name": "a", "watchers": 1, "bytes-per-second": "5kB"}]\n}';
  expect(parse(json)).toEqual(expected);
  const windows = `\ufeff${withField('bytes-per-second: 5kB').replaceAll('\n', '\r\n')}`;
  expect(parseLimits(Buffer.from(windows, 'utf16le'))).toEqual(expected);
});

it.each([
  ['', 'line 1: expected "rules:" with a list'],
  ['rules:\n', 'write "rules: []"'],
  ['rules: []\n---\nrules: []', 'line 2: expected one YAML document'],
  ['rules: [{name: a}]', 'sets none of requests-per-second'],
  ['rules: [{watchers: 1}]', 'the rule has no name'],
  ['rules: [{name: a, watchers: 1},\n {name: a, watchers: 2}]', 'line 2: a second rule is named a'],
  ['rules: [{name: a, connections: 1, prefix: /}]', 'a connection has no method or prefix'],
  [withField('watchers: 2'), 'line 4: Map keys must be unique'],
  [withField('prefx: /a'), 'line 4: unknown field "prefx"'],
  [withField('user:'), 'line 4: user has no value'],
  [withField('user: null'), 'line 4: user has no value'],
  [withField('prefix: []'), 'line 4: prefix has no value'],
  [withField('prefix: /a/*'), 'a prefix has no wildcard'],
  [withField('address: 10.0.0.1:2379'), 'expected an IP address without a port'],
  [withField('address: 10.0.0.0/33'), 'expected an IP address'],
  [withField('method: Get'), 'line 4: method "Get": expected a method'],
  [withField('method: LeaseKeepAlive'), 'never limited'],
  [withField('requests-per-second: 0'), 'must be above 0'],
  [withField('requests-per-second: 1.000'), 'without a separator'],
  [withField('requests-per-second: 1,5'), 'expected a number'],
  [withField('range-keys: 1.5'), 'expected a whole number'],
  [withField('range-keys: [1, 2]'), 'takes one value'],
  [withField('bytes-per-second: 10Mb'), 'expected a size'],
  [withField('max-wait: 500'), 'expected a duration'],
  [withField('max-wait: 1m'), 'from 0s to 10s'],
  [withField('mode: dry'), 'expected one of enforce, count'],
])('refuses %j', (text, reason) => {
  expect(() => parse(text)).toThrow(reason);
});
