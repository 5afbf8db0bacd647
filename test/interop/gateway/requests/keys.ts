import { ask, base64, type GatewayRequest } from '../request.js';

const FOO = base64('foo');
const BAR = base64('bar');
/** When used as `range_end`, selects all keys from `key` onwards. */
const REST = base64('\0');
/** More operations than `--max-txn-ops` allows by default. */
const MANY = Array.from({ length: 129 }, () => ({ request_range: { key: FOO } }));

/** Requests on an empty store. */
export const KEY_REQUESTS: readonly GatewayRequest[] = [
  ask('put', 'kv/put', { key: FOO, value: BAR }),
  ask('put with the previous value', 'kv/put', { key: FOO, value: base64('2'), prev_kv: true }),
  ask('put with names in camel case', 'kv/put', { key: FOO, value: base64('3'), prevKv: true }),
  ask('put with base64 of the URL alphabet', 'kv/put', { key: 'Pz8_', value: '_-8' }),
  ask('put with base64 without padding', 'kv/put', { key: 'Zm9vMg', value: '/+8' }),
  ask('put without a value', 'kv/put', { key: base64('empty') }),
  ask('put without a key', 'kv/put', { value: BAR }),
  ask('put with a null key', 'kv/put', { key: null }),
  ask('put that keeps the value', 'kv/put', { key: FOO, ignore_value: true, prev_kv: true }),
  ask('put with ignore_value and a value', 'kv/put', { key: FOO, value: BAR, ignore_value: true }),
  ask('put with ignore_value for a missing key', 'kv/put', {
    key: base64('none'),
    ignoreValue: true,
  }),
  ask('put with ignore_lease and a lease', 'kv/put', { key: FOO, lease: '1', ignore_lease: true }),
  ask('put with an unknown lease', 'kv/put', { key: FOO, lease: '99' }),
  ask('range of a key', 'kv/range', { key: FOO }),
  ask('range of a missing key', 'kv/range', { key: base64('none') }),
  ask('range without a key', 'kv/range', {}),
  ask('range of all keys', 'kv/range', { key: REST, range_end: REST }),
  ask('range with a limit', 'kv/range', { key: REST, range_end: REST, limit: 1 }),
  ask('range with a limit as text', 'kv/range', { key: REST, rangeEnd: REST, limit: '2' }),
  ask('range in descending order', 'kv/range', {
    key: REST,
    range_end: REST,
    sort_order: 'DESCEND',
    sort_target: 'MOD',
  }),
  ask('range with enums as numbers', 'kv/range', {
    key: REST,
    range_end: REST,
    sort_order: 1,
    sort_target: 4,
  }),
  ask('range with an unknown enum name', 'kv/range', { key: FOO, sort_order: 'descend' }),
  ask('range with an unknown enum number', 'kv/range', { key: FOO, sort_order: 9 }),
  ask('range of names only', 'kv/range', { key: REST, range_end: REST, keys_only: true }),
  ask('range that counts', 'kv/range', { key: REST, range_end: REST, countOnly: true }),
  ask('range without a quorum', 'kv/range', { key: FOO, serializable: true }),
  ask('range at a revision', 'kv/range', { key: FOO, revision: '2' }),
  ask('range at a future revision', 'kv/range', { key: FOO, revision: '999' }),
  ask('range at a negative revision', 'kv/range', { key: FOO, revision: -1 }),
  ask('range by modification', 'kv/range', {
    key: REST,
    range_end: REST,
    min_mod_revision: '4',
    max_mod_revision: 5.0,
  }),
  ask('range by creation', 'kv/range', {
    key: REST,
    range_end: REST,
    minCreateRevision: '3e0',
    maxCreateRevision: '60e-1',
  }),
  ask('transaction whose comparison holds', 'kv/txn', {
    compare: [{ result: 'EQUAL', target: 'VERSION', key: base64('new'), version: '0' }],
    success: [
      { request_put: { key: base64('new'), value: BAR } },
      { request_range: { key: base64('new') } },
    ],
    failure: [{ request_range: { key: FOO } }],
  }),
  ask('transaction whose comparison fails', 'kv/txn', {
    compare: [{ target: 'VALUE', key: FOO, value: base64('other') }],
    success: [{ requestPut: { key: FOO, value: BAR } }],
    failure: [{ requestRange: { key: FOO } }, { requestDeleteRange: { key: base64('new') } }],
  }),
  ask('transaction in a transaction', 'kv/txn', {
    success: [{ request_txn: { success: [{ request_put: { key: FOO, value: BAR } }] } }],
  }),
  ask('transaction that compares a range', 'kv/txn', {
    compare: [
      { result: 'GREATER', target: 'CREATE', key: REST, range_end: REST, create_revision: 0 },
    ],
  }),
  ask('transaction without content', 'kv/txn', {}),
  ask('transaction with a duplicate key', 'kv/txn', {
    success: [{ request_put: { key: FOO } }, { request_put: { key: FOO } }],
  }),
  ask('transaction with an empty operation', 'kv/txn', { success: [{}] }),
  ask('transaction with two operations in one', 'kv/txn', {
    success: [{ request_put: { key: FOO }, request_range: { key: FOO } }],
  }),
  ask('transaction with too many operations', 'kv/txn', { success: MANY }),
  ask('delete with the previous value', 'kv/deleterange', { key: FOO, prev_kv: true }),
  ask('delete of a missing key', 'kv/deleterange', { key: FOO }),
  ask('delete without a key', 'kv/deleterange', {}),
  ask('compaction', 'kv/compaction', { revision: '4', physical: true }),
  ask('compaction once more', 'kv/compaction', { revision: '4' }),
  ask('compaction of the future', 'kv/compaction', { revision: '999' }),
  ask('range at a compacted revision', 'kv/range', { key: FOO, revision: '2' }),
  ask('range stream', 'kv/rangestream', { key: FOO }),
];

const watchFrom = (revision: number, more: object = {}): object => ({
  create_request: { key: REST, range_end: REST, start_revision: String(revision), ...more },
});

/** Requests on the store that {@link KEY_REQUESTS} leave behind. */
export const WATCH_REQUESTS: readonly GatewayRequest[] = [
  ask('watch', 'watch', watchFrom(5), { lines: 2 }),
  ask('watch with the previous values', 'watch', watchFrom(5, { prev_kv: true }), { lines: 2 }),
  ask('watch without puts', 'watch', watchFrom(5, { filters: ['NOPUT'] }), { lines: 2 }),
  ask('watch without deletes', 'watch', watchFrom(5, { filters: [1] }), { lines: 2 }),
  ask('watch with an id', 'watch', watchFrom(5, { watch_id: '7' }), { lines: 2 }),
  ask('watch of a compacted revision', 'watch', watchFrom(1), { lines: 2 }),
  ask(
    'watch with names in camel case',
    'watch',
    {
      createRequest: { key: FOO, startRevision: 5 },
    },
    { lines: 2 },
  ),
  ask(
    'two watches of one stream',
    'watch',
    `${JSON.stringify({ create_request: { key: FOO } })}{"create_request":{"key":"${BAR}"}}`,
    { lines: 2 },
  ),
  ask(
    'watch that is cancelled',
    'watch',
    `{"create_request":{"key":"${FOO}"}}\n{"cancel_request":{}}`,
    { lines: 2 },
  ),
  ask(
    'watch with a time limit',
    'watch',
    { create_request: { key: FOO } },
    {
      headers: { 'Grpc-Timeout': '300m' },
    },
  ),
];
