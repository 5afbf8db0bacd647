import { describe, expect, it } from 'vitest';
import { type Remote, Remotes } from '../../../../src/server/proxy/tcp/remotes.js';
import { seededRandom } from '../../../support/seeded-random.js';

const remote = (port: number, priority?: number, weight?: number): Remote => ({
  host: 'a',
  port,
  ...(priority === undefined ? {} : { priority }),
  ...(weight === undefined ? {} : { weight }),
});

function picks(remotes: Remotes, count: number): Map<number | undefined, number> {
  const counts = new Map<number | undefined, number>();
  for (let at = 0; at < count; at++) {
    const port = remotes.pick()?.port;
    counts.set(port, (counts.get(port) ?? 0) + 1);
  }
  return counts;
}

describe('the endpoints of a gateway', () => {
  it('are used round-robin if they have no weights', () => {
    const remotes = new Remotes([remote(1), remote(2), remote(3)], seededRandom(1));
    expect([1, 2, 3, 4].map(() => remotes.pick()?.port)).toEqual([1, 2, 3, 1]);
  });

  it('are chosen by weight; endpoints without a weight get few connections', () => {
    const all = [remote(1, 1, 10), remote(2, 1, 30), remote(3, 1)];
    const counts = picks(new Remotes(all, seededRandom(1)), 10_000);
    expect((counts.get(2) ?? 0) / (counts.get(1) ?? 0)).toBeCloseTo(3, 0);
    expect(counts.get(3)).toBeGreaterThan(50);
    expect(counts.get(3)).toBeLessThan(200);
  });

  it('are used only when no endpoint with a lower priority number is active', () => {
    const [first, second] = [remote(1, 1, 5), remote(2, 2, 5)];
    const remotes = new Remotes([second, first], seededRandom(1));
    expect([...picks(remotes, 20).keys()]).toEqual([1]);
    expect(remotes.deactivate(first)).toBe(true);
    expect(remotes.deactivate(first)).toBe(false);
    expect([...picks(remotes, 20).keys()]).toEqual([2]);
    remotes.deactivate(second);
    expect(remotes.pick()).toBeUndefined();
    remotes.activate(first);
    expect(remotes.pick()).toBe(first);
  });
});
