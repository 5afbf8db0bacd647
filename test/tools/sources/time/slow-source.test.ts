import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { ClusterSource } from '../../../../src/tools/sources/cluster-source.js';
import { RevisionChooser } from '../../../../src/tools/sources/time/choose-revision.js';
import { startBackedUp } from '../../../commands/sources/support.js';

it('a read that takes long after the times have arrived is not taken for a wrong clock', async () => {
  const cluster = await startBackedUp();
  let passed = 0;
  const clock = vi.spyOn(nodeClock, 'wallMillis').mockImplementation(() => Date.now() + passed);
  onTestFinished(() => {
    clock.mockRestore();
    return cluster.stop();
  });
  const good = await cluster.put('/k', 'good');
  passed += 600_000;
  // A member reads the wall clock for its requests only once in a millisecond of real time.
  await sleep(3);
  await cluster.put('/k', 'bad');
  const moment = { millis: nodeClock.wallMillis() - 300_000, ageMillis: 300_000 };
  const source = new ClusterSource({ client: cluster.client, name: 'cluster' });
  const times = source.times.bind(source);
  source.times = async function* (...request) {
    try {
      yield* times(...request);
    } finally {
      passed += 3_600_000;
    }
  };
  const chooser = await RevisionChooser.of(source, {}, moment);
  expect(chooser.around(moment)).toMatchObject({ millis: moment.millis, low: good, high: good });
  expect([...chooser.notes]).toEqual([]);
});
