import { expect, it } from 'vitest';
import { type LogFields, silentLogger } from '../../../../src/base/logger.js';
import { silentCounter } from '../../../../src/base/metrics.js';
import { RangeRequest } from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { ReadObserver } from '../../../../src/server/services/reads/read-observer.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('counts every read, but times only one in sixteen single-key reads', () => {
  const clock = new ManualClock();
  const observed: number[] = [];
  const observer = new ReadObserver({
    clock,
    requestClock: clock,
    logger: silentLogger,
    warningMillis: 100,
    metrics: {
      observeRange: (seconds) => void observed.push(seconds),
      observeRead: () => {},
      slowApplies: silentCounter,
    },
  });
  const read = (isKey: boolean, millis: number): void => {
    const begun = observer.begin(isKey);
    clock.advance(millis);
    observer.found(begun, isKey);
  };
  read(true, 1000);
  read(false, 5000);
  for (let count = 0; count < 16; count++) read(true, 2000);
  expect(observed).toEqual([1, 5, ...new Array(15).fill(1), 2]);
});

it('logs the long steps of a slow range', () => {
  const clock = new ManualClock();
  const lines: [string, LogFields | undefined][] = [];
  const observer = new ReadObserver({
    clock,
    requestClock: clock,
    logger: { ...silentLogger, info: (message, fields) => void lines.push([message, fields]) },
    warningMillis: 60_000,
  });
  const request = RangeRequest.encode(RangeRequest.create({ key: Buffer.from('k') })).finish();
  const read = (confirmingMillis: number): void => {
    const arrived = observer.requestTime();
    clock.advance(confirmingMillis);
    const agreed = observer.requestTime();
    const begun = observer.begin(true);
    clock.advance(10);
    const ended = observer.found(begun, true);
    const times = { arrived, agreed, begun, ended };
    if (!observer.finished('Range', arrived, ended)) return;
    const response = { summary: '', count: 1, revision: 7 };
    observer.report({ kind: 'Range', request: Buffer.from(request), ...times, ...response });
  };
  read(90);
  expect(lines).toEqual([]);
  read(110);
  const fields = {
    operation: 'range',
    detail: '{range_begin:k; range_end:; response_count:1; response_revision:7; }',
    duration: '120ms',
    steps: ["'agreement among raft nodes before linearized reading'  (duration: 110ms)"],
    step_count: 1,
  };
  expect(lines).toEqual([['trace', expect.objectContaining(fields)]]);
});

it('reuses the last measured duration if the request clock did not advance during a single-key read', () => {
  const clock = new ManualClock();
  const requestClock = { monotonicMillis: () => 7 };
  const observed: number[] = [];
  const observer = new ReadObserver({
    clock,
    requestClock,
    logger: silentLogger,
    warningMillis: 100_000,
    metrics: {
      observeRange: () => {},
      observeRead: (_kind, seconds) => void observed.push(seconds),
      slowApplies: silentCounter,
    },
  });
  for (let count = 0; count < 3; count++) {
    const arrived = observer.requestTime();
    const begun = observer.begin(true);
    clock.advance(2000);
    observer.finished('Range', arrived, observer.found(begun, true));
  }
  expect(observed.slice(1)).toEqual([2, 2]);
});
