import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { KeySource } from '../../tools/sources/source.js';
import { requireSound } from '../../tools/sources/source-damage.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';

export interface RevisionRange {
  /** Undefined means the oldest revision that has not been compacted. */
  readonly from: number | undefined;
  readonly to: number;
}

/** The flags that select entries by the revisions that they made. */
export const REVISION_FLAGS = {
  rev: valueFlag('string', '', 'entries that made these revisions: 1200, 1200..1300 or 1200..'),
  'start-rev': valueFlag('uint', '0', 'entries that made this revision or a later one'),
  'end-rev': valueFlag('uint', '0', 'entries that made this revision or an earlier one'),
};

/**
 * Returns undefined if the flags name no revisions.
 * @throws CommandFailure
 */
export function chosenRevisions(
  flags: FlagValues<typeof REVISION_FLAGS>,
): RevisionRange | undefined {
  const from = Number(flags['start-rev']) || undefined;
  const to = Number(flags['end-rev']) || Number.POSITIVE_INFINITY;
  if (from === undefined && flags['end-rev'] === 0n) {
    return flags.rev === '' ? undefined : revisionRange(flags.rev);
  }
  if (flags.rev !== '') throw badArguments('--rev excludes --start-rev and --end-rev');
  if (to >= (from ?? 0)) return { from, to };
  throw badArguments('--end-rev must not be below --start-rev');
}

/**
 * Parses the value of `--rev`: `N`, `N..M`, `N..` or `..M`.
 * @throws CommandFailure
 */
function revisionRange(text: string): RevisionRange {
  const [, from = '', dots, to = ''] = /^(\d*)(\.\.)?(\d*)$/.exec(text) ?? [];
  const first = from === '' ? undefined : Number(from);
  const last = dots === undefined ? first : to === '' ? Number.POSITIVE_INFINITY : Number(to);
  if (last !== undefined && last >= (first ?? 0)) return { from: first, to: last };
  const message = '--rev must be a revision or a range such as 1200..1300';
  throw badArguments(message);
}

/**
 * Returns a map from the index of a log entry to the revision that the entry created.
 * @param path a data directory or WAL directory
 * @throws CommandFailure if the revisions are compacted, do not exist yet, or are too many
 */
export async function revisionsInLog(
  path: string,
  range: RevisionRange,
): Promise<ReadonlyMap<number, number>> {
  const { entryRevisions } = await import('../../tools/sources/entry-revisions.js');
  return withSourceOfLog(path, async (source) => {
    const { current, compacted } = await source.revisions();
    const from = range.from ?? compacted + 1;
    const problem =
      from <= compacted
        ? `revision ${from} is compacted, so its entry can no longer be found; the first revision left is ${compacted + 1}`
        : from > current
          ? `revision ${from} does not exist yet; the current one is ${current}`
          : undefined;
    if (problem !== undefined) throw new CommandFailure(ExitCode.Error, problem);
    const found = await entryRevisions(nodeFs, path, source, from, range.to).catch(
      async (error) => {
        await requireSound(source);
        if (!(error instanceof RangeError)) throw error;
        throw new CommandFailure(ExitCode.Error, error.message, { cause: error });
      },
    );
    await requireSound(source);
    return found;
  });
}

/**
 * Runs `work` with the keys that belong to a log.
 * @param path a data directory or WAL directory
 */
export async function withSourceOfLog<T>(
  path: string,
  work: (source: KeySource) => Promise<T>,
): Promise<T> {
  const { withSource } = await import('../../tools/open/open-source.js');
  return withSource({ location: path }, async (source) =>
    work(await source.keys({ checksHash: false })),
  );
}
