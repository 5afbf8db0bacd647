import { type KeyText, keyText } from '../../../base/bytes.js';
import {
  agreement,
  compareKey,
  compareLogs,
  contradiction,
  type HistoryEvidence,
  type HistoryMatch,
  judgeHistory,
} from '../../../base/history-match.js';
import { joinKeys } from '../../../base/key-join.js';
import { errorFromReason, errorText } from '../../../client/errors.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { isUncertainIn, keysOf } from '../net-changes.js';
import {
  ALL_KEYS,
  keyAt,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
} from '../source.js';
import type { SourceState } from '../source-diff.js';
import { type Extent, extentAt, lastOf } from './extent.js';

/*
 * Compares two places before they are joined. Mixing two histories would show, or write back, values
 * that this cluster never had.
 */

/** Number of revisions, and of keys, whose values are compared. The newest ones are taken. */
const SAMPLE = 32;

/** What a comparison of keys has shown. */
interface KeyFindings {
  readonly evidence: HistoryEvidence[];
  /** The revision of the newest key that was passed over because a log does not show it, or 0. */
  readonly lastUncertain: number;
}

/**
 * Judges whether two groups of extents have one history, up to the last revision of the group that
 * ends earlier. It first compares the ids of clusters and members, and then keys:
 * - If the newer group has that revision too, its state there must have the results of the older
 *   group's last changes.
 * - If a gap lies between the groups, no key after the gap may contradict the state before it, and
 *   those that are unchanged prove the history up to their revisions.
 * @param scope the keys to compare if the user may not read all
 */
export async function matchExtents(
  one: readonly Extent[],
  other: readonly Extent[],
  scope: SourceRange,
): Promise<HistoryMatch> {
  const [older, newer] = lastOf(one) < lastOf(other) ? [one, other] : [other, one];
  const end = lastOf(older);
  const next = newer.filter(({ first }) => first > end).sort((a, b) => a.first - b.first)[0];
  const [early, late] = [extentAt(older, end), extentAt(newer, end) ?? next];
  if (early === undefined || late === undefined) return judgeHistory(end, []);
  return judgeHistory(end, await gatherEvidence({ early, late, last: lastOf(newer) }, scope));
}

/** `early` ends the older group, `late` goes on from there, and `last` ends the newer group. */
async function gatherEvidence(
  { early, late, last }: { early: Extent; late: Extent; last: number },
  scope: SourceRange,
): Promise<HistoryEvidence[]> {
  const end = early.last;
  const [before, after] = [await early.source.identity(), await late.source.identity()];
  const hasIds = before.clusterId !== undefined && after.clusterId !== undefined;
  if (hasIds && before.clusterId !== after.clusterId)
    return [contradiction('their cluster ids differ')];
  if (early.kind === 'cluster' && late.kind !== 'cluster' && last > end)
    return [contradiction(`the cluster is at revision ${end}, and has not reached ${last}`)];
  const isApart = late.first > end;
  if (isApart && !hasIds && areStrangers(before, after))
    return [contradiction('they have no member in common')];
  const newLog = isApart ? findNewLog(before, after) : undefined;
  if (newLog !== undefined) return [newLog];
  late.source.liftScope();
  const compare = async (range: SourceRange): Promise<HistoryEvidence[]> => {
    const state = { source: late.source, revision: Math.max(end, late.first) };
    const changes = isApart ? [] : await lastChanges(early, range);
    const { evidence, lastUncertain } = await (changes.length > 0
      ? compareChanges(changes, end, state)
      : compareStates({ source: early.source, revision: end }, state, range));
    // If both have that very state, the deletions after its last put were compared too, unless a key
    // since then was passed over.
    const isEndCompared = !isApart && lastUncertain <= judgeHistory(end, evidence).provenRevision;
    return isEndCompared ? [...evidence, agreement(end)] : evidence;
  };
  return compare(ALL_KEYS).catch((error: unknown) => {
    if (!isEtcdError(errorFromReason(errorText(error)), 'PermissionDenied')) throw error;
    return compare(scope);
  });
}

/**
 * Whether two sources have no member in common. This stands in for the cluster's id, which a
 * database file does not record.
 */
function areStrangers(one: SourceIdentity, other: SourceIdentity): boolean {
  const [some = [], others = []] = [one.members, other.members];
  return some.length > 0 && others.length > 0 && !some.some((id) => others.includes(id));
}

/** Compares the Raft logs of two sources, if the second is known to be further. */
export function findNewLog(one: SourceIdentity, other: SourceIdentity): HistoryEvidence {
  const [before, after] = [one.position, other.position];
  return before && after && before.revision < after.revision
    ? compareLogs(before, after)
    : undefined;
}

/**
 * Returns a sample to compare: the most recently changed keys of an extent, each with its last
 * change. Returns none if these changes are all deletions.
 */
async function lastChanges(
  { source, first, last }: Extent,
  range: SourceRange,
): Promise<SourceChange[]> {
  const found = new Map<KeyText, SourceChange>();
  const from = Math.max(first, last - SAMPLE) + 1;
  for await (const changes of from > last ? [] : source.changes({ range, from, to: last })) {
    for (const change of changes) {
      const key = keyText(change.keyValue.key);
      found.delete(key);
      found.set(key, change);
      const [oldest = ''] = found.keys();
      if (found.size > SAMPLE) found.delete(oldest);
    }
  }
  const changes = [...found.values()];
  // Deletions alone prove nothing, because an unrelated history lacks those keys too.
  return changes.every(({ isDelete }) => isDelete) ? [] : changes;
}

/** Looks up in a state the keys of some changes, which were their last ones up to `revision`. */
async function compareChanges(
  changes: readonly SourceChange[],
  revision: number,
  state: SourceState,
): Promise<KeyFindings> {
  const isLater = state.revision > revision;
  let lastUncertain = 0;
  const compare = async ({ isDelete, keyValue }: SourceChange): Promise<HistoryEvidence> => {
    const { key, value, modRevision } = keyValue;
    const before = isDelete ? undefined : keyValue;
    const after = await keyAt(state.source, key, state.revision);
    const hasSameValue = after?.value.equals(value);
    if (!(await isUncertainIn([state], key)))
      return compareKey({ key, revision, before, after, isLater, hasSameValue });
    lastUncertain = Math.max(lastUncertain, modRevision);
    return undefined;
  };
  const evidence = await Promise.all(changes.map(compare));
  return { evidence, lastUncertain };
}

/**
 * Compares the revisions and versions of all keys. Values are compared only for a sample: the most
 * recently written of the keys that have the same revision in both states.
 */
async function compareStates(
  early: SourceState,
  late: SourceState,
  range: SourceRange,
): Promise<KeyFindings> {
  const { revision } = early;
  early.source.liftScope();
  const newest = (all: KeyValue[]): KeyValue[] =>
    all.sort((a, b) => b.modRevision - a.modRevision).slice(0, SAMPLE);
  let shared: KeyValue[] = [];
  let lastUncertain = 0;
  const pairs = joinKeys(keysOf(early, range), keysOf(late, range), 'value');
  for await (const { key, before, after } of pairs) {
    const evidence = compareKey({
      key,
      revision,
      before,
      after,
      isLater: late.revision > revision,
    });
    if (evidence !== undefined) {
      if (!(await isUncertainIn([early, late], key)))
        return { evidence: [evidence], lastUncertain };
      lastUncertain = Math.max(lastUncertain, before?.modRevision ?? 0, after?.modRevision ?? 0);
    }
    if (after === undefined || after.modRevision !== before?.modRevision) continue;
    if (shared.push(after) > 2 * SAMPLE) shared = newest(shared);
  }
  const changes: SourceChange[] = [];
  for (const { key } of newest(shared)) {
    const keyValue = await keyAt(early.source, key, revision);
    if (keyValue !== undefined) changes.push({ isDelete: false, keyValue });
  }
  const ofValues = await compareChanges(changes, revision, late);
  return { ...ofValues, lastUncertain: Math.max(lastUncertain, ofValues.lastUncertain) };
}
