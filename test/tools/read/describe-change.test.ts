import { expect, it } from 'vitest';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { describeChange } from '../../../src/tools/read/describe-change.js';

function described(before: unknown, after: unknown, key = '/app/a') {
  const [previous, keyValue] = [before, after].map((value, index) => {
    const text = typeof value === 'string' ? value : JSON.stringify(value);
    return KeyValue.create({ key: Buffer.from(key), value: Buffer.from(text), version: index + 1 });
  }) as [KeyValue, KeyValue];
  const summary = describeChange({ isDelete: false, keyValue, previous }, {});
  const fields = summary.fields.map(({ path, before, after }) => `${path}: ${before} -> ${after}`);
  return { ...summary, fields };
}

it.each([
  ['{"a":{"b":1},"c":[1,2]}', '{"a":{"b":2},"c":[1]}', ['a.b: 1 -> 2', 'c[1]: 2 -> undefined']],
  [
    'id: 9007199254740993\n',
    'id: 9007199254740992\n',
    ['id: 9007199254740993 -> 9007199254740992'],
  ],
  ['l:\n- name: x\n  v: 1\n', 'l:\n- name: w\n- name: x\n  v: 1\n', ['l[w].name: undefined -> w']],
  ['["a","b","c"]', '["b","c","d"]', ['[0]: a -> undefined', '[2]: undefined -> d']],
  ['[{"a":1},{"b":1}]', '[7,{"a":1},{"b":2}]', ['[1->2].b: 1 -> 2', '[0]: undefined -> 7']],
  ['[0,1,2,3,null]', '[0,null,1,2,null]', ['[1]: 1 -> null', '[2]: 2 -> 1', '[3]: 3 -> 2']],
  ['["a","b","c"]', '["b","c","a"]', ['[0]: a -> b', '[1]: b -> c', '[2]: c -> a']],
  ['[{"a":1},{"b":1}]', '[{"b":1}]', ['[0]: {"a":1} -> undefined']],
  ['[{"name":"5","v":1}]', '[{"name":"5","v":2}]', ['[name=5].v: 1 -> 2']],
  ['[0,0,1]', '[0,1,1]', ['[1]: 0 -> 1']],
  ['{}', '{"a.b":{}}', ['["a.b"]: undefined -> {}']],
  ['{"a":1}', '{"a": 1}', [': {"a":1} -> {"a": 1}']],
  ['a: &x [*x]', 'a: 1', [': a: &x [*x] -> a: 1']],
  ['on', '\0', [': on -> <1 bytes>']],
])('names the fields that differ between %j and %j', (before, after, fields) => {
  expect(described(before, after)).toMatchObject({ fields, routine: undefined });
});

const entry = (manager: string, second: number, fieldsV1 = {}) => ({
  manager,
  time: `2026-01-31T12:00:0${second}Z`,
  fieldsV1,
});
const object = (kind: string, managedFields: object[], rest: object) => ({
  apiVersion: 'v1',
  kind,
  metadata: { name: 'a', managedFields },
  ...rest,
});

it('names the field manager that has written, and none for a restored value', () => {
  const old = object('ConfigMap', [entry('helm', 1, { a: {}, b: {} })], { data: { a: '1' } });
  const edited = object('ConfigMap', [entry('helm', 1, { b: {} }), entry('kubectl-edit', 1)], {
    data: { a: '2' },
  });
  expect(described(old, edited)).toMatchObject({
    manager: 'kubectl-edit',
    fields: ['data.a: 1 -> 2'],
  });
  const later = object('ConfigMap', [entry('kubectl-edit', 5)], { data: { a: '2' } });
  expect(described(later, old).manager).toBeUndefined();
});

it('shows which entry of a Secret has changed, but no content', () => {
  const secret = (text: string) =>
    object('Secret', [], { data: { key: btoa(text), other: 'eA==' } });
  expect(described(secret('hunter2'), secret('hunter3'), '/registry/secrets/a/b')).toMatchObject({
    fields: ['data.key: <hidden, 7 bytes> -> <hidden, 7 bytes, changed>'],
    routine: undefined,
  });
});

it('marks heartbeats and statuses as routine, and not the events of other programs', () => {
  const pod = (phase: string) => object('Pod', [], { status: { phase } });
  expect(described(pod('Pending'), pod('Running')).routine).toBe('status updates');
  expect(described('alive', 'alive').routine).toBe('puts of the same value');
  for (const key of [
    '/app/events/a/b',
    '/registry/configmaps/ranges/a',
    '/registry/a.io/leases/a/b',
  ])
    expect(described('1', '2', key).routine).toBeUndefined();
  expect(described('1', '2', '/registry/masterleases/10.0.0.1').routine).toBe('leases');
});
