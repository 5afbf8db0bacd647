import { expect, it } from 'vitest';
import { KeyMap } from '../../../src/member/replay/outcomes/key-map.js';
import { seededRandom } from '../../support/seeded-random.js';

it.each([0, 500])('lists the keys of a range, if first asked after %i changes', (unasked) => {
  const [random, map, model] = [seededRandom(1), new KeyMap<number>(), new Map<string, number>()];
  const anyKey = () => `\xfe${random.integer(60)}`;
  for (let step = 0; step < 1000; step++) {
    const key = anyKey();
    const isDeletion = random.integer(3) === 0;
    for (const each of [map, model]) isDeletion ? each.delete(key) : each.set(key, step);
    expect([map.size, map.get(key)]).toEqual([model.size, model.get(key)]);
    if (step < unasked) continue;
    const start = anyKey();
    const end = [`${start}\0`, anyKey(), undefined][random.integer(3)];
    const within = [...model.keys()].filter((each) => each >= start && each < (end ?? '\xff'));
    expect([...map.keysIn({ start, end })]).toEqual(within.sort());
  }
});
