import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { encodeRecord } from '../../../src/cli/output/key-records.js';
import {
  bulkWrite,
  type ConditionalWrite,
  type WriteResult,
} from '../../../src/client/bulk-write.js';
import type { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { keyHistory } from '../../../src/tools/sources/key-history.js';
import { prefixRange } from '../../../src/tools/sources/source.js';
import { sourceDifferences } from '../../../src/tools/sources/source-diff.js';
import { applyPlan } from '../../../src/tools/write/apply-plan.js';
import { decodeRecord } from '../../../src/tools/write/import/json-records.js';
import { planState } from '../../../src/tools/write/state-plan.js';
import { policyOf } from '../../../src/tools/write/write-policy.js';
import { SEED, scaled } from '../../support/scale.js';
import { anyHistory, World } from './world.js';

/** Number of random histories. */
const HISTORIES = scaled(25);

type State = ReadonlyMap<string, KeyValue>;

const latin1 = (bytes: Buffer): string => bytes.toString('latin1');
const contentOf = (keyValue: KeyValue | undefined): string | undefined =>
  keyValue && `${latin1(keyValue.value)} ${keyValue.lease}`;
const contentsOf = (state: State) => new Map([...state].map(([key, kv]) => [key, contentOf(kv)]));

const anyPrefix = fc.constantFrom('', 'p', 'p/', 'q', 'p/\u00ff');

/** Returns a revision that can still be read. */
const readable = (world: World, pick: number): number =>
  world.oldest + (pick % (world.revision - world.oldest + 1));

const stateAt = (world: World, revision: number, prefix: string): State => {
  const all = world.states.get(revision) ?? new Map<string, KeyValue>();
  return new Map([...all].filter(([key]) => key.startsWith(prefix)));
};

async function resultsOf(
  world: World,
  batches: AsyncIterable<readonly ConditionalWrite[]> | Iterable<readonly ConditionalWrite[]>,
): Promise<Map<string, WriteResult>> {
  const results = new Map<string, WriteResult>();
  for await (const outcomes of bulkWrite(batches, { kv: world.kv, lease: world.lease })) {
    for (const { write, result } of outcomes) results.set(latin1(write.key), result);
  }
  return results;
}

const OPTIONS = { numRuns: HISTORIES, seed: SEED };
/** A history takes a few milliseconds on an idle machine. */

it('history shows every change that no compaction has removed, with its previous value', async () => {
  await fc.assert(
    fc.property(anyHistory, anyPrefix, async (steps, prefix) => {
      const world = await World.play(steps);
      const source = await world.source();
      const revisions = await source.revisions();
      const found = [];
      const request = { range: prefixRange(Buffer.from(prefix, 'latin1')) };
      for await (const changes of keyHistory(source, request, revisions)) {
        for (const { isDelete, keyValue, previous } of changes) {
          const { key, modRevision } = keyValue;
          const content = isDelete ? undefined : contentOf(keyValue);
          found.push([modRevision, latin1(key), content, contentOf(previous)]);
        }
      }
      const expected = [...world.events]
        .filter(([revision]) => revision > world.model.compactRevision)
        .flatMap(([revision, events]) => {
          // The state before the oldest revision is gone.
          const before = revision > world.oldest ? world.states.get(revision - 1) : undefined;
          return events
            .filter(({ key }) => key.startsWith(prefix))
            .map(({ key, keyValue }) => {
              return [revision, key, contentOf(keyValue), contentOf(before?.get(key))];
            });
        });
      expect(found).toEqual(expected);
      await source.close();
      await world.close();
    }),
    OPTIONS,
  );
});

it('diff finds the keys that differ between two revisions and between two clusters', async () => {
  await fc.assert(
    fc.property(
      anyHistory,
      anyHistory,
      anyPrefix,
      fc.nat(),
      fc.nat(),
      fc.boolean(),
      async (steps, otherSteps, prefix, pick, otherPick, isOne) => {
        const world = await World.play(steps);
        const other = isOne ? world : await World.play(otherSteps);
        const source = await world.source();
        const otherSource = isOne ? source : await other.source();
        const before = { source, revision: readable(world, pick) };
        const after = { source: otherSource, revision: readable(other, otherPick) };
        const range = prefixRange(Buffer.from(prefix, 'latin1'));
        const found = [];
        for await (const batch of sourceDifferences(before, after, range)) {
          for (const { kind, key, ...sides } of batch) {
            found.push([latin1(key), kind, contentOf(sides.before), contentOf(sides.after)]);
          }
        }
        const left = stateAt(world, before.revision, prefix);
        const right = stateAt(other, after.revision, prefix);
        const expected = [...new Set([...left.keys(), ...right.keys()])].sort().flatMap((key) => {
          const [was, is] = [contentOf(left.get(key)), contentOf(right.get(key))];
          if (was === is) return [];
          const changed = is === undefined ? 'removed' : 'changed';
          return [[key, was === undefined ? 'added' : changed, was, is]];
        });
        expect(found).toEqual(expected);
        for (const each of new Set([source, otherSource])) await each.close();
        for (const each of new Set([world, other])) await each.close();
      },
    ),
    OPTIONS,
  );
});

it('undelete restores deleted keys and optionally reverts changed keys, but skips keys that other clients write meanwhile', async () => {
  await fc.assert(
    fc.property(
      anyHistory,
      anyHistory,
      anyPrefix,
      fc.nat(),
      fc.boolean(),
      async (steps, meanwhile, prefix, pick, overwrites) => {
        const world = await World.play(steps);
        const source = await world.source();
        const past = { source, revision: readable(world, pick) };
        const now = { source, revision: world.revision };
        const [was, seen] = [past, now].map(({ revision }) => stateAt(world, revision, prefix));
        // Other clients write after the command has read the keys.
        for (const step of meanwhile) if ('changes' in step) world.apply(step.changes);
        const expected = contentsOf(world.model.live);
        for (const [key, keyValue] of was ?? []) {
          const known = seen?.get(key);
          const isUntouched =
            (world.model.live.get(key)?.modRevision ?? 0) <= (known?.modRevision ?? 0);
          const isWanted = known === undefined || overwrites;
          if (isWanted && isUntouched && contentOf(known) !== contentOf(keyValue)) {
            expected.set(key, contentOf(keyValue));
          }
        }
        const range = prefixRange(Buffer.from(prefix, 'latin1'));
        const plan = await planState({ from: past, into: source, range });
        const grant = () => Promise.reject(new Error('no lease is granted'));
        await applyPlan(plan, {
          client: { kv: world.kv, lease: { ...world.lease, grant } },
          ...policyOf({ overwrite: overwrites, keepExisting: !overwrites }),
        });
        expect(contentsOf(await world.live())).toEqual(expected);
        await source.close();
        await world.close();
      },
    ),
    OPTIONS,
  );
});

it('import writes only keys that nobody has changed since the file was created, even when the import is repeated', async () => {
  await fc.assert(
    fc.property(anyHistory, anyHistory, fc.nat(), async (steps, meanwhile, pick) => {
      const world = await World.play(steps);
      const saved = [...stateAt(world, readable(world, pick), '').values()];
      const lines = saved.map((keyValue, index) =>
        encodeRecord(keyValue, index % 2 ? 'json' : 'jsonl'),
      );
      for (const step of meanwhile) if ('changes' in step) world.apply(step.changes);
      const expected = contentsOf(world.model.live);
      const results = new Map<string, WriteResult>();
      for (const keyValue of saved) {
        const key = latin1(keyValue.key);
        const live = world.model.live.get(key);
        const isSame = contentOf(live) === contentOf(keyValue);
        const isNewer = (live?.modRevision ?? 0) > keyValue.modRevision;
        results.set(key, isSame ? 'unchanged' : isNewer ? 'newer' : 'written');
        if (!isSame && !isNewer) expected.set(key, contentOf(keyValue));
      }
      const writes = () => lines.map((line) => decodeRecord(line));
      // An interrupted import is repeated.
      const half = Math.floor(lines.length / 2);
      await resultsOf(world, writes().slice(0, half));
      const again = await resultsOf(world, writes());
      for (const [index, [key, result]] of [...results].entries()) {
        const isRepeated = index < half && result === 'written';
        expect([key, again.get(key)]).toEqual([key, isRepeated ? 'unchanged' : result]);
      }
      expect(contentsOf(await world.live())).toEqual(expected);
      await world.close();
    }),
    OPTIONS,
  );
});
