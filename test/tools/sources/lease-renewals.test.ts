import { describe, expect, it } from 'vitest';
import { keyText } from '../../../src/base/bytes.js';
import { boundsOf, isWithin } from '../../../src/base/range-bounds.js';
import { firstIndex } from '../../../src/base/sorted-keys.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { LeaseClocks } from '../../../src/tools/decoding/lease-clocks.js';
import type { RunningSource } from '../../../src/tools/sources/abilities.js';
import { sampledRenewals, type WitnessMemory } from '../../../src/tools/sources/lease-renewals.js';
import type { TimesRequest } from '../../../src/tools/sources/source.js';
import { Chronology } from '../../../src/tools/sources/time/chronology.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';

const DIRECTORY = '/registry/leases/';
const NAMES = ['kube-system/scheduler', 'kube-node-lease/a', 'kube-node-lease/b', 'z/operator'];
const START = Date.parse('2026-01-01T00:00:00Z');
const COMPACTED = 1000;

const noMemory = (): WitnessMemory => ({ witnesses: new Map() });

/** A cluster in which one of the Leases is renewed each second. The last is deleted halfway. */
function clusterOf(seed: number, seconds: number, step = { at: Infinity, seconds: 0 }) {
  const random = seededRandom(seed);
  const versions = NAMES.map((): KeyValue[] => []);
  let [current, deletedAt] = [1, Infinity];
  for (let second = 0; second < seconds; second++) {
    current += 1 + random.integer(40);
    if (second === seconds / 2) deletedAt = current++;
    const at = random.integer(NAMES.length - Number(second >= seconds / 2));
    const [name, earlier] = [NAMES[at], versions[at] as KeyValue[]];
    const renewTime = new Date(START + 1000 * (second < step.at ? second : second - step.seconds));
    const spec = { holderIdentity: name, renewTime };
    const value = Buffer.from(
      JSON.stringify({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: {}, spec }),
    );
    const numbers = { modRevision: current, createRevision: earlier[0]?.modRevision ?? current };
    earlier.push(
      KeyValue.create({
        key: Buffer.from(DIRECTORY + name),
        value,
        version: earlier.length + 1,
        ...numbers,
      }),
    );
  }
  const all = versions.flat().sort((a, b) => a.modRevision - b.modRevision);
  const cost = { reads: 0, watches: 0 };
  const source: Pick<RunningSource, 'page' | 'changes' | 'isCostly'> = {
    isCostly: async (_, { from }) => current - from > 20_000,
    async page({ range, revision = current }) {
      cost.reads++;
      const keyValues = (revision < deletedAt ? versions : versions.slice(0, -1))
        .filter(([first]) => first && isWithin(keyText(first.key), boundsOf(range)))
        .flatMap((each) => each[firstIndex(each, (kv) => kv.modRevision > revision) - 1] ?? []);
      return { revision, keyValues, rest: undefined };
    },
    async *changes({ from = 0, to = current }) {
      cost.watches++;
      yield all.flatMap((keyValue) =>
        keyValue.modRevision < from || keyValue.modRevision > to
          ? []
          : { isDelete: false, keyValue },
      );
    },
  };
  const chronologyOf = (renewals: readonly KeyValue[]): Chronology => {
    const clocks = new LeaseClocks();
    for (const { key, value, modRevision } of renewals) clocks.see(key, value, modRevision);
    return new Chronology([clocks.evidence()], current);
  };
  return {
    current,
    cost,
    whole: chronologyOf(all.filter(({ modRevision }) => modRevision > COMPACTED)),
    async sample(
      request: TimesRequest,
      memory = noMemory(),
      compacted = COMPACTED,
    ): Promise<Chronology> {
      const renewals: KeyValue[] = [];
      const revisions = { current, compacted };
      for await (const batch of sampledRenewals(
        source as RunningSource,
        DIRECTORY,
        revisions,
        request,
        memory,
      ))
        renewals.push(...batch.map(({ keyValue }) => keyValue));
      return chronologyOf(renewals);
    },
  };
}

function boundsIn(chronology: Chronology, from: number, to: number) {
  const step = Math.ceil((to - from) / 300);
  return Array.from({ length: 300 }, (_, at) =>
    chronology.boundsOf(Math.min(to, from + at * step)),
  );
}

describe.each(scaledSeeds(5))('the renewals of Leases in a long history (seed %i)', (seed) => {
  it('are all read by point reads if all changes are listed, and they are few', async () => {
    const { current, cost, whole, sample } = clusterOf(seed, 2000);
    expect(boundsIn(await sample({}), 2, current)).toEqual(boundsIn(whole, 2, current));
    expect(cost.watches).toBe(0);
    expect(cost.reads).toBeLessThan(2500);
  });

  it('give a time its revisions by bisection, and never contradict the others', async () => {
    const { current, cost, whole, sample } = clusterOf(seed, 10_000);
    const random = seededRandom(seed);
    for (let count = 0; count < 5; count++) {
      const millis = START + random.integer(10_000_000);
      cost.reads = 0;
      const sampled = await sample({ moments: [millis] });
      expect(sampled.revisionsAt(millis)).toEqual(whole.revisionsAt(millis));
      expect(cost).toEqual({ reads: expect.toSatisfy((reads) => reads < 600), watches: 0 });
      const exact = boundsIn(whole, 2, current);
      for (const [at, { notBefore = 0, notAfter = Infinity }] of boundsIn(
        sampled,
        2,
        current,
      ).entries()) {
        expect(notBefore).toBeLessThanOrEqual(exact[at]?.notBefore ?? 0);
        expect(notAfter).toBeGreaterThanOrEqual(exact[at]?.notAfter ?? Infinity);
      }
    }
  });

  it('date the listed changes as all renewals do', async () => {
    const { current, cost, whole, sample } = clusterOf(seed, 10_000);
    const since = START + 9_700_000;
    const from = whole.revisionsAt(since).low + 1;
    const recent = await sample({ moments: [since], listed: { since } });
    expect(boundsIn(recent, from, current)).toEqual(boundsIn(whole, from, current));
    const named = await sample({ revisions: { from: 50_000, to: 55_000 } });
    expect(boundsIn(named, 50_000, 55_000)).toEqual(boundsIn(whole, 50_000, 55_000));
    expect(cost.reads).toBeLessThan(1500);
    expect(boundsIn(await sample({}), 2, current)).toEqual(boundsIn(whole, 2, current));
  });

  it.each([
    ['point reads', 2000, 0],
    ['a watch', 900, 1],
  ])('are not fetched again by the next reading, after %s', async (_, seconds, watches) => {
    const { current, cost, whole, sample } = clusterOf(seed, seconds);
    const memory = noMemory();
    await sample({}, memory);
    cost.reads = 0;
    expect(boundsIn(await sample({}, memory), 2, current)).toEqual(boundsIn(whole, 2, current));
    expect(cost).toEqual({ reads: expect.toSatisfy((reads) => reads < 60), watches });
  });

  it('are fetched again if a restore has given the same revisions other times', async () => {
    const memory = noMemory();
    await clusterOf(seed, 900).sample({}, memory);
    const { current, whole, sample } = clusterOf(seed, 900, { at: 0, seconds: 3600 });
    expect(boundsIn(await sample({}, memory), 2, current)).toEqual(boundsIn(whole, 2, current));
  });

  it('come from a watch if they are many, also of Leases that are newer than the history', async () => {
    const { cost, sample } = clusterOf(seed, 900);
    await sample({}, noMemory(), 0);
    expect(cost).toEqual({ reads: expect.toSatisfy((reads) => reads < 250), watches: 1 });
  });

  it.each([60, 400, 3600])(
    'show that the clock has passed a time twice, %i s apart',
    async (seconds) => {
      const random = seededRandom(seed + seconds);
      const at = 4000 + random.integer(5000);
      const { whole, sample } = clusterOf(seed, 10_000, { at, seconds });
      const millis = START + 1000 * (at - 20 - random.integer(seconds - 40));
      const sampled = await sample({ moments: [millis] });
      expect(whole.notes.length + whole.setBackAt).toBeGreaterThan(0);
      expect(sampled.notes.length + sampled.setBackAt).toBeGreaterThan(0);
      const [rough, exact] = [sampled.revisionsAt(millis), whole.revisionsAt(millis)];
      expect(rough.low).toBeLessThanOrEqual(exact.low);
      expect(rough.high).toBeGreaterThanOrEqual(exact.high);
    },
  );
});
