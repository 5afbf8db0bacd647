import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { Deferred } from '../../../src/base/deferred.js';
import type { ClientAccount } from '../../../src/protocol/grpc/clients/client-account.js';
import { passResult } from '../../../src/protocol/grpc/transport.js';
import {
  MODEST_MILLIS,
  MODEST_WRITER_FACTOR,
  SOLE_WRITER_FACTOR,
  WINDOW_BYTES,
  WINDOW_WRITES,
  WriteTurns,
} from '../../../src/server/services/write-turns.js';
import { callContext } from '../../sim/connection.js';
import { accountsOf } from '../../support/accounts.js';
import { ManualClock } from '../../support/manual-clock.js';

const MIB = 2 ** 20;

/** A log that applies its entries when the test says so. */
class HandLog {
  readonly clock = new ManualClock();
  readonly requestTimeoutMillis = 7000;
  readonly turns: WriteTurns = new WriteTurns(this);
  /** The names of all proposed writes, in order. */
  readonly names: string[] = [];
  readonly #pending: (() => void)[] = [];

  get pendingRequests(): number {
    return this.#pending.length;
  }

  write(account: ClientAccount, name: string, bytes: number): Promise<void> {
    const context = { ...callContext('/etcdserverpb.KV/Put'), account };
    const propose = (): Promise<void> => {
      this.names.push(name);
      return new Promise((resolve) => this.#pending.push(resolve));
    };
    account.beginRequest(bytes);
    const result = this.turns.admits(context, bytes)
      ? propose()
      : this.turns.run(context, bytes, propose);
    return Promise.resolve(result).finally(() => account.endRequest(bytes));
  }

  async apply(count: number): Promise<void> {
    for (const resolve of this.#pending.splice(0, count)) resolve();
    await nextTurn();
  }
}

describe('writes', () => {
  it('of a modest client do not queue behind a flood, and all writes keep their order', async () => {
    const log = new HandLog();
    const [flood, modest] = accountsOf();
    const names = Array.from({ length: 10_000 }, (_, i) => String(i));
    const writes = names.map((name) => log.write(flood, name, 100));
    expect(log.pendingRequests).toBe(SOLE_WRITER_FACTOR * WINDOW_WRITES);
    writes.push(log.write(modest, 'modest', 100));
    expect(log.names.at(-1)).toBe('modest');
    await log.apply(log.pendingRequests);
    expect(log.pendingRequests, 'while it writes').toBe(MODEST_WRITER_FACTOR * WINDOW_WRITES);
    await log.clock.advance(MODEST_MILLIS);
    await log.apply(log.pendingRequests);
    expect(log.pendingRequests, 'soon after it wrote').toBe(WINDOW_WRITES);
    while (log.pendingRequests > 0) await log.apply(500);
    await Promise.all(writes);
    expect(log.names.filter((name) => name !== 'modest')).toEqual(names);
  });

  it('that have taken turns are answered as soon as they are applied, like the others', () => {
    const [account] = accountsOf();
    const context = { ...callContext('/etcdserverpb.KV/Put'), account };
    const proposal = new Deferred<Buffer>();
    const answers: unknown[] = [];
    const note = (answer: unknown) => void answers.push(answer);
    passResult(
      new HandLog().turns.run(context, 100, () => proposal),
      { resolve: note, reject: note },
    );
    proposal.resolve(Buffer.from('applied'));
    expect(answers).toEqual([Buffer.from('applied')]);
  });

  it('of a flood get the narrow window from the start if another client writes, too', async () => {
    const log = new HandLog();
    const [flood, modest] = accountsOf();
    await Promise.all([log.write(modest, 'modest', 100), log.apply(1)]);
    for (let i = 0; i < 10_000; i++) void log.write(flood, 'flood', 100);
    // One write beyond the window tells when the others have ended.
    expect(log.pendingRequests).toBe(WINDOW_WRITES + 1);
  });

  it('of a flood do not count as modest between two of its batches', async () => {
    const log = new HandLog();
    const [first, second] = accountsOf();
    for (let i = 0; i < 4200; i++) void log.write(first, 'first', 100);
    for (let i = 0; i < 9000; i++) void log.write(second, 'second', 100);
    // The first writes of the second client looked modest.
    await log.clock.advance(MODEST_MILLIS);
    while (first.openRequests > 0) await log.apply(500);
    void log.write(first, 'first', 100);
    await log.apply(log.pendingRequests);
    expect(log.pendingRequests).toBe(WINDOW_WRITES);
  });

  it('that are large leave the disk free for half of the time while a modest client writes', async () => {
    const log = new HandLog();
    const [large, modest] = accountsOf();
    for (let i = 0; i < 20; i++) void log.write(large, 'large', MIB);
    void log.write(modest, 'modest', 100);
    await log.clock.advance(20);
    await log.apply(log.pendingRequests);
    await log.clock.advance(19);
    expect(log.pendingRequests).toBe(0);
    await log.clock.advance(1);
    expect(log.pendingRequests).toBe(1);
  });

  it('of two busy clients get equal bytes of the log', async () => {
    const log = new HandLog();
    const [large, small] = accountsOf();
    for (let i = 0; i < 100; i++) void log.write(large, 'large', MIB);
    for (let i = 0; i < 1000; i++) void log.write(small, 'small', MIB / 8);
    expect(log.names).toHaveLength((SOLE_WRITER_FACTOR * WINDOW_BYTES) / MIB);
    log.names.length = 0;
    while (log.names.length < 180) await log.apply(1);
    const larger = log.names.slice(0, 180).filter((name) => name === 'large').length;
    expect(larger).toBeGreaterThanOrEqual(19);
    expect(larger).toBeLessThanOrEqual(21);
  });

  it('that had to wait are proposed within the trace of their own call', async () => {
    const log = new HandLog();
    const traces = new AsyncLocalStorage<string>();
    const context = callContext('/etcdserverpb.KV/Put');
    const write = (name: string) =>
      traces.run(name, () =>
        log.turns.run(context, SOLE_WRITER_FACTOR * WINDOW_BYTES, async () => traces.getStore()),
      );
    expect(await Promise.all([write('a'), write('b')])).toEqual(['a', 'b']);
    traces.disable();
  });

  it('that waited too long, or whose client has left, are not proposed', async () => {
    const log = new HandLog();
    const [slow, gone] = accountsOf();
    void log.write(slow, 'first', SOLE_WRITER_FACTOR * WINDOW_BYTES);
    const outcomes = Promise.allSettled([
      log.write(slow, 'late', MIB),
      log.write(gone, 'gone', MIB),
    ]);
    gone.isGone = true;
    log.clock.advance(log.requestTimeoutMillis + 1);
    await log.apply(1);
    expect(await outcomes).toMatchObject([
      { reason: { message: 'etcdserver: too many requests' } },
      { reason: { message: 'context canceled' } },
    ]);
    expect([log.names, slow.refusals]).toEqual([['first'], 1]);
  });
});
