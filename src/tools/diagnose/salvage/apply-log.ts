import { isAppliedKind } from '../../../member/apply/requests.js';
import { decodeLoggedRequest, StoreWriteError } from '../../../member/apply/store-request.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { EntryType } from '../../../raft/types.js';
import type { LogEntry, LogReader } from '../../logs/log-reader.js';
import { InexactReplay } from './inexact-replay.js';
import { type Losses, rangeText } from './losses.js';
import type { SalvagedState } from './salvaged-state.js';

export interface LogApplication {
  readonly log: LogReader | undefined;
  readonly losses: Losses;
  /** Whether the member is the only voter, which commits every entry that it has written. */
  readonly isOnlyVoter: boolean;
  readonly signal: AbortSignal | undefined;
}

/** The entries `from` to `to` were applied, except for the lost ones. */
export interface AppliedRange {
  readonly from: number;
  readonly to: number;
}

/**
 * Applies the entries after `after`, and goes on behind missing ones.
 * @param lacking keys for which earlier entries are applied again; see `Comparison`
 * @returns undefined if there was no entry to apply
 */
export async function applyLog(
  state: SalvagedState,
  { log, losses, isOnlyVoter, signal }: LogApplication,
  after: number,
  { upTo, lacking = new Map() }: { upTo?: number; lacking?: ReadonlyMap<number, number> } = {},
): Promise<AppliedRange | undefined> {
  let inexact: InexactReplay | undefined;
  let first: number | undefined;
  let last = after;
  const take = async (entry: LogEntry): Promise<void> => {
    signal?.throwIfAborted();
    const { index, status } = entry;
    if (!entry.isVerified) return;
    if (index <= after) {
      inexact ??= new InexactReplay(state, losses);
      await inexact.applyAgain(entry, lacking);
      return;
    }
    const content = contentOf(entry);
    if (content === 'unknown') return;
    if (index > last + 1) losses.add('entries', gapText(last + 1, index - 1), state.revision);
    const isCertain = status === 'committed' || (status === 'pending' && isOnlyVoter);
    if (!isCertain && !losses.hasLostChanges) {
      const text = `entries from ${index} on were applied, although they may not have been committed`;
      losses.add('entries', text, state.revision);
    }
    first ??= index;
    last = index;
    if (content === 'v2') losses.add('v2-store', 'the keys of the v2 store are left out');
    else if (!losses.hasLostChanges) await state.apply(entry);
    else {
      inexact ??= new InexactReplay(state, losses);
      await inexact.apply(entry);
    }
  };
  let from = after + 1;
  for (const index of lacking.values()) from = Math.min(from, index);
  await log?.entries(take, { from, to: upTo });
  inexact?.finish();
  const end = Math.min(upTo ?? Number.POSITIVE_INFINITY, log?.outline.lastIndex ?? 0);
  if (end > last) losses.add('entries', gapText(last + 1, end), state.revision);
  return first === undefined ? undefined : { from: first, to: last };
}

function gapText(from: number, to: number): string {
  return `${rangeText('entry', 'entries', from, to)} of the log cannot be read, and no database has the changes`;
}

function contentOf({ type, data }: LogEntry): 'known' | 'unknown' | 'v2' {
  if (type !== EntryType.Normal || data.length === 0) return 'known';
  try {
    const request = decodeLoggedRequest(data);
    return request === undefined || isAppliedKind(request.kind) ? 'known' : 'unknown';
  } catch (error) {
    if (error instanceof StoreWriteError) return 'v2';
    if (error instanceof DecodeError) return 'unknown';
    throw error;
  }
}
