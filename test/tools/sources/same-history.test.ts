/** An overlap proves nothing about the keys that a log does not show. */

import { describe, expect, it, onTestFinished } from 'vitest';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { matchExtents } from '../../../src/tools/sources/history/same-history.js';
import { ALL_KEYS, type SourceRange } from '../../../src/tools/sources/source.js';
import { startBackedUp } from '../../commands/sources/support.js';

const KEYS = ['/a', '/b', '/c'];
/** The keys have the revisions 2 to 4, and a deletion of another key ends the history. */
const END = 6;
const SUBSETS = Array.from({ length: 2 ** KEYS.length }, (_, bits) =>
  KEYS.filter((_, at) => bits & (1 << at)),
);

async function clusterWith(keys: readonly string[]) {
  const member = await startBackedUp();
  onTestFinished(() => member.stop());
  for (const key of keys) await member.put(key, 'x');
  await member.put('/deleted', 'x');
  await member.del('/deleted');
  const { client } = member;
  return () => new ClusterSource({ client, name: '', scope: ALL_KEYS, callOptions: () => ({}) });
}

type OpenSource = Awaited<ReturnType<typeof clusterWith>>;

describe.each([
  ['its last changes', 1],
  ['only its last state', END],
])('a source with %s, beside a log', (_, first) => {
  function match(stored: OpenSource, logged: OpenSource, hidden: readonly string[]) {
    const log = Object.assign(logged(), {
      isUncertain: async ({ key }: SourceRange) => hidden.includes(String(key)),
      identity: async () => ({}),
    });
    return matchExtents(
      [{ kind: 'log', source: log, first: 1, last: END }],
      [{ kind: 'database', source: stored(), first, last: END }],
      ALL_KEYS,
    );
  }

  it('is proven up to the newest key that the log shows', async () => {
    const cluster = await clusterWith(KEYS);
    for (const hidden of SUBSETS) {
      const newestShown = KEYS.findLastIndex((key) => !hidden.includes(key)) + 2;
      expect(await match(cluster, cluster, hidden), hidden.join()).toMatchObject(
        hidden.includes('/c')
          ? { kind: 'unknown', provenRevision: newestShown, isSuspect: false }
          : { kind: 'same', provenRevision: END },
      );
    }
  });

  it('is never taken for the same history if the log is of another', async () => {
    const stored = await clusterWith(KEYS);
    const other = await clusterWith(KEYS.map((key) => `${key}/other`));
    for (const hidden of SUBSETS) {
      const { kind } = await match(stored, other, [
        ...hidden,
        ...KEYS.map((key) => `${key}/other`),
      ]);
      expect(kind, hidden.join()).toBe(hidden.length === KEYS.length ? 'unknown' : 'different');
    }
  });
});
