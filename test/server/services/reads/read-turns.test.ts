import { describe, expect, it } from 'vitest';
import { ReadTurns } from '../../../../src/server/services/reads/read-turns.js';
import { accountsOf } from '../../../support/accounts.js';

const [client, other] = accountsOf();

/** A clock that stands still, with turns that the test controls. */
class WorkClock {
  #deferred: (() => void)[] = [];

  monotonicMillis(): number {
    return 0;
  }

  defer(callback: () => void): void {
    this.#deferred.push(callback);
  }

  /** Starts the next turn of the event loop. */
  turn(): void {
    const due = this.#deferred;
    this.#deferred = [];
    for (const callback of due) callback();
  }
}

describe('turns of reads', () => {
  it('end after several thousand keys; later reads wait in order', async () => {
    const clock = new WorkClock();
    const turns = new ReadTurns(clock);
    const done: number[] = [];
    const read = (number: number) =>
      turns.run(client, () => {
        turns.spend(client, 1500, 1024 * 1024);
        done.push(number);
        return number;
      });
    const results = Array.from({ length: 8 }, (_, number) => read(number));
    expect(results.slice(0, 3)).toEqual([0, 1, 2]);
    expect(done).toEqual([0, 1, 2]);
    clock.turn();
    expect(done).toEqual([0, 1, 2, 3, 4, 5]);
    clock.turn();
    expect(await Promise.all(results)).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
  });

  it('go to a modest client before the waiting reads of a busy one', async () => {
    const clock = new WorkClock();
    const turns = new ReadTurns(clock);
    const done: string[] = [];
    const read = (account: typeof client, name: string, keys: number) =>
      turns.run(account, () => {
        turns.spend(account, keys, 0);
        done.push(name);
      });
    const reads = Array.from({ length: 5 }, () => read(client, 'large', 5000));
    clock.turn();
    reads.push(read(other, 'small', 1), read(other, 'small', 1));
    for (let turn = 0; turn < 3; turn++) clock.turn();
    await Promise.all(reads);
    expect(done).toEqual(['large', 'large', 'small', 'small', 'large', 'large', 'large']);
  });

  it('serve one long read each', async () => {
    const clock = new WorkClock();
    const turns = new ReadTurns(clock);
    const started: string[] = [];
    const long = async (name: string): Promise<void> => {
      await turns.stretch(client);
      started.push(name);
    };
    const all = [long('a'), long('b'), long('c')];
    for (const expected of [['a'], ['a', 'b'], ['a', 'b', 'c']]) {
      await new Promise((resolve) => setImmediate(resolve));
      expect(started).toEqual(expected);
      clock.turn();
    }
    await Promise.all(all);
  });

  it('propagate errors, including errors of reads that had to wait', async () => {
    const clock = new WorkClock();
    const turns = new ReadTurns(clock);
    const fail = (): never => {
      turns.spend(client, 5000, 0);
      throw new Error('no such revision');
    };
    expect(() => turns.run(client, fail)).toThrow('no such revision');
    const later = turns.run(client, fail) as Promise<never>;
    clock.turn();
    await expect(later).rejects.toThrow('no such revision');
  });
});
