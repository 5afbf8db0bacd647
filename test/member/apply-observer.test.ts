import { expect, it } from 'vitest';
import { type LogFields, silentLogger } from '../../src/base/logger.js';
import type { AppliedKind, RequestOf, ResultOf } from '../../src/member/apply/requests.js';
import { ApplyObserver } from '../../src/member/apply-observer.js';
import type { MemberSettings } from '../../src/member/member-parts.js';
import {
  DeleteRangeRequest,
  PutRequest,
  TxnRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { ManualClock } from '../support/manual-clock.js';

const key = Buffer.from('k');
const entry = Buffer.alloc(0);

/** Returns the log lines of a write that waits for the log and is then applied. */
function traces<Kind extends AppliedKind>(
  kind: Kind,
  request: RequestOf<Kind>,
  result: ResultOf<Kind>,
  [waitingMillis, applyingMillis]: readonly [number, number],
): LogFields[] {
  const clock = new ManualClock();
  const lines: LogFields[] = [];
  const observer = new ApplyObserver({
    clock,
    logger: { ...silentLogger, info: (_, fields = {}) => void lines.push(fields) },
    metrics: undefined,
    settings: { warningApplyMillis: 60_000 } as MemberSettings,
  });
  const startedMillis = clock.monotonicMillis();
  const waiting = { request, entry, startedMillis, resolve: () => {}, reject: () => {} };
  clock.advance(waitingMillis);
  const started = clock.monotonicMillis();
  clock.advance(applyingMillis);
  observer.applied(kind, started, entry, result, waiting);
  return lines;
}

it('logs the slow steps of a write that takes over 100 ms', () => {
  const request = PutRequest.create({ key, value: Buffer.from('secret') });
  const result = { revision: 9, previous: undefined };
  expect(traces('put', request, result, [90, 10])).toEqual([]);
  expect(traces('put', request, result, [120, 10])).toMatchObject([
    {
      operation: 'put',
      detail: '{key:k; req_size:11; response_revision:9; }',
      duration: '130ms',
      steps: ["'process raft request'  (duration: 120ms)"],
      step_count: 1,
    },
  ]);
  expect(traces('put', request, result, [5, 200])).toMatchObject([
    { steps: ["'store kv pair into bolt db'  (duration: 200ms)"] },
  ]);
});

it('describes deletions and transactions', () => {
  const slow = [200, 0] as const;
  const deletion = DeleteRangeRequest.create({ key, rangeEnd: Buffer.from('z') });
  const deleted = { revision: 9, deleted: 1, previous: [] };
  expect(traces('deleteRange', deletion, deleted, slow)).toMatchObject([
    { operation: 'delete_range', detail: '{key:k; range_end:z; }' },
  ]);
  const written = { revision: 9, succeeded: true, results: [] };
  expect(traces('txn', TxnRequest.create({}), written, slow)).toMatchObject([
    {
      operation: 'transaction',
      detail: '{read_only:false; number_of_response:0; response_revision:9; }',
    },
  ]);
});
