import { describe, expect, it } from 'vitest';
import { FairQueue } from '../../src/base/fair-queue.js';

/** Takes items. The cost of an item is its length. */
function take(queue: FairQueue<string>, count: number): string[] {
  return Array.from({ length: count }, () => {
    const item = queue.shift() ?? '';
    queue.charge(item.length);
    return item;
  });
}

describe('FairQueue', () => {
  const [a, b] = [{}, {}];

  it('keeps the order of one owner', () => {
    const queue = new FairQueue<string>();
    const items = Array.from({ length: 500 }, (_, i) => String(i));
    for (const item of items) queue.push(a, item);
    expect(queue.has(a)).toBe(true);
    expect(take(queue, 500)).toEqual(items);
    expect([queue.size, queue.has(a), queue.shift()]).toEqual([0, false, undefined]);
  });

  it('gives owners equal cost, not equal numbers of items', () => {
    const queue = new FairQueue<string>();
    for (let i = 0; i < 100; i++) queue.push(a, 'aaaa');
    for (let i = 0; i < 100; i++) queue.push(b, 'b');
    expect(take(queue, 50).filter((item) => item === 'b')).toHaveLength(40);
  });

  it('serves a newcomer next, but gives it no credit for its idle time', () => {
    const queue = new FairQueue<string>();
    for (let i = 0; i < 100; i++) queue.push(a, 'a');
    take(queue, 50);
    for (let i = 0; i < 100; i++) queue.push(b, 'b');
    expect(take(queue, 1)).toEqual(['b']);
    expect(take(queue, 20).filter((item) => item === 'b')).toHaveLength(10);
  });

  it('remembers the cost of an owner that has one expensive item at a time', () => {
    const queue = new FairQueue<string>();
    for (let i = 0; i < 100; i++) queue.push(b, 'b');
    queue.push(a, 'a'.repeat(20));
    expect(take(queue, 2)).toContain('a'.repeat(20));
    queue.push(a, 'a');
    expect(take(queue, 15)).not.toContain('a');
  });
});
