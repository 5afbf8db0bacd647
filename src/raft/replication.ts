import type { RaftCore } from './core.js';
import { payloadSize } from './entry-size.js';
import { RaftError, RaftInvariantError } from './errors.js';
import { type Progress, ProgressState } from './tracker/progress.js';
import { type Entry, idText, MessageType, NO_ENTRIES, newMessage, type Snapshot } from './types.js';

/** Sends the next entries or a snapshot to all other members. */
export function broadcastAppend(core: RaftCore): void {
  for (const [id, progress] of core.tracker.ordered) {
    if (id !== core.id) maybeSendAppend(core, id, progress, true);
  }
}

/** Sends entries to every other member that is missing entries. */
export function broadcastMissingEntries(core: RaftCore): void {
  for (const [id, progress] of core.tracker.ordered) {
    if (id !== core.id) maybeSendAppend(core, id, progress, false);
  }
}

/**
 * Sends the next entries to a member, unless replication to that member is paused. An append
 * message without entries only transmits the commit index and is sent only if `sendIfEmpty` is set.
 * If the next entry was already compacted, sends a snapshot instead. Returns whether anything was
 * sent.
 */
export function maybeSendAppend(
  core: RaftCore,
  to: bigint,
  progress: Progress,
  sendIfEmpty: boolean,
): boolean {
  if (progress.paused) return false;
  const previousIndex = progress.next - 1;
  const previousTerm = core.log.term(previousIndex);
  if (previousTerm === undefined) return maybeSendSnapshot(core, to, progress);
  // If the in-flight window is full, send only an empty message, so that the follower continues to
  // respond.
  const throttled = progress.state === ProgressState.Replicate && progress.inflights.full;
  const entries = throttled ? NO_ENTRIES : readEntries(core, progress.next);
  if (entries === undefined) return sendIfEmpty && maybeSendSnapshot(core, to, progress);
  if (entries.length === 0 && !sendIfEmpty) return false;
  const message = newMessage(MessageType.App, to);
  message.index = previousIndex;
  message.logTerm = previousTerm;
  message.entries = entries;
  message.commit = core.log.committed;
  core.send(message);
  progress.sentEntries(entries.length, payloadSize(entries));
  progress.sentCommit = core.log.committed;
  return true;
}

/**
 * Returns the entries from `low` on, up to the maximum message size, or undefined if they were
 * compacted.
 */
function readEntries(core: RaftCore, low: number): readonly Entry[] | undefined {
  try {
    return core.log.entries(low, core.config.maxSizePerMessage);
  } catch (error) {
    if (error instanceof RaftError && error.code === 'Compacted') return undefined;
    throw error;
  }
}

function maybeSendSnapshot(core: RaftCore, to: bigint, progress: Progress): boolean {
  const self = idText(core.id);
  const peer = idText(to);
  if (!progress.recentActive) {
    core.logger.debug(`ignore sending snapshot to ${peer} since it is not recently active`);
    return false;
  }
  const snapshot = readSnapshot(core);
  if (snapshot === undefined) {
    core.logger.debug(
      `${self} failed to send snapshot to ${peer} because snapshot is temporarily unavailable`,
    );
    return false;
  }
  if (snapshot.index === 0) throw new RaftInvariantError('need non-empty snapshot');
  core.logger.debug(
    `${self} [firstindex: ${core.log.firstIndex()}, commit: ${core.log.committed}] ` +
      `sent snapshot[index: ${snapshot.index}, term: ${snapshot.term}] to ${peer} [${progress}]`,
  );
  progress.becomeSnapshot(snapshot.index);
  core.logger.debug(`${self} paused sending replication messages to ${peer} [${progress}]`);
  const message = newMessage(MessageType.Snap, to);
  message.snapshot = snapshot;
  core.send(message);
  return true;
}

function readSnapshot(core: RaftCore): Snapshot | undefined {
  try {
    return core.log.snapshot();
  } catch (error) {
    if (error instanceof RaftError && error.code === 'SnapshotTemporarilyUnavailable') {
      return undefined;
    }
    throw error;
  }
}

/** Sends a heartbeat to all other members, with a token if read requests are waiting. */
export function broadcastHeartbeat(core: RaftCore): void {
  const token = core.readOnly.token();
  for (const [id, progress] of core.tracker.ordered) {
    if (id === core.id) continue;
    // Do not send a commit index beyond the entries that the follower is known to have.
    const commit = Math.min(progress.match, core.log.committed);
    const message = newMessage(MessageType.Heartbeat, id);
    message.commit = commit;
    if (token !== undefined) message.context = token;
    core.send(message);
    progress.sentCommit = commit;
  }
}

/**
 * Commits the entries of the current term that a quorum has acknowledged. Returns whether the
 * commit index advanced.
 */
export function maybeCommit(core: RaftCore): boolean {
  return core.log.maybeCommit(core.tracker.committedIndex(), core.term);
}
