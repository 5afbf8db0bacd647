import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished, vi } from 'vitest';
import { onFullCollection } from '../../src/base/platform/process/collections.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { IndexPacker } from '../../src/member/index-packer.js';
import { PATIENCE_MILLIS } from '../support/patience.js';

/** Starts a packer whose passes have three steps. */
function startPacker() {
  const steps: string[] = [];
  const deferred: (() => void)[] = [];
  const listeners = new Set<() => void>();
  let passes = 0;
  const packer = new IndexPacker({
    clock: { defer: (callback) => deferred.push(callback) },
    onFullCollection: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    store: {
      *packIdleKeys() {
        const pass = ++passes;
        for (const step of ['a', 'b', 'c']) {
          steps.push(`${pass}${step}`);
          yield;
        }
      },
    },
  });
  packer.start();
  const collect = (): void => {
    for (const listener of listeners) listener();
  };
  const runTurns = (): void => {
    while (deferred.length > 0) deferred.shift()?.();
  };
  return { packer, steps, collect, runTurns };
}

it('makes one pass at a time, with one step in each turn of the event loop', () => {
  const { steps, collect, runTurns } = startPacker();
  collect();
  collect();
  expect(steps).toEqual(['1a']);
  runTurns();
  collect();
  expect(steps).toEqual(['1a', '1b', '1c', '2a']);
});

it('ends its pass when it is stopped', () => {
  const { packer, steps, collect, runTurns } = startPacker();
  collect();
  packer.stop();
  runTurns();
  collect();
  expect(steps).toEqual(['1a']);
});

it('makes a pass after a real garbage collection', async () => {
  setFlagsFromString('--expose-gc');
  const packIdleKeys = vi.fn(function* () {});
  const packer = new IndexPacker({ clock: nodeClock, onFullCollection, store: { packIdleKeys } });
  packer.start();
  onTestFinished(() => packer.stop());
  runInNewContext('gc')();
  await vi.waitFor(() => expect(packIdleKeys).toHaveBeenCalled(), { timeout: PATIENCE_MILLIS });
});
