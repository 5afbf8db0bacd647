import { expect, it } from 'vitest';
import { compare, operation } from '../../../src/client/transactions.js';
import { LastWrites } from '../../../src/member/replay/comparison/last-writes.js';
import type { Outcome } from '../../../src/member/replay/outcomes/outcome.js';
import { RequestOp } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';

type Step = readonly [logged: object, outcome?: Outcome['kind'], succeeded?: boolean | undefined];

const KINDS = {
  requestPut: 'put',
  requestDeleteRange: 'deleteRange',
  requestTxn: 'txn',
  requestRange: 'idle',
};
function logged(given: RequestOp) {
  const { request } = RequestOp.decode(RequestOp.encode(given).finish());
  return { kind: request && KINDS[request.$case], request: request?.value };
}
const put = (key: string, more = {}) => operation.put({ key, value: 'v', ...more });
const remove = (key: string, rangeEnd = '') => logged(operation.deleteRange({ key, rangeEnd }));
const lease = (kind: string, ID: bigint) => ({ kind, request: { ID, TTL: 60 } });
const stored = (value: string, lease = 0n, key = 'a') =>
  KeyValue.create({ key: Buffer.from(key), value: Buffer.from(value), lease });
const PUT = logged(put('a'));

function after(...steps: Step[]) {
  const writes = new LastWrites();
  for (const [at, [request, kind = 'applied', succeeded]] of steps.entries()) {
    writes.take(
      at + 1,
      request as never,
      { kind, succeeded, changesKeys: undefined },
      { low: 1, high: 1 },
    );
  }
  return writes;
}

/** Each write is its entry, `-` if it was not made or `?` if it may be, and the revision it needed. */
const shown = (writes: LastWrites, key = 'a') =>
  writes
    .of(key)
    .map(
      ({ index, isMade, demanded = '' }) =>
        `${index}${isMade ? '' : isMade === false ? '-' : '?'}${demanded}`,
    )
    .join(' ');

it.each<[string, Step[]]>([
  ['2', [[PUT], [PUT]]],
  ['1 2- 3?', [[PUT], [PUT, 'refused'], [PUT, 'unknown']]],
  ['2', [[PUT], [remove('a'), 'no-effect'], [remove('b', 'c')]]],
  ['1 2-', [[PUT], [remove('a'), 'refused'], [remove('a', 'c'), 'refused']]],
  ['2', [[PUT], [remove('a', 'c')], [remove('0', 'a')]]],
  ['1 2?', [[PUT], [remove('a', 'c'), 'unknown']]],
  ['1 2?', [[remove('a', 'c')], [PUT, 'unknown']]],
  ['1', [[PUT], [remove('0', 'a')]]],
])('a key has the writes %s (%#)', (expected, steps) => {
  expect(shown(after(...steps))).toBe(expected);
});

it('a deleted range stands for its keys', () => {
  expect(after([PUT], [logged(put('b'))], [remove('a', '\0')]).keys.size).toBe(0);
});

it('only the latest writes and ranges are kept', () => {
  const first = (step: Step, count: number) => after(...Array(count).fill(step)).of('a')[0]?.index;
  expect([16, 17].map((count) => first([PUT, 'unknown'], count))).toEqual([1, 2]);
  expect([100, 101].map((count) => first([remove('a', 'c')], count))).toEqual([1, 2]);
});

it.each<[Outcome['kind'], boolean | undefined, number, string]>([
  ['applied', true, 1, '1 1 1? 1-'],
  ['unknown', true, 1, '1 1 1? 1-'],
  ['applied', false, 1, '1-7 1- 1- 1'],
  ['applied', false, 2, '1- 1- 1- 1'],
  ['applied', undefined, 1, '1? 1? 1? 1?'],
  ['refused', undefined, 1, '1- 1- 1- 1-'],
])(
  'a transaction that is %s, has succeeded: %s, with %i conditions',
  (kind, succeeded, count, expected) => {
    const txn = operation.txn({
      compare: Array(count).fill(compare('a', 'modRevision', '=', 7)),
      success: [put('a'), put('b'), operation.txn({ success: [put('c')] }), { request: undefined }],
      failure: [put('d'), operation.range({ key: 'a' })],
    });
    const writes = after([logged(txn), kind, succeeded]);
    expect([...'abcd'].map((key) => shown(writes, key)).join(' ')).toBe(expected);
  },
);

it.each([
  [{}, [true, false, false, false]],
  [{ lease: 5n }, [false, false, true, false]],
  [{ ignoreValue: true }, [true, true, true, false]],
  [{ ignoreLease: true }, [true, true, true, false]],
])('a put with %o explains its value and lease', (more, expected) => {
  const writes = after([logged(put('a', more))]);
  const rows = [stored('v'), stored('other'), stored('v', 5n), stored('v', 0n, 'b')];
  expect(rows.map((row) => writes.isLogged(row))).toEqual(expected);
  expect(rows.map((row) => writes.of('a').some((write) => writes.explains(write, row)))).toEqual(
    expected,
  );
});

it('a key may be absent after a deletion, or if its lease may have been revoked since', () => {
  const [leased, revoke] = [logged(put('a', { lease: 5n })), lease('leaseRevoke', 5n)];
  const mayBeAbsent = (steps: Step[]) => {
    const writes = after(...steps);
    return writes.of('a').some((write) => writes.explains(write, undefined));
  };
  const yes: Step[][] = [
    [[remove('a')]],
    [[leased], [revoke, 'unknown']],
    [[logged(put('a', { ignoreLease: true }))], [revoke]],
  ];
  const no: Step[][] = [
    [[PUT], [revoke]],
    [[revoke], [leased]],
    [[leased], [revoke, 'refused']],
    [[leased], [lease('leaseGrant', 5n)], [lease('leaseRevoke', 6n)]],
  ];
  expect(yes.map(mayBeAbsent)).not.toContain(false);
  expect(no.map(mayBeAbsent)).not.toContain(true);
});

it('a lease has its last request that may have been made', () => {
  const { leases } = after(
    [lease('leaseGrant', 5n)],
    [lease('leaseRevoke', 6n), 'unknown'],
    [lease('leaseRevoke', 5n), 'refused'],
    [PUT],
  );
  expect([...leases]).toMatchObject([
    [5n, { index: 1, seconds: 60, isMade: true }],
    [6n, { index: 2, seconds: undefined, isMade: undefined }],
  ]);
});
