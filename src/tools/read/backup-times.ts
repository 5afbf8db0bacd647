import { firstIndex } from '../../base/sorted-keys.js';
import type { TimeEvidence, TimeSpan } from '../../base/time-span.js';
import { ToolError } from '../../base/tool-error.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import { BackupKeyError } from '../encryption/encryption-keys.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';
import { storedTimesOfLog } from '../sources/open/log-backups.js';
import type { SourceOptions } from '../sources/open/open-source.js';
import type { TimesRequest } from '../sources/source.js';

/** The stores whose backups may date the entries of a log, and how to read them. */
export interface LogBackups extends Pick<SourceOptions, 'decryptionKeys' | 'maxBytes'> {
  /** It is an error if one of these cannot be used. */
  readonly named: readonly string[];
  /** One of these is left out if it cannot be used. */
  readonly ofContext: readonly string[];
}

const KEY_HINT =
  'the key comes from the context: "etcdkit context set" takes --identity or --passphrase-file, and --context names it';

/**
 * Returns what backups tell about the times of a log's entries. Their indexes take the place of
 * revisions.
 * @throws ToolError
 */
export async function backupTimes(
  log: MemberLog,
  { named, ofContext, ...access }: LogBackups,
  request: TimesRequest,
  onNotice: (line: string) => void,
): Promise<TimeEvidence> {
  const found: TimeSpan[][] = [];
  for (const store of new Set([...named, ...ofContext])) {
    try {
      found.push(await storedTimesOfLog(log, store, { ...access, ...request }));
    } catch (error) {
      if (!(error instanceof ToolError)) throw error;
      const message = withoutUrlSecrets(`no times are taken from ${store}: ${error.message}`);
      // The usual hint names flags that the commands for a log do not have.
      const hint = error.cause instanceof BackupKeyError ? KEY_HINT : error.hint;
      if (named.includes(store)) throw new ToolError(error.kind, message, { cause: error, hint });
      onNotice(`Warning: ${message}${hint === undefined ? '' : `; ${hint}`}`);
    }
  }
  const spans = spansOfEntries(found.flat(), log, await log.outcomes());
  return { name: 'the backups', spans };
}

/**
 * Turns the times of revisions into those of entries. Where the log does not show which entry has
 * made a revision, each bound goes to the nearest entry for which it certainly holds.
 */
function spansOfEntries(
  spans: readonly TimeSpan[],
  { reader: { outline } }: MemberLog,
  outcomes: LogOutcomes,
): TimeSpan[] {
  const indexes: number[] = [];
  for (let index = outline.firstIndex; index <= outline.lastIndex; index++)
    if (outcomes.revisionsAround(index) !== undefined) indexes.push(index);
  const highestBefore = (index: number) => outcomes.revisionsAround(index)?.[0].high ?? Infinity;
  const lowestAfter = (index: number) => outcomes.revisionsAround(index)?.[1].low ?? 0;
  return spans.flatMap(({ notBefore, notAfter, ...revisions }) => {
    const first = indexes[firstIndex(indexes, (index) => lowestAfter(index) >= revisions.first)];
    const last =
      indexes[firstIndex(indexes, (index) => highestBefore(index) >= revisions.last) - 1];
    if (first !== undefined && last !== undefined && first <= last)
      return { first, last, notBefore, notAfter };
    return [
      ...(first === undefined ? [] : [{ first, last: first, notBefore, notAfter: Infinity }]),
      ...(last === undefined ? [] : [{ first: last, last, notBefore: 0, notAfter }]),
    ];
  });
}
