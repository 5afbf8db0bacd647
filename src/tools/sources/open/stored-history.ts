import { backupTargets } from '../../backup/backup-location.js';
import { isLatest } from '../../backup/recovery-target.js';
import { storedChains, unpackPlan } from '../../backup/restore/recovered-snapshot.js';
import { completeMillis } from '../../backup/segments/chain.js';
import { historyParts, lineageOf } from '../../backup/segments/history-plan.js';
import { planRecovery, planWith } from '../../backup/segments/recovery-plan.js';
import type { KeySource } from '../source.js';
import { openSource, type SourceOptions, type SourceRequest, unpacking } from './open-source.js';
import { needsUnpacking } from './source-kind.js';

/** Each must be unpacked, so a mistyped name must not visit all backups of a year. */
const MAX_OLDER_BACKUPS = 30;

/** A source, and the revisions to read from it. */
interface SourcePart {
  /** Undefined for the cluster that the caller is connected to. */
  readonly source: SourceRequest | undefined;
  readonly from: number;
  /** Undefined for the current revision. */
  readonly to: number | undefined;
  /** For a backup: a time by which all these revisions were made. */
  readonly untilMillis?: number | undefined;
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
 * @throws ToolError
 */
export function storedHistory(
  location: string,
  from: number,
  options: SourceOptions,
): Promise<HistorySources | undefined> {
  const { state = {}, onNotice } = options;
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
      : await planRecovery(store, chains, { timeMillis: state.timeMillis }, settings.keys);
    const last = chains.find(({ manifest }) => manifest === plan.manifest);
    if (last === undefined) throw new Error('the plan names an unknown backup');
    const lineage = lineageOf(chains, last);
    const older = chains[chains.indexOf(last) - lineage.length]?.manifest;
    if (older !== undefined) {
      onNotice?.(
        `left out the backups up to ${older.name}, because the cluster was restored after it; --time reads them`,
      );
    }
    const to = Math.min(plan.revision, state.revision ?? Infinity);
    const planned = historyParts(lineage, { from: Math.min(Math.max(1, from), to), to });
    const parts = planned.map(({ chain, ...range }): SourcePart => {
      const partPlan = planWith(chain, Math.max(chain.manifest.revision, range.to));
      const unpack = (directory: string) =>
        unpacking(options, () => unpackPlan(store, partPlan, { ...settings, directory }));
      const name = store.locate(chain.manifest.file.name);
      const stored = { name, store: location, backup: chain.manifest.name, unpack };
      const source = { location: stored, decryptionKeys: options.decryptionKeys };
      const untilMillis = Math.max(chain.untilMillis, completeMillis(chain.manifest));
      return { source, from: Math.max(from, range.from), to: range.to, untilMillis };
    });
    const oldest = Math.min(...lineage.map(({ manifest }) => manifest.compactRevision));
    return { parts, compacted: Math.max(0, oldest), problems };
  });
}

/**
 * Yields the backups of a directory or bucket before the latest, newest first. Each is open until
 * the next is asked for. Yields none for other sources, or if a state is chosen.
 * @throws ToolError
 */
export async function* olderBackups(
  location: string,
  options: SourceOptions,
): AsyncGenerator<KeySource> {
  if (!isLatest(options.state ?? {}) || !(await needsUnpacking(location))) return;
  const { parts = [], problems = [] } = (await storedHistory(location, 0, options)) ?? {};
  for (const problem of problems) options.onNotice?.(`Warning: ${problem}`);
  for (const { source } of parts.toReversed().slice(1, 1 + MAX_OLDER_BACKUPS)) {
    if (source === undefined) continue;
    const backup = await openSource(source);
    try {
      options.onNotice?.(`looking in the older backup ${backup.name}`);
      yield await backup.keys({ checksHash: false });
    } finally {
      await backup.close();
    }
  }
}

/**
 * Whether a location has backups with manifests, so that a time chooses which of them is read.
 * @throws ToolError
 */
export async function hasManifests(location: string): Promise<boolean> {
  if (!(await needsUnpacking(location))) return false;
  return unpacking({}, async () => (await backupTargets(location))[0]?.manifest !== undefined);
}
