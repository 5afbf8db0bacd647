import { nodeFs } from '../../platform/node-fs.js';
import { temporaryDirectory } from '../../platform/temporary-directory.js';
import { CommandFailure, ExitCode } from '../exit.js';

export interface RevisionRange {
  /** Undefined means the oldest revision that has not been compacted. */
  readonly from: number | undefined;
  readonly to: number;
}

/**
 * Parses the value of `--rev`: `N`, `N..M`, `N..` or `..M`.
 * @throws CommandFailure
 */
export function revisionRange(text: string): RevisionRange {
  const [, from = '', dots, to = ''] = /^(\d*)(\.\.)?(\d*)$/.exec(text) ?? [];
  const first = from === '' ? undefined : Number(from);
  const last = dots === undefined ? first : to === '' ? Number.POSITIVE_INFINITY : Number(to);
  if (last !== undefined && last >= (first ?? 0)) return { from: first, to: last };
  const message = '--rev must be a revision or a range such as 1200..1300';
  throw new CommandFailure(ExitCode.BadArguments, message);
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
  const { openSource } = await import('../../sources/open-source.js');
  const { entryRevisions } = await import('../../sources/entry-revisions.js');
  const temporary = await temporaryDirectory('etcdkit-');
  try {
    const source = await openSource(path, {
      fs: nodeFs,
      temporary: temporary.path,
      connect: () =>
        Promise.reject(new CommandFailure(ExitCode.Error, `${path}: no such directory`)),
    });
    try {
      const { current, compacted } = await source.revisions();
      const from = range.from ?? compacted + 1;
      const problem =
        from <= compacted
          ? `revision ${from} is compacted, so its entry can no longer be found; the first revision left is ${compacted + 1}`
          : from > current
            ? `revision ${from} does not exist yet; the current one is ${current}`
            : undefined;
      if (problem !== undefined) throw new CommandFailure(ExitCode.Error, problem);
      return await entryRevisions(nodeFs, path, source, from, range.to).catch((error) => {
        if (!(error instanceof RangeError)) throw error;
        throw new CommandFailure(ExitCode.Error, error.message, { cause: error });
      });
    } finally {
      await source.close();
    }
  } finally {
    await temporary.remove();
  }
}
