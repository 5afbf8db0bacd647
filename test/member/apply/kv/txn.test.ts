import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { finish } from '../../../../src/base/steps.js';
import { encodeTxnResult } from '../../../../src/member/apply/kv/encode-txn.js';
import { isReadOnlyTxn, isSerializableTxn } from '../../../../src/member/apply/kv/is-read-only.js';
import {
  applyTxn,
  type BranchResult,
  executeReadOnlyTxn,
  HalfAppliedTxnError,
} from '../../../../src/member/apply/kv/txn.js';
import { checkTxnRequest } from '../../../../src/member/apply/kv/validate.js';
import { etcdError } from '../../../../src/protocol/proto/errors.js';
import {
  Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type RequestOp,
  TxnResponse,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { openTestStore, type TestStore } from '../../../storage/mvcc/support.js';
import { ALWAYS, Client, compare, keys, keyValues, NEVER, op, txn } from './support.js';

let test: TestStore;
let client: Client;

beforeEach(async () => {
  test = await openTestStore();
  client = new Client(test.store);
});

afterEach(() => test.close());

const holds = (...compares: Compare[]): boolean => client.txn([], [], compares).succeeded;

describe('revisions', () => {
  it('a transaction creates a revision only if it changes something', () => {
    client.put('abc');
    expect(client.txn([op.range('abc')]).revision).toBe(2);
    expect(client.txn([op.del('def')]).revision).toBe(2);
    expect(client.txn([op.put('abc')]).revision).toBe(3);
  });

  it('a range sees what an earlier operation has put', () => {
    const { revision, results } = client.txn([op.put('t1', '1'), op.range('t1')]);
    expect(revision).toBe(2);
    expect(results.map(({ value }) => 'revision' in value && value.revision)).toEqual([2, 2]);
    const [, second] = results;
    expect(second?.kind === 'range' && keyValues(second.value)).toMatchObject([
      { createRevision: 2, modRevision: 2, version: 1 },
    ]);
  });

  it('operations before the first change report the previous revision', () => {
    client.put('a');
    const { results } = client.txn([
      op.range('a'),
      op.del('absent'),
      op.txn([op.range('a'), op.del('a')]),
      op.range('a'),
      op.del('absent'),
    ]);
    const response = TxnResponse.decode(encodeTxnResult(undefined, { succeeded: true, results }));
    const header = (i: number): number | undefined => {
      const message = response.responses[i]?.response;
      return message?.value.header?.revision;
    };
    expect([0, 1, 2, 3, 4].map(header)).toEqual([2, 2, 0, 3, 3]);
  });
});

describe('compares', () => {
  it('must be true for every key of a range', () => {
    for (const key of ['/a/2', '/a/3', '/a/4', '/f/5']) {
      client.put(key, 'x');
    }
    expect(holds(compare('createRevision', '/a/', '<', 6, '\0'))).toBe(true);
    expect(holds(compare('createRevision', '/a/', '<', 5, '\0'))).toBe(false);
    expect(holds(compare('createRevision', '/a/', '<', 5, '/a0'))).toBe(true);
    expect(holds(compare('createRevision', '/a/', '<', 4, '/a0'))).toBe(false);
    expect(holds(compare('value', '/b/', '=', 'x', '/b0'))).toBe(false);
    expect(holds(compare('lease', '/a/', '>', 0n, '/a0'))).toBe(false);
    expect(holds(compare('lease', '/a/', '=', 0n, '/a0'))).toBe(true);
  });

  it('treat the fields of an absent key as 0, but are never true for its value', () => {
    expect(holds(compare('value', 'nokey', '=', ''))).toBe(false);
    expect(holds(compare('value', 'nokey', '!=', 'x'))).toBe(false);
    expect(holds(compare('version', 'nokey', '=', 0))).toBe(true);
    expect(holds(compare('createRevision', 'nokey', '>', 0))).toBe(false);
    expect(holds(compare('lease', 'nokey', '=', 0n))).toBe(true);
  });

  it('support each target with each relation', () => {
    client.put('k', 'b', { lease: 7n });
    client.put('k', 'b', { lease: 7n });
    const stored = { version: 2, createRevision: 2, modRevision: 3 } as const;
    for (const [target, value] of Object.entries(stored)) {
      const relations = (given: number): boolean[] =>
        (['=', '!=', '>', '<'] as const).map((relation) =>
          holds(compare(target as keyof typeof stored, 'k', relation, given)),
        );
      expect(relations(value)).toEqual([true, false, false, false]);
      expect(relations(value - 1)).toEqual([false, true, true, false]);
      expect(relations(value + 1)).toEqual([false, true, false, true]);
    }
    expect(holds(compare('value', 'k', '>', 'a'))).toBe(true);
    expect(holds(compare('value', 'k', '<', 'ba'))).toBe(true);
    expect(holds(compare('value', 'k', '>', '\xff'))).toBe(false);
    expect(holds(compare('lease', 'k', '>', -1n))).toBe(true);
    expect(holds(compare('lease', 'k', '<', 8n))).toBe(true);
  });

  it('treat a missing or wrongly typed value as 0 or empty, and accept unknown targets and relations', () => {
    client.put('k');
    const of = (fields: Partial<Compare>): boolean =>
      holds(Compare.create({ key: Buffer.from('k'), ...fields }));
    const { VERSION, VALUE } = CompareTarget;
    expect(of({ target: VERSION, result: CompareResult.GREATER })).toBe(true);
    expect(of({ target: VALUE, result: CompareResult.EQUAL })).toBe(true);
    const union = { $case: 'modRevision', value: 1 } as const;
    expect(of({ target: VERSION, result: CompareResult.EQUAL, targetUnion: union })).toBe(false);
    expect(of({ target: 9 as CompareTarget, result: CompareResult.EQUAL })).toBe(true);
    expect(of({ target: VERSION, result: 9 as CompareResult })).toBe(true);
  });

  it('must all be true, and a transaction without compares succeeds', () => {
    expect(holds()).toBe(true);
    expect(holds(compare('version', 'a', '=', 0), compare('version', 'a', '>', 0))).toBe(false);
  });

  it('of nested transactions see the state from before the outermost transaction', () => {
    const { results } = client.txn([
      op.put('a', '1'),
      op.txn([op.put('was-there')], [op.put('was-not')], [compare('version', 'a', '>', 0)]),
    ]);
    expect(results[1]?.value).toMatchObject({ succeeded: false });
    expect(keys(client.range('w', 'x'))).toEqual(['was-not']);
  });
});

describe('structure', () => {
  const repeat = (operation: (i: number) => RequestOp, count: number): RequestOp[] =>
    Array.from({ length: count }, (_, i) => operation(i));

  it('allows at most 128 comparisons, and 128 operations in a branch', () => {
    const tooMany = etcdError('TooManyOps');
    const puts = repeat((i) => op.put(`k${i}`), 129);
    const compares = Array.from({ length: 129 }, (_, i) => compare('version', `k${i}`, '=', 0));
    expect(() => client.txn([], [], compares)).toThrow(tooMany);
    expect(() => client.txn(puts)).toThrow(tooMany);
    expect(() => client.txn([], puts)).toThrow(tooMany);
    expect(() => client.txn(repeat(() => op.txn([]), 129))).toThrow(tooMany);
    expect(client.txn(puts.slice(1)).revision).toBe(2);
  });

  it('limits nested transactions to the operation count that their parents have not used', () => {
    const nested = (count: number): RequestOp => op.txn(repeat((i) => op.put(`n${i}`), count));
    const outer = repeat((i) => op.range(`k${i}`), 99);
    checkTxnRequest(txn([...outer, nested(28)]), 128);
    expect(() => checkTxnRequest(txn([...outer, nested(29)]), 128)).toThrow(
      etcdError('TooManyOps'),
    );
  });

  it('checks the comparisons, and the operations of both branches', () => {
    const check = (...args: Parameters<typeof txn>): void => checkTxnRequest(txn(...args));
    const empty = etcdError('EmptyKey');
    expect(() => check([], [], [compare('version', '', '=', 0)])).toThrow(empty);
    expect(() => check([op.range('')])).toThrow(empty);
    expect(() => check([], [op.put('')])).toThrow(empty);
    expect(() => check([op.del('')])).toThrow(empty);
    expect(() => check([op.txn([], [op.put('')])])).toThrow(empty);
    expect(() => check([{ request: undefined }])).toThrow(etcdError('KeyNotFound'));
    expect(() => check([op.put('a', 'x', { ignoreValue: true })])).toThrow(
      etcdError('ValueProvided'),
    );
  });

  const P = (key = 'abc'): RequestOp => op.put(key);
  const D = op.del;

  it.each<[string, RequestOp[]]>([
    ['two puts', [P(), P()]],
    ['put and deletion', [P(), D('abc')]],
    ['deletion and put', [D('abc'), P()]],
    ['put and range deletion', [P(), D('a', 'b')]],
    ['put and nested deletion', [P(), op.txn([D('a', 'b')])]],
    ['deletion and nested put', [D('a', 'b'), op.txn([P()])]],
    ['puts in sibling transactions', [op.txn([P()], [P()]), op.txn([P()], [P()])]],
    ['a deletion in a transaction before a put in a sibling', [op.txn([D('abc')]), op.txn([P()])]],
    [
      'puts in the failure branches of sibling transactions',
      [op.txn([], [P()]), op.txn([], [P()])],
    ],
    [
      'a put of a key that adjacent range deletions cover',
      [D('a', 'ab'), D('abb', 'abz'), D('ab', 'abb'), P('abb')],
    ],
  ])('refuses conflicting changes of a key: %s', (_name, operations) => {
    const duplicate = etcdError('DuplicateKey');
    expect(() => checkTxnRequest(txn(operations))).toThrow(duplicate);
    expect(() => checkTxnRequest(txn([], operations))).toThrow(duplicate);
  });

  it.each<[string, RequestOp[]]>([
    [
      'nested puts of the key at which a deleted range ends',
      [D('abb', 'abc'), op.txn([P()], [P()])],
    ],
    ['deletions in sibling transactions', [op.txn([D('abc')]), op.txn([D('abc')], [D('abc')])]],
    ['deletions that overlap', [D('abc'), D('a', 'b'), D('abc')]],
    ['a put of the key at which a deleted range ends', [P(), D('abb', 'abc')]],
    ['a put in a transaction before a deletion in a sibling', [op.txn([P()]), op.txn([D('abc')])]],
    ['a put with a deletion of all keys from a start key on', [D('a', '\0'), P()]],
    ['a put with a deletion whose range ends before its start', [D('b', 'a'), P()]],
  ])('accepts %s', (_name, operations) => {
    checkTxnRequest(txn(operations));
    checkTxnRequest(txn([], operations));
    client.txn(operations);
  });
});

describe('execution', () => {
  it('a put and a deletion in sibling transactions share a revision', () => {
    const events: boolean[] = [];
    test.store.setChangeListener((change) => {
      for (const { isDelete } of change.events) events.push(isDelete);
    });
    expect(client.txn([op.txn([op.put('a')]), op.txn([op.del('a')])]).revision).toBe(2);
    expect(events).toEqual([false, true]);
    expect(keys(client.range('a'))).toEqual([]);
  });

  it('an open-ended deletion does not affect later puts', async () => {
    client.put('a', 'old');
    client.put('b', 'old');
    client.txn([op.del('a', '\0'), op.put('a', 'new')]);
    await test.store.compact(4);
    expect(keyValues(client.range('\0', '\0')).map(({ value }) => `${value}`)).toEqual(['new']);
    expect(() => client.txn([op.del('a', '\0'), op.put('a', '', { ignoreValue: true })])).toThrow(
      etcdError('KeyNotFound'),
    );
    expect(keys(client.range('\0', '\0'))).toEqual(['a']);
  });

  it('checks the revisions of ranges before it writes anything', () => {
    for (let i = 0; i < 3; i++) {
      client.put('foo', String(i));
    }
    void test.store.compact(2);
    for (const isAwaited of [true, false]) {
      const at = (revision: number): void => {
        const operations = [op.put('foo', 'x'), op.range('foo', '', { revision })];
        finish(applyTxn(test.store, txn(operations), isAwaited));
      };
      expect(() => at(100)).toThrow(etcdError('FutureRev'));
      expect(() => at(1)).toThrow(etcdError('Compacted'));
      // Unlike in a separate range request, a negative revision doesn't mean the current revision.
      expect(() => at(-1)).toThrow(etcdError('Compacted'));
    }
    expect(keyValues(client.range('foo'))).toMatchObject([{ value: Buffer.from('2'), version: 3 }]);
  });

  it('reports which branch was taken at each level', () => {
    const path = [true, false, false, true, false, true, true, true, false, true];
    let request = txn([]);
    for (const taken of path.toReversed()) {
      const operation: RequestOp = { request: { $case: 'requestTxn', value: request } };
      request = txn([operation], [operation], taken ? ALWAYS : NEVER);
    }
    const seen: boolean[] = [];
    let result: BranchResult | undefined = finish(applyTxn(test.store, request, true));
    while (result !== undefined && seen.length < path.length) {
      seen.push(result.succeeded);
      const [inner]: BranchResult['results'] = result.results;
      result = inner?.kind === 'txn' ? inner.value : undefined;
    }
    expect(seen).toEqual(path);
  });

  it('checks only the branches that are taken', () => {
    const future = op.range('foo', '', { revision: 1000 });
    expect(client.txn([op.put('a')], [future]).revision).toBe(2);
    expect(() => client.txn([op.txn([future], [])])).toThrow(etcdError('FutureRev'));
    expect(client.txn([op.txn([future], [], NEVER)]).revision).toBe(2);
  });

  it('skips ranges whose results are not needed', () => {
    client.put('a', '1');
    const request = txn([op.put('b'), op.range('a')]);
    const { results } = finish(applyTxn(test.store, request, false));
    expect(results[1]).toEqual({
      kind: 'range',
      value: { revision: 3, keyValues: [], more: false, count: 0 },
    });
  });

  it('throws a fatal error if a row is missing from the backend', () => {
    client.put('a', '1');
    test.backend.get = () => undefined;
    expect(() => client.txn([op.put('b'), op.range('a')])).toThrow(HalfAppliedTxnError);
  });
});

describe('read-only transactions', () => {
  it('consist only of ranges and have no nested transactions', () => {
    expect(isReadOnlyTxn(txn([op.range('a')], [op.range('b')]))).toBe(true);
    expect(isReadOnlyTxn(txn([]))).toBe(true);
    expect(isReadOnlyTxn(txn([op.range('a')], [op.put('b')]))).toBe(false);
    expect(isReadOnlyTxn(txn([op.txn([op.range('a')])]))).toBe(false);
  });

  it('are serializable if all their ranges are serializable, or if they have no ranges', () => {
    const serializable = op.range('a', '', { serializable: true });
    expect(isSerializableTxn(txn([serializable], [serializable]))).toBe(true);
    expect(isSerializableTxn(txn([serializable], [op.range('b')]))).toBe(false);
    expect(isSerializableTxn(txn([]))).toBe(true);
  });

  it('read the current state', () => {
    client.put('a', '1');
    const request = txn([op.range('a')], [], [compare('version', 'a', '=', 1)]);
    const { succeeded, revision, results } = executeReadOnlyTxn(test.store, request);
    expect([succeeded, revision]).toEqual([true, 2]);
    expect(results[0]?.kind === 'range' && keys(results[0].value)).toEqual(['a']);
  });
});

describe('encoding', () => {
  it('has empty headers in nested transactions and the given header in the outer response', () => {
    client.put('a', '1');
    const result = client.txn([
      op.range('a'),
      op.put('b', '2', { prevKv: true }),
      op.txn([op.del('a', '', true)]),
    ]);
    const header = Buffer.from('08011002', 'hex');
    const encoded = encodeTxnResult(header, result);
    expect(TxnResponse.decode(encoded)).toMatchObject({
      header: { clusterId: 1n, memberId: 2n },
      succeeded: true,
      responses: [
        { response: { $case: 'responseRange', value: { header: { revision: 2 }, count: 1 } } },
        { response: { $case: 'responsePut', value: { header: { revision: 3 } } } },
        {
          response: {
            $case: 'responseTxn',
            value: {
              succeeded: true,
              responses: [
                {
                  response: {
                    $case: 'responseDeleteRange',
                    value: { header: { revision: 3 }, deleted: 1, prevKvs: [{ modRevision: 2 }] },
                  },
                },
              ],
            },
          },
        },
      ],
    });
    const nested = client.txn([op.txn([])]);
    // responses[0]{response_txn{header{}, succeeded}}
    expect(encodeTxnResult(undefined, nested).toString('hex')).toBe('10011a0622040a001001');
  });
});
