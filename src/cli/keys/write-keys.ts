import { boolFlag, type FlagValues } from '../../base/flags/declaration.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { bulkWrite, type GuardedWrite, type WriteResult } from '../../client/bulk-write.js';
import { LeaseCopies } from '../../tools/sources/lease-copies.js';
import type { KeySource } from '../../tools/sources/source.js';
import { callFailure, type Session } from '../connection/session.js';
import { CommandFailure } from '../exit.js';
import { JsonObject } from '../printers/go-json.js';
import { ProgressLine } from '../terminal/progress-line.js';
import type { Terminal } from '../terminal/terminal.js';

/** The flags of the commands that write many keys. */
export const WRITE_FLAGS = {
  overwrite: boolFlag('also overwrite keys that were changed since'),
  'without-leases': boolFlag(
    'write keys whose lease is gone without a lease, so that they stay until they are deleted',
  ),
  'dry-run': boolFlag('write nothing; say what would be written'),
};

/** Number of keys for each write result. */
export interface WriteCounts extends Record<WriteResult, number> {
  /** Number of leases that were granted; undefined if no leases are carried. */
  grantedLeases?: number | undefined;
}

/**
 * Writes keys with {@link bulkWrite}, shows the progress, and counts the results.
 * @param leaseSource if given, its leases are granted where the cluster lacks them
 * @throws the error of a failed call or, if some keys were already written, a CommandFailure whose
 *   hint says how many
 */
export async function writeKeys(
  writes: AsyncIterable<readonly GuardedWrite[]>,
  session: Session,
  terminal: Terminal,
  flags: FlagValues<typeof WRITE_FLAGS>,
  leaseSource?: KeySource,
): Promise<WriteCounts> {
  const counts: WriteCounts = { written: 0, unchanged: 0, newer: 0, 'no-lease': 0 };
  const { kv, lease } = await session.client();
  const progress = new ProgressLine(terminal, nodeClock, 'writing');
  const options = {
    kv,
    lease,
    isDryRun: flags['dry-run'],
    dropsLostLeases: flags['without-leases'],
    callOptions: () => session.deadline(),
  };
  const leases = leaseSource && new LeaseCopies(leaseSource, options);
  try {
    for await (const outcomes of bulkWrite(writes, { ...options, supplyLease: leases?.supply })) {
      for (const { result } of outcomes) counts[result]++;
      progress.update(0, 0, keys(counts.written));
    }
    return { ...counts, grantedLeases: leases?.granted };
  } catch (error) {
    if (counts.written === 0 || flags['dry-run']) throw error;
    const { exitCode, message, cause, hint } = callFailure(error);
    const done = `${keys(counts.written)} written before; the command can be repeated`;
    const hints = hint === undefined ? done : `${hint}\n${done}`;
    throw new CommandFailure(exitCode, message, { cause, hint: hints });
  } finally {
    progress.end();
  }
}

/**
 * Returns one line with the number of written keys, followed by lines that say why other keys were
 * not written.
 */
export function countsText(counts: WriteCounts, done: string): string {
  const { written, unchanged, newer } = counts;
  const lost = counts['no-lease'];
  const lines = [`${keys(written)} ${done}`];
  if (counts.grantedLeases) lines.push(`leases ${done}: ${counts.grantedLeases}`);
  if (unchanged > 0) lines.push(`already as wanted: ${keys(unchanged)}`);
  if (newer > 0) lines.push(`kept because changed since: ${keys(newer)} (see --overwrite)`);
  if (lost > 0)
    lines.push(`left out because the lease is gone: ${keys(lost)} (see --without-leases)`);
  return `${lines.join('\n')}\n`;
}

/** @param kubernetes the reports on restored Kubernetes objects, as JSON */
export function countsJson(counts: WriteCounts, kubernetes?: string): string {
  const json = new JsonObject()
    .requiredNumber('written', counts.written)
    .requiredNumber('unchanged', counts.unchanged)
    .requiredNumber('newer', counts.newer)
    .requiredNumber('without_lease', counts['no-lease'])
    .raw('granted_leases', counts.grantedLeases?.toString())
    .raw('kubernetes', kubernetes);
  return `${json}\n`;
}

function keys(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`;
}
