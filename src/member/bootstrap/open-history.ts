import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import { removeHistory, UNKNOWN_HISTORY, writeHistory } from '../history/history-file.js';
import { describeHistory, NO_RESTORE, restoreOrigin } from '../history/history-id.js';
import type { LogSource } from './log-source.js';
import type { OpeningOptions } from './open-member-options.js';
import type { RestoredState } from './restore-state.js';

/**
 * Determines the history of a member to whose log no leader has written yet. No tool writes an id,
 * so it is computed from the data at each such start, and a stored one is a leftover.
 */
export async function identifyHistory(
  options: OpeningOptions,
  log: LogSource,
  state: RestoredState,
): Promise<void> {
  const isUsed = (log.termAt?.(log.lastIndex) ?? 0) > BOOTSTRAP_TERM;
  if (isUsed || log.rejoining !== undefined) return;
  if (hasData(state)) {
    await identifyRestore(options, state);
    return;
  }
  await removeHistory(options);
  // A member that joins a cluster starts with no entries, and takes on any history.
  const isFounder = log.lastIndex > 0 || log.firstMembers.length > 0;
  options.history.own = { ...UNKNOWN_HISTORY, id: isFounder ? { origin: NO_RESTORE } : {} };
}

/** The restore of a snapshot without data is the same as a founding. */
function hasData({ store, lessor, auth }: RestoredState): boolean {
  return store.currentRevision > 1 || lessor.list().length > 0 || auth.revision > 1;
}

async function identifyRestore(options: OpeningOptions, state: RestoredState): Promise<void> {
  const { history, logger } = options;
  const { cluster, backend } = state;
  const id = { origin: await originOf(state) };
  const listed = cluster.members().filter(({ clientUrls }) => clientUrls.length > 0);
  const wereKept = history.own.keptClientUrls && history.own.id.origin === id.origin;
  history.own = { id, keptClientUrls: listed.length > 0 || wereKept };
  await writeHistory(options, history.own);
  logger.info('the data was restored from a snapshot', { history: describeHistory(id) });
  if (listed.length === 0) return;
  // The other members would conclude from these URLs that they have run since the restore.
  for (const member of listed) cluster.setAttributes(member.id, member.name, []);
  await backend.commit();
}

/** Covers only what all tools restore alike, and what a compaction in progress does not change. */
async function originOf({ store, lessor, auth }: RestoredState): Promise<string> {
  // Without a live key, the hash depends on the progress of the compaction.
  const keys = store.keys === 0 ? 0 : (await store.hashKeyValues(0)).hash;
  const leases = lessor.list().map(({ id }) => String(id));
  return restoreOrigin(store.currentRevision, `${keys} ${auth.revision} ${leases.sort()}`);
}
