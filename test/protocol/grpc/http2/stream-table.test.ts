import { expect, it } from 'vitest';
import type { Http2Stream } from '../../../../src/protocol/grpc/http2/http2-stream.js';
import { StreamTable } from '../../../../src/protocol/grpc/http2/stream-table.js';
import { seededRandom } from '../../../support/seeded-random.js';

it('finds both old and new open streams among thousands', () => {
  const table = new StreamTable();
  const expected = new Map<number, Http2Stream>();
  const random = seededRandom(3);
  for (let id = 1; id < 40_000; id += 2) {
    const stream = { id } as Http2Stream;
    table.add(stream);
    expected.set(id, stream);
    // In some phases many streams are open at once, and some streams stay open for a very long
    // time.
    const most = id % 20_000 < 10_000 ? 50 : 6000;
    while (expected.size > most) {
      const ids = [...expected.keys()].slice(0, 20);
      const old = ids[random.integer(ids.length)] ?? 0;
      table.delete(old);
      expected.delete(old);
    }
    const known = random.integer(id + 100);
    expect(table.get(known)).toBe(expected.get(known));
  }
  expect(table.size).toBe(expected.size);
  expect(new Set(table.all())).toEqual(new Set(expected.values()));
  table.delete(1_000_001);
  expect(table.size).toBe(expected.size);
  table.clear();
  expect(table.all()).toEqual([]);
});
