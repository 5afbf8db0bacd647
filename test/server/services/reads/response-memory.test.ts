import { describe, expect, it } from 'vitest';
import type { Timer } from '../../../../src/base/platform/time/clock.js';
import { GrpcCode } from '../../../../src/protocol/proto/errors.js';
import {
  BEGIN_AGAIN,
  ResponseMemory,
} from '../../../../src/server/services/reads/response-memory.js';

const NEVER = new AbortController().signal;

/** Timers that fire when the test says so. */
class HandClock {
  readonly #due = new Set<() => void>();

  setTimer(_delayMillis: number, callback: () => void): Timer {
    this.#due.add(callback);
    return { cancel: () => this.#due.delete(callback) };
  }

  get timers(): number {
    return this.#due.size;
  }

  fireAll(): void {
    for (const callback of [...this.#due]) callback();
  }
}

/** Whether a promise is settled after all pending jobs have run. */
async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  let settled = false;
  const note = (): void => {
    settled = true;
  };
  promise.then(note, note);
  await new Promise((resolve) => setImmediate(resolve));
  return settled;
}

describe('memory of large responses', () => {
  it('is available again when a response was sent', async () => {
    const memory = new ResponseMemory(new HandClock(), 100);
    const sent = memory.take(60);
    const share = await memory.begin(NEVER, false);
    expect(share.growTo(40)).toBeUndefined();
    const room = share.growTo(50) as Promise<void>;
    expect(await isSettled(room)).toBe(false);
    expect(memory.take(1)).toBeUndefined();
    sent?.release();
    await room;
    expect(memory.usedBytes).toBe(50);
    share.release();
    expect(memory.usedBytes).toBe(0);
  });

  it('goes to the oldest response during a shortage, and the other responses start over', async () => {
    const memory = new ResponseMemory(new HandClock(), 100);
    const oldest = await memory.begin(NEVER, false);
    const younger = await memory.begin(NEVER, false);
    expect(oldest.growTo(50)).toBeUndefined();
    expect(younger.growTo(50)).toBeUndefined();
    const room = oldest.growTo(60) as Promise<void>;
    expect(() => younger.growTo(51)).toThrow(expect.toSatisfy((error) => error === BEGIN_AGAIN));
    younger.release();
    await room;
    const again = memory.begin(NEVER, true);
    expect(await isSettled(again)).toBe(false);
    oldest.finish();
    await again;
    expect(memory.usedBytes).toBe(60);
  });

  it('is refused at once to a response that can never fit', async () => {
    const memory = new ResponseMemory(new HandClock(), 100);
    const share = await memory.begin(NEVER, false);
    expect(() => share.growTo(101)).toThrow(
      expect.objectContaining({
        code: GrpcCode.ResourceExhausted,
        message: 'etcdkit: the response does not fit into 100 bytes; read fewer keys at a time',
      }),
    );
  });

  it('allows a few responses to grow at a time, in the order of their requests', async () => {
    const clock = new HandClock();
    const memory = new ResponseMemory(clock, 100);
    const growing = await Promise.all([1, 2, 3, 4].map(() => memory.begin(NEVER, false)));
    const given = new AbortController();
    const aborted = memory.begin(given.signal, false);
    const fifth = memory.begin(NEVER, false);
    const sixth = memory.begin(NEVER, false);
    given.abort(new Error('nobody waits'));
    await expect(aborted).rejects.toThrow('nobody waits');
    growing[0]?.finish();
    await fifth;
    expect(await isSettled(sixth)).toBe(false);
    clock.fireAll();
    await expect(sixth).rejects.toMatchObject({ code: GrpcCode.ResourceExhausted });
    expect(clock.timers).toBe(0);
  });

  it('is refused to a request when too many requests are waiting', async () => {
    const memory = new ResponseMemory(new HandClock(), 100);
    for (let i = 0; i < 4; i++) await memory.begin(NEVER, false);
    for (let i = 0; i < 1000; i++) void memory.begin(new AbortController().signal, false);
    await expect(memory.begin(NEVER, false)).rejects.toMatchObject({
      code: GrpcCode.ResourceExhausted,
    });
  });
});
