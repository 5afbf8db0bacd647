import type { Shortfall } from '../../../base/shortfall.js';
import { isFromRelease02OrEarlier, type Manifest } from '../manifest.js';
import { plansFor } from '../rebuilding/recovery-plan.js';
import { type Chain, furthestOf, revisionFlags } from '../segments/chain.js';
import { isEmptySegment } from '../segments/segment.js';

/*
 * Stored changes have only keys, so a restored state gets the users, roles and passwords of a full
 * backup. If the state had others, its keys may be open to anybody, or to a user who was locked out.
 */

/**
 * Returns a shortfall unless a state had the users of its full backup. Whatever makes a cluster from
 * the state must stop at it.
 * @param history the chains of the state's timeline
 * @param isRevisionNamed users change without a new revision. Whoever names the revision of such a
 *   change may get either side of it; the latest state and a time mean one of them
 */
export function usersShortfalls(
  history: readonly Chain[],
  chosen: Chain,
  revision: number,
  isRevisionNamed: boolean,
): Shortfall[] {
  const isUnclear = !isRevisionNamed && revision === chosen.usersChangedAt;
  if (!isUnclear && hasOwnUsers(history, chosen, revision)) return [];
  const when = isUnclear ? `after the write of revision ${revision}` : `at revision ${revision}`;
  const text = `the backup has the users, roles and passwords as of ${chosen.manifest.startedAt}, and they may have been different ${when}`;
  const safe = revisionFlags(chosen, nearestSafeRevision(history, chosen, revision));
  const hint = `${safe} gives the nearest state whose users are known\nbackup restore --allow-incomplete restores revision ${revision} all the same; then check "auth status" and the users`;
  return [{ kind: 'unconfirmed', text, hint }];
}

/** Returns the {@link usersShortfalls} of the last state of a timeline. */
export function latestUsersShortfalls(history: readonly Chain[]): Shortfall[] {
  const revision = furthestOf(history)?.end.revision ?? 0;
  const chain = holderOf(history, revision);
  return chain === undefined ? [] : usersShortfalls(history, chain, revision, false);
}

/** Returns the chain from which a revision is restored. */
function holderOf(history: readonly Chain[], revision: number): Chain | undefined {
  const [plan] = plansFor(history, revision);
  return history.find(({ manifest }) => manifest === plan?.manifest);
}

function hasOwnUsers(history: readonly Chain[], chain: Chain, revision: number): boolean {
  const own = chain.manifest;
  if (revision === own.revision) return true;
  if (revision > lastKnownRevision(history, chain)) return false;
  const before = history.findLast(({ manifest }) => manifest.revision <= revision)?.manifest;
  // A backup also has earlier revisions, but not their users, unless it has never had any.
  return before === undefined ? (own.auth_revision ?? 1) <= 1 : !haveOtherUsers(before, own);
}

/** Returns the revision after which the users may differ from those of a chain's full backup. */
function lastKnownRevision(history: readonly Chain[], chain: Chain): number {
  const { manifest, segments, usersChangedAt } = chain;
  const next = history[history.indexOf(chain) + 1]?.manifest;
  const last = segments.findLast((segment) => !isEmptySegment(segment));
  // Those backup followers compared the users only after they had stored changes.
  const mayLackMark = isFromRelease02OrEarlier(manifest) && next && haveOtherUsers(manifest, next);
  return Math.min(usersChangedAt, mayLackMark && last ? last.firstRevision - 1 : Infinity);
}

/** The manifests of 0.1.0 do not tell. */
function haveOtherUsers(a: Manifest, b: Manifest): boolean {
  if (a.auth_revision === undefined || b.auth_revision === undefined) return false;
  return a.auth_revision !== b.auth_revision || a.auth_enabled !== b.auth_enabled;
}

/** Returns the last revision up to the wanted one that can be restored, or else that of the backup. */
function nearestSafeRevision(history: readonly Chain[], chosen: Chain, wanted: number): number {
  const limits = history.flatMap((chain) => [
    chain.manifest.revision,
    lastKnownRevision(history, chain),
  ]);
  const isSafe = (revision: number): boolean => {
    const chain = holderOf(history, revision);
    return chain !== undefined && hasOwnUsers(history, chain, revision);
  };
  const earlier = [wanted, ...limits].filter((each) => each <= wanted).sort((a, b) => b - a);
  return earlier.find(isSafe) ?? chosen.manifest.revision;
}
