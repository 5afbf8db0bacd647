import { createHash } from 'node:crypto';

/** The origin of a history that began without data, or whose restore no member has witnessed. */
export const NO_RESTORE = 'new';

const DIGEST_CHARACTERS = 16;
const TEXT = /^(new|\d{1,16}-[0-9a-f]{16})?\/([0-9a-f]{16})?$/;

/**
 * Identifies one history of a cluster: everything from a founding or a restore on. Cluster ids and
 * member ids cannot do that, because they are computed from the flags. A part that a member does
 * not know is undefined.
 */
export interface HistoryId {
  /** The data that the history began with: {@link NO_RESTORE}, or a {@link restoreOrigin}. */
  readonly origin?: string | undefined;
  /**
   * The digest of the first committed request. Its id contains a time, so it tells apart two
   * foundings, and two restores of one snapshot.
   */
  readonly firstRequest?: string | undefined;
}

/** @param contents describes the restored data, independently of the tool that restored it */
export function restoreOrigin(revision: number, contents: string): string {
  return `${revision}-${digest(contents)}`;
}

export function digest(data: string | Uint8Array): string {
  return createHash('sha256').update(data).digest('hex').slice(0, DIGEST_CHARACTERS);
}

export function isRestore({ origin }: HistoryId): boolean {
  return origin !== undefined && origin !== NO_RESTORE;
}

/** Whether two ids certainly belong to different histories. An unknown part proves nothing. */
export function contradict(one: HistoryId, other: HistoryId): boolean {
  return differ(one.origin, other.origin) || differ(one.firstRequest, other.firstRequest);
}

function differ(one: string | undefined, other: string | undefined): boolean {
  return one !== undefined && other !== undefined && one !== other;
}

/** Returns `ORIGIN/FIRST-REQUEST`, in which an unknown part is empty. */
export function formatHistoryId({ origin = '', firstRequest = '' }: HistoryId): string {
  return `${origin}/${firstRequest}`;
}

/** Returns undefined if the text is not an id. */
export function parseHistoryId(text: string): HistoryId | undefined {
  const match = TEXT.exec(text);
  return match === null ? undefined : { origin: match[1], firstRequest: match[2] };
}

/** Describes a history for the log. */
export function describeHistory(id: HistoryId): string {
  const { origin, firstRequest } = id;
  if (origin === undefined && firstRequest === undefined) return 'unknown';
  const text = formatHistoryId(id);
  if (!isRestore(id)) return text;
  return `${text} (restored from a snapshot at revision ${origin?.split('-')[0]})`;
}
