import { beforeEach, describe, expect, it } from 'vitest';
import { MemoryFs } from '../../../../src/base/platform/files/memory-fs.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import type { RecoveryTarget } from '../../../../src/base/recovery-target.js';
import { OpenSegment } from '../../../../src/tools/backup/following/open-segment.js';
import type { Manifest } from '../../../../src/tools/backup/manifest.js';
import { planRecovery } from '../../../../src/tools/backup/rebuilding/recovery-plan.js';
import { chainOf } from '../../../../src/tools/backup/segments/chain.js';
import type { Segment } from '../../../../src/tools/backup/segments/segment.js';
import {
  listSegments,
  publishSegment,
} from '../../../../src/tools/backup/segments/segment-store.js';
import { verifyChanges } from '../../../../src/tools/backup/segments/stored-changes.js';
import { DirectoryStore } from '../../../../src/tools/stores/directory-store.js';
import { keyRow } from '../../files/support.js';

const START = Date.UTC(2026, 0, 31);
const NAME = '2026-01-31T00-00-00.000Z';
const MANIFEST = {
  name: NAME,
  startedAt: new Date(START).toISOString(),
  durationMillis: 0,
  clusterId: 'c',
  revision: 10,
  compactRevision: 5,
  verification: {},
} as Manifest;

let store: DirectoryStore;

beforeEach(async () => {
  const fs = new MemoryFs();
  store = new DirectoryStore({ fs, clock: nodeClock, path: '/backups' });
  await store.prepare();
});

/**
 * Stores a segment in which each revision was received one second after the previous revision.
 * @param missedSeconds length of the gap before this segment, during which no follower was running
 */
async function segment(
  first: number,
  last: number,
  second: number,
  { missedSeconds = 0, value = 'value' } = {},
): Promise<Segment> {
  const open = new OpenSegment({ revision: first - 1, hash: undefined }, START);
  for (let revision = first; revision <= last; revision++) {
    const millis = START + (second + revision - first) * 1000;
    const rows = [keyRow({ main: revision, key: 'key', value })];
    const part = { revision, rows, leases: new Set<bigint>(), isComplete: true };
    const sinceMillis = millis - (revision === first ? missedSeconds * 1000 : 0);
    open.add(part, { millis, sinceMillis }, new Map(), false);
  }
  const { end, untilMillis } = open;
  const facts = { backup: NAME, firstRevision: first, end, untilMillis };
  const header = { clusterId: 'c', backup: NAME, firstRevision: first, lastRevision: last };
  const { end: before } = chainOf(MANIFEST, await listSegments(store));
  const previousHash = before.revision === first - 1 ? before.hash : undefined;
  return publishSegment(
    store,
    { ...facts, isBehind: false, isEncrypted: false },
    open.buffer.content({ ...header, previousHash }),
    undefined,
  );
}

async function plan(target: RecoveryTarget) {
  return planRecovery(store, [chainOf(MANIFEST, await listSegments(store))], target);
}

function at(second: number): RecoveryTarget {
  return { timeMillis: START + second * 1000 + 500 };
}

describe('planRecovery', () => {
  it('joins the segments of two followers', async () => {
    await segment(11, 14, 1);
    await segment(11, 12, 1);
    await segment(13, 18, 3);
    const { segments, revision } = await plan({});
    expect(segments.map(({ firstRevision }) => firstRevision)).toEqual([11, 13]);
    expect(revision).toBe(18);
    expect(await verifyChanges(store, MANIFEST, undefined)).toMatchObject({ revision: 18 });
  });

  it('reports a missing segment, but can use the segments before it', async () => {
    await segment(11, 12, 1);
    await segment(15, 16, 5);
    const message = 'the segments with the revisions 13 to 14 are missing';
    await expect(plan({})).rejects.toThrow(message);
    await expect(plan({ revision: 16 })).rejects.toThrow(message);
    await expect(verifyChanges(store, MANIFEST, undefined)).rejects.toThrow(message);
    expect((await plan({ revision: 12 })).segments).toHaveLength(1);
  });

  it('finds the revision at a given time, unless no follower was running at that time', async () => {
    await segment(11, 13, 1);
    await segment(14, 16, 100, { missedSeconds: 90 });
    expect((await plan(at(0))).revision).toBe(10);
    expect((await plan(at(2))).revision).toBe(12);
    expect((await plan(at(5))).revision).toBe(13);
    await expect(plan(at(50))).rejects.toThrow(
      'it is unknown whether the changes after revision 13',
    );
    expect((await plan(at(100))).revision).toBe(14);
    await expect(plan(at(200))).rejects.toThrow('the backups do not have the changes between');
  });

  it('refuses a time that occurred twice because the clock was set back', async () => {
    await segment(11, 13, 100);
    await segment(14, 16, 50);
    await expect(plan(at(51))).rejects.toThrow('the clock was set back');
  });

  it('can restore revisions older than a full backup, down to its compact revision', async () => {
    expect(await plan({ revision: 5 })).toMatchObject({ revision: 5, segments: [] });
    await expect(plan({ revision: 4 })).rejects.toThrow('the backups do not have revision 4');
  });
});

describe('verifyChanges', () => {
  it('detects segments that belong to a different history', async () => {
    await segment(11, 12, 1);
    await segment(13, 14, 3);
    const [, second] = await listSegments(store);
    await store.remove((await listSegments(store))[0]?.file ?? '');
    await segment(11, 12, 1, { value: 'other' });
    await expect(verifyChanges(store, MANIFEST, undefined)).rejects.toThrow(
      `the segment ${second?.file} is damaged: it does not continue the changes before it`,
    );
  });
});
