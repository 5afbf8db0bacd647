import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { SharedWait } from '../../src/base/shared-wait.js';

it('passes the outcome of each promise to its own waiters, including those that arrive late', async () => {
  const wait = new SharedWait();
  const seen: string[] = [];
  const add = (promise: Promise<void>, name: string) =>
    wait.add(promise, {
      proceed: () => seen.push(name),
      fail: (error) => seen.push(`${name}: ${error}`),
    });
  const resolved = Promise.resolve();
  add(Promise.reject('no leader'), 'a');
  add(new Promise(() => {}), 'pending');
  add(resolved, 'b');
  add(resolved, 'c');
  expect(seen).toEqual([]);
  await nextTurn();
  add(resolved, 'late');
  await nextTurn();
  expect(seen).toEqual(['a: no leader', 'b', 'c', 'late']);
});
