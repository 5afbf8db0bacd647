import { isLatest } from '../../base/recovery-target.js';
import { withOtherBackupHint } from '../../tools/backup/backup-error.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { isJoined } from '../../tools/sources/abilities.js';
import { NoChangeError } from '../../tools/sources/gaps.js';
import type { SourceRequest } from '../../tools/sources/open/open-source.js';
import { abandonedTimelines } from '../../tools/sources/open/stored-history.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import type { WantedState } from '../../tools/sources/time/time-report.js';
import { requireNoneDropped } from '../../tools/write/recovery/dropped-keys.js';
import type { SpanEnds } from '../../tools/write/recovery/runs-between.js';
import {
  chooseUndeletion,
  requireLatestState,
} from '../../tools/write/recovery/undelete-choice.js';
import type { CommandLine } from '../args/flag-set.js';
import { selectionScope } from '../kubernetes/selection-flags.js';
import { noticesOn } from '../sources/named-source.js';
import { connectedRequest, type Reader, withOpenKeys } from '../sources/open-keys.js';
import { type Dialogue, runRecovery } from './run-recovery.js';
import { writeTarget } from './write-target.js';

const NOTHING_NEW =
  'If that state is from after the loss, --time, --rev or the name of a backup chooses an earlier one.\n';

export interface Undeletion extends Pick<Dialogue, 'stateView'> {
  readonly input: CommandLine;
  /** Undefined for the cluster and its context's backups. */
  readonly request: SourceRequest | undefined;
  /** The source, if the user has named exactly one. */
  readonly location: string | undefined;
  readonly wanted: WantedState;
  readonly period: Omit<SpanEnds, 'last'>;
  readonly range: SourceRange;
  readonly selection: Selection | undefined;
  /**
   * Set by `backup restore`, which has other defaults. It takes the keys of the latest state without
   * a search for their deletion, and copies them as they are into a cluster that has no Kubernetes
   * namespaces.
   */
  readonly isRestore?: boolean;
}

/**
 * Runs `undelete`, or `backup restore` into a cluster.
 * @throws CommandFailure, also if something could not be restored
 */
export async function runUndelete(asked: Undeletion, reader: Reader): Promise<void> {
  const { input, location, wanted, range, selection, isRestore = false } = asked;
  const { session, terminal } = reader;
  const place = String(input.flags.to);
  const request = asked.request && {
    ...asked.request,
    triesOtherBackups: location !== undefined,
    namesBackup: true,
  };
  const scope = selection ? selectionScope(selection) : range;

  const undeleteFrom = async (source: KeySource): Promise<void> => {
    const { since, first } = asked.period;
    if (location !== undefined && !since && !first) requireLatestState(source);
    const opened = await writeTarget(await session.at(place), input, terminal, scope);
    // Without `--from` and `--to`, the source is the cluster itself.
    const target = request || place ? opened : { ...opened, cluster: source };
    const ifNothingFound = async (): Promise<void> => {
      if (location === undefined || !isLatest(wanted.state)) return;
      const timelines = abandonedTimelines(
        location,
        await connectedRequest(reader, request),
        scope,
      );
      await requireNoneDropped(timelines, { ...target, range, selection });
    };
    try {
      const recovery = await chooseUndeletion({
        ...target,
        ...asked,
        source,
        takesLatestState: isRestore,
        objectsIfIn: isRestore ? 'cluster' : 'source',
        onNotice: noticesOn(terminal),
      });
      const dialogue = { stateView: asked.stateView, namesBackups: request !== undefined };
      const { cutAt } = recovery;
      const report = await runRecovery(recovery, target, dialogue).finally(() => {
        if (cutAt) terminal.error(cutText(cutAt));
      });
      if (report.written > 0) return;
      if (!isRestore) await ifNothingFound();
      else if (isLatest(wanted.state)) terminal.error(NOTHING_NEW);
    } catch (error) {
      if (error instanceof NoChangeError) await ifNothingFound();
      throw location !== undefined && isJoined(source) ? withOtherBackupHint(error) : error;
    }
  };
  await withOpenKeys(reader, [request], { scope }, ([source]) => undeleteFrom(source));
}

function cutText(revision: number): string {
  return `The deletions may have begun before revision ${revision}, where the history begins; --from with a backup restores earlier ones\n`;
}
