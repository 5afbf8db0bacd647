import { expect, it } from 'vitest';
import { ChangeIndex } from '../../../src/cli/ui/change-index.js';
import { countsOf } from '../../../src/cli/ui/indexed-change.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { RevisionSpan } from '../../../src/tools/sources/source.js';

const { signal } = new AbortController();
const FILE = 10_000;
const ALL = { from: 5001, to: 100 * FILE };
const [BEAT, MAP] = ['/registry/leases/ns/a', '/registry/configmaps/ns/a'];

/** One revision in a hundred writes a ConfigMap, and the others a Lease. */
function indexOf(hasIndex: (file: number) => boolean) {
  const cost = { read: 0, counts: 0 };
  const time = { notBefore: undefined, notAfter: undefined };
  const keys = () => [
    { key: MAP, changes: FILE / 100, deletions: 0 },
    { key: BEAT, changes: FILE - FILE / 100, deletions: 0 },
  ];
  const [beat, map] = [BEAT, MAP].map((key) => KeyValue.create({ key: Buffer.from(key) }));
  const source = {
    parts: (from: number, to: number) => (from <= to ? [{ from, to, isGap: false }] : []),
    async counts({ from, to }: RevisionSpan) {
      cost.counts++;
      return Array.from({ length: 100 }, (_, at) => ({
        from: at * FILE + 1,
        to: (at + 1) * FILE,
        time,
        keys,
      })).filter((file, at) => hasIndex(at) && from <= file.from && file.to <= to);
    },
    async *changes({ from = 0, to = 0 }) {
      cost.read += to - from + 1;
      yield Array.from({ length: to - from + 1 }, (_, at) => ({
        isDelete: false,
        keyValue: { ...((from + at) % 100 === 0 ? map : beat), modRevision: from + at } as KeyValue,
      }));
    },
  };
  return { index: new ChangeIndex(source), cost };
}

async function timeline(index: ChangeIndex, span = ALL) {
  const { from, isCut, changes } = await index.readOrCount('', span, signal);
  const maps = changes.filter(({ key }) => key === MAP);
  return { from, isCut, writes: maps.reduce((sum, each) => sum + countsOf(each).writes, 0) };
}

it('a long timeline counts every change once, and reads only what no index has', async () => {
  const { index, cost } = indexOf((file) => file !== 50);
  expect(await timeline(index)).toEqual({ from: ALL.from, isCut: false, writes: 9950 });
  expect(cost.read).toBe(5000 + FILE + 3 * FILE);
  expect(await timeline(index, { ...ALL, to: ALL.to + 100 })).toMatchObject({ writes: 9951 });
  expect(cost).toEqual({ read: 5100 + 4 * FILE, counts: 1 });
});

it('it begins later, and says so, where too much has no index', async () => {
  expect(await timeline(indexOf((file) => file >= 40).index)).toEqual({
    from: 40 * FILE + 1,
    isCut: true,
    writes: 6000,
  });
});

it('a page of a long list reads only the revisions before its cursor', async () => {
  const { index, cost } = indexOf(() => false);
  const { changes } = await index.readEnd('', ALL, 50 * FILE, signal);
  expect([changes.at(-1)?.revision, cost.read]).toEqual([50 * FILE, 20_001]);
});
