import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { type LogFields, silentLogger } from '../../../src/base/logger.js';
import { DescriptorWatch } from '../../../src/server/metrics/descriptor-watch.js';
import { ManualClock } from '../../support/manual-clock.js';

it('warns at startup and every ten minutes if at least 80% of the descriptors are used', async () => {
  const clock = new ManualClock();
  const warnings: [string, LogFields | undefined][] = [];
  const logger = {
    ...silentLogger,
    warn: (message: string, fields?: LogFields) => void warnings.push([message, fields]),
  };
  let used = 80;
  const watch = new DescriptorWatch({ clock, logger, count: async () => ({ used, limit: 100 }) });
  watch.start();
  await nextTurn();
  expect(warnings).toEqual([['80% of file descriptors are used', { used: 80, limit: 100 }]]);
  used = 79;
  clock.advance(600_000);
  await nextTurn();
  expect(warnings).toHaveLength(1);
  used = 100;
  clock.advance(600_000);
  await nextTurn();
  expect(warnings).toHaveLength(2);
  watch.stop();
  clock.advance(600_000);
  await nextTurn();
  expect(warnings).toHaveLength(2);
});

it('does not warn if the number of descriptors is unknown', async () => {
  const clock = new ManualClock();
  let warnings = 0;
  const logger = { ...silentLogger, warn: () => void warnings++ };
  const watch = new DescriptorWatch({ clock, logger, count: async () => ({ used: 0, limit: 0 }) });
  watch.start();
  await nextTurn();
  watch.stop();
  expect(warnings).toBe(0);
});
