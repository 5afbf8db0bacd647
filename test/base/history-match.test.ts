import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  agreement,
  compareKey,
  compareLogs,
  contradiction,
  judgeHistory,
  type KeyVersion,
  suspicion,
} from '../../src/base/history-match.js';
import { scaled } from '../support/scale.js';

const KEYS = ['a', 'b', 'c', 'd'];
type State = ReadonlyMap<string, KeyVersion & { value: string }>;
type Write = { key: string; deletes: boolean };

/** Returns a history with further states. The state at index 0 has revision 1. */
function extended(history: readonly State[], writes: readonly Write[], value: string): State[] {
  const states = [...history];
  for (const { key, deletes } of writes) {
    const state = new Map(states.at(-1));
    const modRevision = states.length + 1;
    const { createRevision = modRevision, version = 0 } = state.get(key) ?? {};
    if (deletes && version > 0) state.delete(key);
    else state.set(key, { modRevision, createRevision, version: version + 1, value });
    states.push(state);
  }
  return states;
}

const writes = fc.array(fc.record({ key: fc.constantFrom(...KEYS), deletes: fc.boolean() }), {
  maxLength: 6,
});

/** An earlier state, and a later one of a cluster that a restore may have taken back in between. */
const stories = fc
  .record({ shared: writes, dropped: fc.oneof(fc.constant([]), writes), later: writes })
  .filter(({ dropped, later }) => later.length >= dropped.length)
  .map(({ shared, dropped, later }) => {
    const trunk = extended([new Map()], shared, 'shared');
    const [old, present] = [extended(trunk, dropped, 'old'), extended(trunk, later, 'new')];
    return { branch: trunk.length, old, present };
  });

const ALL = { keys: KEYS, hasValues: true, hasVersions: true, isCompacted: false };
const views = fc.record({
  keys: fc.subarray(KEYS),
  hasValues: fc.boolean(),
  hasVersions: fc.boolean(),
  isCompacted: fc.boolean(),
});

function judged({ old, present }: { old: State[]; present: State[] }, view: typeof ALL) {
  const revision = old.length;
  const read = view.isCompacted ? present.length : revision;
  const evidence = view.keys.map((key) => {
    const [before, after] = [old.at(-1)?.get(key), present[read - 1]?.get(key)];
    return compareKey({
      key: Buffer.from(key),
      revision,
      before: before && { ...before, ...(!view.hasVersions && { version: 0, createRevision: 0 }) },
      after,
      isLater: read > revision,
      hasSameValue: view.hasValues ? before?.value === after?.value : undefined,
    });
  });
  return judgeHistory(revision, evidence);
}

it('no answer is wrong, and less evidence only leads to unknown', async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.property(stories, views, (story, view) => {
      const [whole, partial] = [judged(story, ALL), judged(story, view)];
      const truth = story.branch === story.old.length ? 'same' : 'different';
      expect([truth, 'unknown']).toContain(whole.kind);
      expect([whole.kind, 'unknown']).toContain(partial.kind);
      expect(partial.provenRevision).toBeLessThanOrEqual(story.branch);
      // Only a deletion leaves nothing to compare.
      const last = [...(story.old.at(-1)?.values() ?? [])];
      if (last.some(({ modRevision }) => modRevision === story.old.length))
        expect(whole.kind).toBe(truth);
      seen.add(partial.kind);
    }),
    { numRuns: scaled(5000, 500) },
  );
  expect(seen.size).toBe(3);
});

it.each([
  [[], { kind: 'unknown', provenRevision: 1, isSuspect: false }],
  [[agreement(8), suspicion('odd')], { provenRevision: 8, isSuspect: true, reason: 'odd' }],
  [[suspicion('odd'), agreement(12)], { kind: 'same', provenRevision: 9, isSuspect: false }],
  [[agreement(9), contradiction('no')], { kind: 'different', provenRevision: 0, reason: 'no' }],
])('a contradiction outweighs a proof, and a proof a suspicion: %#', (evidence, match) => {
  expect(judgeHistory(9, evidence)).toMatchObject(match);
});

it.each([
  [{ revision: 20, term: 3, index: 110 }, undefined],
  [{ revision: 20, term: 0, index: 110 }, undefined],
  [{ revision: 20, term: 3, index: 109 }, 'suspicion'],
  [{ revision: 20, term: 3, index: 99 }, 'contradiction'],
  [{ revision: 20, term: 2, index: 110 }, 'contradiction'],
])('a later Raft log at %j shows: %s', (later, kind) => {
  expect(compareLogs({ revision: 10, term: 3, index: 100 }, later)?.kind).toBe(kind);
});
