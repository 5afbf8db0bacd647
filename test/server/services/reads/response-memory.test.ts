import { describe, expect, it } from 'vitest';
import type { Timer } from '../../../../src/base/platform/time/clock.js';
import { GrpcCode } from '../../../../src/protocol/proto/errors.js';
import {
  BEGIN_AGAIN,
  ResponseMemory,
} from '../../../../src/server/services/reads/response-memory.js';
import { accountsOf } from '../../../support/accounts.js';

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

function open() {
  const clock = new HandClock();
  const [client, other] = accountsOf(100);
  return { memory: new ResponseMemory(clock), clock, client, other };
}

describe('memory of large responses', () => {
  it('is available again when a response was sent', async () => {
    const { memory, client, other } = open();
    const sent = memory.take(other, 60);
    const share = await memory.begin(client, NEVER, false);
    expect(share.growTo(40)).toBeUndefined();
    const room = share.growTo(50) as Promise<void>;
    expect(await isSettled(room)).toBe(false);
    expect(memory.take(client, 1)).toBeUndefined();
    sent?.release();
    await room;
    expect(client.budget.usedBytes).toBe(50);
    share.release();
    expect(client.budget.usedBytes).toBe(0);
  });

  it('goes to the oldest response during a shortage, and the other responses start over', async () => {
    const { memory, client } = open();
    const oldest = await memory.begin(client, NEVER, false);
    const younger = await memory.begin(client, NEVER, false);
    expect(younger.growTo(50)).toBeUndefined();
    expect(oldest.growTo(50)).toBeUndefined();
    const room = oldest.growTo(60) as Promise<void>;
    expect(() => younger.growTo(51)).toThrow(expect.toSatisfy((error) => error === BEGIN_AGAIN));
    younger.release();
    await room;
    const again = memory.begin(client, NEVER, true);
    expect(await isSettled(again)).toBe(false);
    oldest.finish();
    expect(client.budget.usedBytes).toBe(60);
    // The client has more than its share until it has read the first response.
    expect(await isSettled(again)).toBe(false);
    oldest.release();
    await again;
  });

  it('is left for other clients by one that does not read', async () => {
    const { memory, client, other } = open();
    let responses = 0;
    while (memory.take(client, 1) !== undefined) responses++;
    expect(responses).toBe(33);
    client.holdUnread(1);
    const waiting = memory.begin(client, NEVER, false);
    expect(memory.take(other, 10)).toBeDefined();
    await memory.begin(other, NEVER, false);
    expect(await isSettled(waiting)).toBe(false);
  });

  it('goes to another client before the waiting requests of a busy one', async () => {
    const { memory, client, other } = open();
    for (let i = 0; i < 4; i++) await memory.begin(client, NEVER, false);
    const waiting = memory.begin(client, NEVER, false);
    await memory.begin(other, NEVER, false);
    expect(await isSettled(waiting)).toBe(false);
  });

  it('is refused at once to a response that can never fit', async () => {
    const { memory, client } = open();
    const share = await memory.begin(client, NEVER, false);
    expect(() => share.growTo(101)).toThrow(
      expect.objectContaining({
        code: GrpcCode.ResourceExhausted,
        message: 'etcdkit: the response does not fit into 100 bytes; read fewer keys at a time',
      }),
    );
  });

  it('allows a few responses to grow at a time, in the order of their requests', async () => {
    const { memory, client, clock } = open();
    const growing = await Promise.all([1, 2, 3, 4].map(() => memory.begin(client, NEVER, false)));
    const given = new AbortController();
    const aborted = memory.begin(client, given.signal, false);
    const fifth = memory.begin(client, NEVER, false);
    const sixth = memory.begin(client, NEVER, false);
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
    const { memory, client } = open();
    for (let i = 0; i < 4; i++) await memory.begin(client, NEVER, false);
    for (let i = 0; i < 1000; i++) void memory.begin(client, new AbortController().signal, false);
    await expect(memory.begin(client, NEVER, false)).rejects.toMatchObject({
      code: GrpcCode.ResourceExhausted,
    });
  });
});
