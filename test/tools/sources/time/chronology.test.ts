import { describe, expect, it } from 'vitest';
import type { TimeSpan } from '../../../../src/base/time-span.js';
import { LeaseClocks } from '../../../../src/tools/decoding/lease-clocks.js';
import { boundsText, RevisionChooser } from '../../../../src/tools/sources/time/choose-revision.js';
import { Chronology } from '../../../../src/tools/sources/time/chronology.js';
import { seededRandom } from '../../../support/seeded-random.js';

const START = Date.parse('2026-01-31T12:00:00Z');

interface Holder {
  readonly name: string;
  readonly interval: number;
  readonly skew?: number;
}

/** Simulates five minutes of renewals among other writes. Returns the true time of each revision. */
function simulate(seed: number, holders: readonly Holder[], clocks: LeaseClocks): number[] {
  const random = seededRandom(seed);
  const writes: { at: number; holder?: Holder; read?: number }[] = [];
  for (const holder of holders) {
    for (let read = START + random.integer(holder.interval); read < START + 300_000;) {
      const at = read + random.integer(random.integer(20) === 0 ? 4000 : 50);
      writes.push({ at, holder, read: read + (holder.skew ?? 0) });
      read = at + holder.interval;
    }
  }
  for (let count = 0; count < 300; count++) writes.push({ at: START + random.integer(300_000) });
  writes.sort((a, b) => a.at - b.at);
  for (const [index, { holder, read = 0 }] of writes.entries()) {
    const spec = { holderIdentity: holder?.name, renewTime: new Date(read).toISOString() };
    const value = JSON.stringify({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', spec });
    const key = holder ? `/registry/leases/kube-node-lease/${holder.name}` : '/registry/pods/a/b';
    clocks.see(Buffer.from(key), Buffer.from(value), index + 2);
  }
  return [START, START, ...writes.map(({ at }) => at)];
}

describe("Kubernetes' Leases", () => {
  const good = [
    { name: 'manager', interval: 2000 },
    { name: 'node-1', interval: 10_000, skew: 300 },
  ];

  it.each([0, 30_000, -30_000, 3_600_000])(
    'bracket each revision, with a clock off by %i ms',
    (skew) => {
      for (let seed = 1; seed <= 5; seed++) {
        const clocks = new LeaseClocks();
        const truth = simulate(seed, [...good, { name: 'node-2', interval: 10_000, skew }], clocks);
        const chronology = new Chronology([clocks.evidence()], truth.length - 1);
        const wrong = 'the clock of node-2 contradicts others, so its Lease is not used';
        expect(chronology.notes).toEqual(skew === 0 ? [] : [wrong]);
        for (const [revision, at] of [...truth.entries()].slice(2)) {
          const { notBefore = -Infinity, notAfter = Infinity } = chronology.boundsOf(revision);
          expect(notBefore <= at && at <= notAfter).toBe(true);
          if (Math.abs(at - START - 150_000) < 120_000)
            expect(notAfter - notBefore).toBeLessThan(18_000);
          const { low, high } = chronology.revisionsAt(at);
          const current = truth.findLastIndex((other) => other <= at);
          expect(low <= current && current <= high).toBe(true);
        }
      }
    },
  );

  it('are not believed if two clocks disagree, unless this machine can decide', () => {
    const clocks = new LeaseClocks();
    const behind = { name: 'behind', interval: 2000, skew: -60_000 };
    const last = simulate(1, [behind, { name: 'right', interval: 2000 }], clocks).length - 1;
    const chooser = new RevisionChooser('a.db', new Chronology([clocks.evidence()], last), 0);
    expect(() => chooser.around({ millis: START })).toThrow(/a.db has no times.*contradicts/);
    expect(clocks.evidence(START + 305_000).notes).toEqual([expect.stringContaining('behind')]);
  });
});

describe('a time', () => {
  const span = (first: number, last: number, from: number, to = from): TimeSpan => ({
    first,
    last,
    notBefore: START + from * 1000,
    notAfter: START + to * 1000,
  });
  const stateAt = (seconds: number, spans: TimeSpan[], compacted = 0) => {
    const chronology = new Chronology([{ name: 'a record', spans }], spans.at(-1)?.last ?? 1);
    return new RevisionChooser('db', chronology, compacted).state({
      millis: START + seconds * 1000,
    });
  };
  const SPANS = [span(2, 4, 0), span(5, 9, 10, 20), span(10, 20, 30, 3600), span(21, 21, 4000)];

  it('has one revision, or an estimate with its bounds', () => {
    expect(stateAt(-1, SPANS)).toMatchObject({ low: 1, high: 1, estimate: undefined });
    expect(stateAt(5, SPANS)).toMatchObject({ low: 4, high: 4, estimate: undefined });
    expect(stateAt(15, SPANS)).toMatchObject({ low: 4, high: 9 });
    expect(stateAt(15, SPANS).estimate).toMatch(
      /^revisions 5 to 9 were made between .*:10\S+ and .*:20/,
    );
  });

  it('is refused if it is vague, compacted or in the future', () => {
    expect(() => stateAt(1000, SPANS)).toThrow(
      'is not known: revisions 10 to 20 were made between',
    );
    expect(() => stateAt(5, SPANS, 9)).toThrow('are compacted');
    expect(() => stateAt(4e9, SPANS)).toThrow('is in the future');
  });

  it('goes by the corrected clock if the earlier reading is still in the future', () => {
    const spans = [span(2, 2, 0), span(3, 3, 4e9), span(4, 4, 100), span(5, 5, 200)];
    expect(stateAt(150, spans)).toMatchObject({ low: 4, high: 4 });
    expect(() => stateAt(30, spans)).toThrow(
      'is ambiguous: the clock was set back before revision 4',
    );
  });

  const ONCE_BEHIND = [-9000, -8000, 0, 100, -3400, 300, 400].map((seconds, index) =>
    span(index + 2, index + 2, seconds),
  );

  it('is refused where a clock that was once behind leaves two readings, and only there', () => {
    expect(() => stateAt(50, ONCE_BEHIND)).toThrow(/is ambiguous.*any revision from 4 to 6/);
    expect(stateAt(-8500, ONCE_BEHIND)).toMatchObject({ low: 2, high: 2 });
    expect(stateAt(350, ONCE_BEHIND)).toMatchObject({ low: 7, high: 7 });
  });

  it('is an estimate where the clock was set back by seconds', () => {
    const spans = [span(2, 2, 0), span(3, 3, 10), span(4, 4, 7), span(5, 5, 12)];
    expect(stateAt(8, spans)).toMatchObject({ low: 2, high: 4 });
  });

  it('stays as it was recorded, and is marked if another contradicts it', () => {
    const chronology = new Chronology([{ name: 'a record', spans: ONCE_BEHIND }], 8);
    for (const { first, notBefore, notAfter } of ONCE_BEHIND) {
      const bounds = chronology.boundsOf(first);
      expect(bounds).toMatchObject({ notBefore, notAfter });
      expect(boundsText(bounds).endsWith('(doubtful)')).toBe(first >= 4 && first <= 6);
    }
  });

  it.each([-3600, 3600])('includes the true revision after a run that was off by %i s', (off) => {
    for (let seed = 1; seed <= 50; seed++) {
      const random = seededRandom(seed);
      let seconds = 0;
      const truth = Array.from({ length: 30 }, () => (seconds += 2 + random.integer(100)));
      const from = 1 + random.integer(20);
      const to = from + random.integer(8);
      const spans = truth.map((at, n) => span(n + 2, n + 2, n >= from && n <= to ? at + off : at));
      const chronology = new Chronology([{ name: 'a record', spans }], truth.length + 1);
      for (const [index, at] of truth.entries()) {
        const { low, high } = chronology.revisionsAt(START + (at + 1) * 1000);
        expect(low).toBeLessThanOrEqual(index + 2);
        expect(high).toBeGreaterThanOrEqual(index + 2);
      }
    }
  });
});
