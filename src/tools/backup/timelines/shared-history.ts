import { agreement, contradiction, judgeHistory } from '../../../base/history-match.js';
import type { Manifest } from '../manifest.js';
import { type Chain, firstRevisionOf, furthestOf } from '../segments/chain.js';
import type { BranchPoint } from '../timelines.js';
import {
  applyRow,
  type HashedRow,
  replay,
  type StoreReading,
  snapshotRows,
} from './stored-rows.js';

/*
 * Compares the first backup after a restore (the *child*) with one earlier timeline (the *parent*),
 * and finds the last revision that they share. A restored cluster has the rows of its backup at the
 * same revisions, whichever tool has restored it and whatever its id is now.
 *
 * - After a plain restore, the child still has the revisions around the branch point. They are
 *   compared one by one.
 * - A restore with a revision bump compacts them, and leaves only the restored state. The branch
 *   point is the revision at which the parent had exactly that state.
 *
 * Where it is unknown whether revisions are shared, they count as not shared: the branch point is then
 * a lower bound, or there is none.
 */

/** At most this many backups of the parent are unpacked for one comparison. */
const MAX_CHAINS = 6;
/** `--for kubernetes` and etcd's documentation both bump the revision by a multiple of this. */
const USUAL_BUMP = 1_000_000_000;

/** How far two timelines are the same. */
export interface SharedHistory extends Omit<BranchPoint, 'parent'> {
  /**
   * Set after a revision bump, if the parent had the restored state. That state may recur, also on
   * another timeline, unless the size of the bump confirms the revision.
   */
  readonly foundBy?: 'state' | 'state and bump';
}

/** The first backup of a timeline. */
export interface Child {
  /** The first and the last revision whose state it has. */
  readonly first: number;
  readonly last: number;
  readonly rows: readonly HashedRow[];
  /** The revision of its last bump. That may be inherited from an earlier restore. */
  readonly bumpedTo: number | undefined;
}

export async function readChild(manifest: Manifest, reading: StoreReading): Promise<Child> {
  const batches: HashedRow[][] = [];
  for await (const batch of snapshotRows(manifest, reading)) batches.push(batch);
  const rows = batches.flat();
  const bumpedTo = rows.findLast(({ key }) => key === '')?.revision;
  const first = Math.max(1, manifest.compactRevision, bumpedTo ?? 0);
  return { first, last: manifest.revision, rows, bumpedTo };
}

/**
 * Returns undefined if the data does not show that the child comes from the parent.
 * @param parent the restorable backups of one timeline
 */
export async function sharedHistory(
  child: Child,
  parent: readonly Chain[],
  reading: StoreReading,
): Promise<SharedHistory | undefined> {
  const shared = await compareRevisions(child, parent, reading);
  if (shared !== undefined || child.bumpedTo === undefined) return shared;
  return findRestoredState(child, child.bumpedTo, parent, reading);
}

/** Counts the child's rows that the parent has too. A cluster that began empty has none. */
export async function countSharedRows(
  child: Child,
  parent: readonly Chain[],
  reading: StoreReading,
): Promise<number> {
  const identityOf = ({ revision, hash }: HashedRow): string => `${revision} ${hash}`;
  const unseen = new Set(child.rows.map(identityOf));
  const total = unseen.size;
  for (const { chain, start } of chainsFrom(parent, 1)) {
    for await (const { revision, rows } of replay(chain, start, reading)) {
      for (const row of rows) unseen.delete(identityOf(row));
      if (revision >= child.last) return total - unseen.size;
    }
  }
  return total - unseen.size;
}

/** Compares the oldest state that both have, and then each revision until one differs. */
async function compareRevisions(
  child: Child,
  parent: readonly Chain[],
  reading: StoreReading,
): Promise<SharedHistory | undefined> {
  let shared: number | undefined;
  const result = (isExact: boolean): SharedHistory | undefined =>
    shared === undefined ? undefined : { revision: shared, isExact };
  for (const { chain, start } of chainsFrom(parent, child.first)) {
    if (start > child.last) break;
    const later = child.rows.filter(({ revision }) => revision > start);
    let next = 0;
    for await (const { revision, rows } of replay(chain, start, reading)) {
      if (revision === start) {
        if (!isState(rows, stateAt(child, start))) return result(false);
      } else {
        const isSame = rows.every(({ hash }) => later[next++]?.hash === hash);
        if (!isSame || later[next]?.revision === revision) return result(true);
      }
      // Two empty states prove nothing: every cluster begins with one.
      if (rows.length > 0) shared = revision;
      if (revision === child.last) return result(true);
    }
  }
  return result(shared === furthestOf(parent)?.end.revision);
}

/** Finds the branch point of a restore with a revision bump. */
async function findRestoredState(
  child: Child,
  bumpedTo: number,
  parent: readonly Chain[],
  reading: StoreReading,
): Promise<SharedHistory | undefined> {
  const state = stateAt(child, child.first);
  const restored = [...state.values()].filter(({ revision }) => revision < bumpedTo);
  if (restored.length === 0) return undefined;
  // If the cluster has compacted again, the restored keys that it had changed by then are unknown.
  const isWholeState = child.first === bumpedTo;
  const found = isWholeState ? await revisionsWithState(state, parent, reading) : [];
  const matches = found.filter((revision) => revision < bumpedTo);
  const [earliest] = matches;
  if (earliest === undefined) {
    const revision = await lastSharedRow(restored, parent, reading);
    return revision === undefined ? undefined : { revision, isExact: false, bumpedTo };
  }
  // A key that is created and deleted again leaves the same state twice. The size of the bump may
  // tell which of the two was restored.
  const byBump = matches.find((revision) => (bumpedTo - revision) % USUAL_BUMP === 0);
  if (byBump !== undefined)
    return { revision: byBump, isExact: true, bumpedTo, foundBy: 'state and bump' };
  return { revision: earliest, isExact: matches.length === 1, bumpedTo, foundBy: 'state' };
}

/** Returns the revisions at which the parent had exactly these keys, in ascending order. */
async function revisionsWithState(
  wanted: ReadonlyMap<string, HashedRow>,
  parent: readonly Chain[],
  reading: StoreReading,
): Promise<number[]> {
  const matches = new Set<number>();
  for (const { chain, start } of chainsFrom(parent, newestRevision([...wanted.values()]))) {
    const state = new Map<string, HashedRow>();
    for await (const { revision, rows } of replay(chain, start, reading)) {
      for (const row of rows) applyRow(state, row);
      // A row that was replaced never comes back, so no later revision can match.
      const lacksRow =
        revision === start
          ? !hasRows(state, [...wanted.values()])
          : rows.some(({ key }) => wanted.has(key));
      if (lacksRow) return [...matches];
      if (state.size === wanted.size) matches.add(revision);
    }
  }
  return [...matches];
}

/**
 * Returns the revision of the newest restored row that the parent has, if it has all older ones
 * too. The restored state was that one or a later one.
 */
async function lastSharedRow(
  restored: readonly HashedRow[],
  parent: readonly Chain[],
  reading: StoreReading,
): Promise<number | undefined> {
  const newest = newestRevision(restored);
  const [later] = chainsFrom(parent, newest);
  const earlier = furthestOf(parent.filter(({ end }) => end.revision < newest));
  // The state of the newest row is the best to compare. If it lies between two backups, or after
  // the last one, the states on both sides are tried.
  const states = later === undefined ? [] : [later];
  if (earlier !== undefined && later?.start !== newest)
    states.push({ chain: earlier, start: earlier.end.revision });
  for (const { chain, start } of states) {
    const expected = restored.filter(({ revision }) => revision <= start);
    if (expected.length === 0) continue;
    for await (const { rows } of replay(chain, start, reading)) {
      const hashes = new Map(rows.map(({ key, hash }) => [key, hash]));
      const evidence = expected.map(({ key, hash, revision }) =>
        hashes.get(key) === hash ? agreement(revision) : contradiction('a restored row differs'),
      );
      const { kind, provenRevision } = judgeHistory(newest, evidence);
      if (kind !== 'different') return provenRevision;
      break;
    }
  }
  return undefined;
}

/** Returns the fewest chains that have the states from a revision on, each with its first one. */
function chainsFrom(
  chains: readonly Chain[],
  revision: number,
): { readonly chain: Chain; readonly start: number }[] {
  const chosen: { chain: Chain; start: number }[] = [];
  while (chosen.length < MAX_CHAINS) {
    const reached = chosen.at(-1)?.chain.end.revision;
    const [best] = chains
      .filter(({ end }) => end.revision > (reached ?? revision - 1))
      .map((chain) => ({ chain, start: Math.max(reached ?? revision, firstRevisionOf(chain)) }))
      .sort((a, b) => a.start - b.start || b.chain.end.revision - a.chain.end.revision);
    if (best === undefined) break;
    chosen.push(best);
  }
  return chosen;
}

function stateAt({ rows }: Child, revision: number): Map<string, HashedRow> {
  const state = new Map<string, HashedRow>();
  for (const row of rows) if (row.revision <= revision) applyRow(state, row);
  return state;
}

function hasRows(state: ReadonlyMap<string, HashedRow>, rows: readonly HashedRow[]): boolean {
  return rows.every(({ key, hash }) => state.get(key)?.hash === hash);
}

function isState(rows: readonly HashedRow[], state: ReadonlyMap<string, HashedRow>): boolean {
  return rows.length === state.size && hasRows(state, rows);
}

function newestRevision(rows: readonly HashedRow[]): number {
  return rows.reduce((newest, { revision }) => Math.max(newest, revision), 0);
}
