import { historyParts, lineageOf } from '../../tools/backup/segments/history-plan.js';
import { planWith } from '../../tools/backup/segments/recovery-plan.js';
import { backupTargets } from './backup-location.js';
import { type NamedSource, type SourceOptions, unpacking } from './named-source.js';
import { planState, storedChains, unpackPlan } from './recovered-snapshot.js';

/** A source, and the revisions to read from it. */
export interface SourcePart {
  /** Undefined for the cluster of `--endpoints`. */
  readonly source: NamedSource | undefined;
  readonly from: number;
  /** Undefined for the current revision. */
  readonly to: number | undefined;
}

/** What `history` reads. */
export interface HistorySources {
  readonly parts: readonly SourcePart[];
  /** The compacted revision of the oldest backup. Undefined for a single source. */
  readonly compacted?: number | undefined;
  /** Says which backups cannot be read. Their changes may be missing. */
  readonly problems: readonly string[];
}

/**
 * Returns the backups in a directory or bucket that together have the changes from a revision up
 * to the chosen state, oldest first. Returns undefined if the location is a single file.
 * @throws CommandFailure
 */
export function storedHistory(
  location: string,
  from: number,
  options: SourceOptions,
): Promise<HistorySources | undefined> {
  const { state = {}, terminal } = options;
  return unpacking(options, async (settings) => {
    const targets = await backupTargets(location);
    const [first] = targets;
    if (first === undefined || first.manifest === undefined || first.isNamed) return undefined;
    const { store } = first;
    const problems = targets.flatMap(({ name, manifest }) =>
      manifest instanceof Error ? [`the backup ${name} is left out: ${manifest.message}`] : [],
    );
    const chains = await storedChains(location, targets);
    // A revision only limits the list, so it may lie in a gap or beyond the last backup.
    const newest = chains.at(-1);
    const isStored = newest !== undefined && (state.revision ?? Infinity) <= newest.end.revision;
    const plan = isStored
      ? planWith(newest, state.revision ?? 0)
      : await planState(store, chains, { timeMillis: state.timeMillis }, settings.keys);
    const last = chains.find(({ manifest }) => manifest === plan.manifest);
    if (last === undefined) throw new Error('the plan names an unknown backup');
    const lineage = lineageOf(chains, last);
    const older = chains[chains.indexOf(last) - lineage.length]?.manifest;
    if (older !== undefined) {
      terminal.error(
        `left out the backups up to ${older.name}, because the cluster was restored after it; --time reads them\n`,
      );
    }
    const to = Math.min(plan.revision, state.revision ?? Infinity);
    const planned = historyParts(lineage, { from: Math.min(Math.max(1, from), to), to });
    const parts = planned.map(({ chain, ...range }): SourcePart => {
      const partPlan = planWith(chain, Math.max(chain.manifest.revision, range.to));
      const localPath: NamedSource['localPath'] = (directory) =>
        unpacking(options, async () =>
          unpackPlan(store, partPlan, { ...settings, directory: await directory() }),
        );
      const name = store.locate(chain.manifest.file.name);
      return { source: { name, localPath }, from: Math.max(from, range.from), to: range.to };
    });
    const oldest = Math.min(...lineage.map(({ manifest }) => manifest.compactRevision));
    return { parts, compacted: Math.max(0, oldest), problems };
  });
}
