import { describe, expect, it } from 'vitest';
import { Deferred } from '../../src/base/deferred.js';

/** Returns a receiver and the list of outcomes that it has received. */
function newReceiver() {
  const outcomes: unknown[] = [];
  return {
    outcomes,
    resolve: (value: unknown) => void outcomes.push(['resolved', value]),
    reject: (error: unknown) => void outcomes.push(['rejected', error]),
  };
}

describe('Deferred', () => {
  it('passes an outcome to its receiver at once', () => {
    const [good, bad] = [new Deferred<number>(), new Deferred<number>()];
    const receiver = newReceiver();
    good.passTo(receiver);
    bad.passTo(receiver);
    expect(() => good.passTo(receiver)).toThrow('receiver already');
    good.resolve(1);
    bad.reject('no');
    expect(receiver.outcomes).toEqual([
      ['resolved', 1],
      ['rejected', 'no'],
    ]);
  });

  it('keeps an outcome until there is a receiver', () => {
    const [good, bad] = [new Deferred<number>(), new Deferred<number>()];
    good.resolve(1);
    bad.reject('no');
    const receiver = newReceiver();
    good.passTo(receiver);
    bad.passTo(receiver);
    expect(receiver.outcomes).toEqual([
      ['resolved', 1],
      ['rejected', 'no'],
    ]);
  });

  it('takes on the outcome of a promise', async () => {
    const [good, bad] = [new Deferred<number>(), new Deferred<number>()];
    good.resolve(Promise.resolve(2));
    bad.resolve(Promise.reject(new Error('late')));
    expect(await good).toBe(2);
    await expect(bad.promise()).rejects.toThrow('late');
  });

  it('does not call an overridden resolve a second time with the result of a promise', async () => {
    class Doubled extends Deferred<unknown> {
      override resolve(value: unknown): void {
        super.resolve(Promise.resolve(2 * (value as number)));
      }
    }
    const doubled = new Doubled();
    doubled.resolve(2);
    expect(await doubled).toBe(4);
  });

  it('can be awaited like a promise', async () => {
    const [good, bad] = [new Deferred<number>(), new Deferred<number>()];
    const both = Promise.allSettled([good, bad.then((value) => value + 1)]);
    good.resolve(3);
    bad.reject('no');
    expect(await both).toEqual([
      { status: 'fulfilled', value: 3 },
      { status: 'rejected', reason: 'no' },
    ]);
  });
});
