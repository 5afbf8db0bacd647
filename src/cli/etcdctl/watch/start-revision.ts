/** Lets `watch --since` begin at a time, although etcd's watches can only begin at a revision. */

import type { WatchOptions } from '../../../client/watcher.js';
import { ClusterSource } from '../../../tools/sources/cluster-source.js';
import type { Moment } from '../../../tools/sources/time/moment.js';
import { TimeReport } from '../../../tools/sources/time/time-report.js';
import type { ClientContext } from '../../bases/client-command.js';
import { decodeOptions } from '../../decoding/decode-flags.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { noticesOn } from '../../sources/named-source.js';
import type { Terminal } from '../../terminal/terminal.js';

/**
 * Returns the first revision that may have been made after a time.
 * @param flags the command's flags, which say how to decrypt Kubernetes objects. The timestamps in
 *   such objects help to date revisions.
 * @throws CommandFailure if that revision is compacted, so that the watch would miss changes
 */
export async function firstRevisionAfter(
  since: Moment,
  { key, rangeEnd = '' }: WatchOptions,
  { client, session }: ClientContext,
  { terminal, flags }: { terminal: Terminal; flags: Readonly<Record<string, unknown>> },
): Promise<number> {
  const scope = { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) };
  const name = session.endpoints.join();
  const onNotice = noticesOn(terminal);
  const source = new ClusterSource({
    client,
    name,
    scope,
    callOptions: () => session.deadline(),
    onNotice,
  });
  const decoding = await decodeOptions(flags);
  const times = await TimeReport.of(source, { onNotice, decoding }, since).finally(() =>
    source.close(),
  );
  // If the time cannot be narrowed down to one revision, begin with the earliest that it may be.
  // Showing one change too many is better than missing one.
  const { low } = times.around(since, '--since');
  const { compacted } = await source.revisions();
  if (low >= compacted) return low + 1;
  throw new CommandFailure(
    ExitCode.Interrupted,
    `the changes up to revision ${compacted} are compacted`,
    {
      hint: `--rev ${compacted + 1} starts at the oldest remaining change, and "etcdkit history" also reads backups and WALs`,
    },
  );
}
