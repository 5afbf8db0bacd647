import { counted } from '../../base/counted.js';
import { NO_COLOURS } from '../../base/platform/colours.js';
import { shownText } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { isRefusedCall } from '../../client/errors.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import { isJoined, sourceAt } from '../../tools/sources/abilities.js';
import type { KeySource } from '../../tools/sources/source.js';
import { readChronology } from '../../tools/sources/time/read-chronology.js';
import { JOINED_BY_TIME_NOTE, titleOf } from '../../tools/write/actions/action.js';
import type { Coverage } from '../../tools/write/actions/coverage.js';
import { findLeftOut, type LeftOut } from '../../tools/write/actions/left-out.js';
import { OBSTACLES } from '../../tools/write/actions/taken-back.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import { changeLines, lineStyle, takeBackCommand } from '../read/action-lines.js';
import { agrees } from '../terminal/prompt.js';
import type { WriteTarget } from './write-target.js';

/*
 * A selection may have only a part of what somebody did: `revert -n shop` misses the ClusterRole
 * that the same `helm upgrade` has changed. `revert` and `undelete` warn of such parts through this
 * file, and on a terminal they offer to include them. `tools/write/actions/left-out.ts` finds the
 * parts.
 */

/** At most this many actions are named, and of each this many changes. The others are counted. */
const LISTED = { actions: 20, changes: 100 };

/** The changes that a command takes back. */
interface SelectedChanges {
  /** The source whose history has these changes. */
  readonly source: KeySource;
  /**
   * The last revision before the command began to write. The search for actions ends there, so that
   * the command's own writes do not count as one.
   */
  readonly revision?: number | undefined;
  readonly registryPrefix?: string | undefined;
  coverage(): Coverage | Promise<Coverage>;
}

/** Whether somebody sits at the terminal, and can answer a question. */
export function isAttended({ terminal, isJson }: WriteTarget): boolean {
  const { inIsTerminal, outIsTerminal, errorIsTerminal } = terminal;
  return (inIsTerminal && outIsTerminal && errorIsTerminal) === true && !isJson;
}

/** An offer needs a real run whose questions have not all been answered beforehand. */
export function canOffer(target: WriteTarget): boolean {
  return isAttended(target) && !target.isDryRun && !target.isConfirmed;
}

/** Names the parts of actions that a write leaves out, each with the command that includes them. */
export async function tellLeftOut(
  write: SelectedChanges,
  target: WriteTarget,
): Promise<LeftOut | undefined> {
  const { terminal, connection, sourceFlags } = target;
  const found = await search(write, target);
  if (found === undefined) return undefined;
  const style = { ...lineStyle(terminal, terminal.errorIsTerminal), colours: NO_COLOURS };
  for (const { action, leftOut, runs, obstacle } of found.partial.slice(-LISTED.actions)) {
    const command = takeBackCommand(runs, [...sourceFlags, ...connection]);
    const doubt = action.isJoinedByTime ? `${JOINED_BY_TIME_NOTE}\n` : '';
    terminal.error(
      `Warning: "${shownText(titleOf(action))}" seems to include changes that are not selected:\n` +
        changeLines(leftOut, LISTED.changes, style) +
        (obstacle ? `no undo: ${OBSTACLES[obstacle]}\n` : `to include it: ${command}\n${doubt}`),
    );
  }
  const more = found.partial.length - LISTED.actions;
  if (more > 0)
    terminal.error(
      `Warning: parts of ${counted(more, 'earlier action')} are not selected either; "etcdkit history --actions" shows them\n`,
    );
  if (found.uncheckedBefore > 0)
    terminal.error(
      `Before revision ${found.uncheckedBefore}, it was not checked whether the selection covers whole actions\n`,
    );
  return found;
}

/** Like {@link tellLeftOut}. Returns the revisions of the whole actions if the user wants those. */
export async function offerLeftOut(
  write: SelectedChanges,
  target: WriteTarget,
): Promise<readonly RevisionRun[] | undefined> {
  const found = await tellLeftOut(write, target);
  // There is no offer if some actions were only counted, because the user can agree only to what
  // was listed. Nor is there one if a selected change is in no action: accepting replaces the
  // selection by the revisions of the actions, so that change would be dropped.
  const count = found?.partial.length ?? 0;
  if (!found?.hasAllChosen || count === 0 || count > LISTED.actions) return undefined;
  return (await agrees(target.terminal, 'Include that?')) ? found.runs : undefined;
}

/**
 * Searches the history for the parts of actions that a write leaves out. The write does not depend
 * on the result, so a history that cannot be read causes only a warning.
 */
async function search(write: SelectedChanges, target: WriteTarget): Promise<LeftOut | undefined> {
  const { cluster, decoding, terminal } = target;
  const { source, revision, registryPrefix } = write;
  try {
    const coverage = await write.coverage();
    // Grouping changes into actions needs their times. Changes from backups come with their times,
    // so a chronology is read only for revisions that the running cluster still has.
    const live = await sourceAt(cluster, undefined);
    const { compacted } = await live.revisions();
    const isLive = source === cluster && coverage.revisions.some((one) => one > compacted);
    const from = coverage.revisions.reduce((least, one) => Math.min(least, one), Infinity);
    const to = coverage.revisions.reduce((most, one) => Math.max(most, one), 0);
    const times = { decoding, registryPrefix, revisions: { from, to } };
    let chronology = isLive ? await readChronology(live, times) : undefined;
    // A real etcd has no times, but its backups may. They are slower to read, so they come second.
    if (chronology?.evidence.length === 0 && isJoined(cluster))
      chronology = await readChronology(cluster, { ...times, listed: {} });
    return await findLeftOut(coverage, { source, cluster, until: revision, decoding, chronology });
  } catch (error) {
    // A user who may read only some keys could not take back changes of the others, so no warning
    // is needed.
    if (isRefusedCall(error)) return undefined;
    const isFailedCall = error instanceof RpcError && error.code !== GrpcCode.Canceled;
    if (!(error instanceof ToolError || isFailedCall)) throw error;
    terminal.error(
      `Warning: it is not known whether the selection covers whole actions: ${error.message}\n`,
    );
    return undefined;
  }
}
