import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { extendTo, isJoined, partsIn } from './abilities.js';
import {
  type KeySource,
  keyAt,
  type RevisionSpan,
  type SourceChange,
  type SourceRevisions,
} from './source.js';

/*
 * A joined history may have gaps: ranges of revisions whose changes no source has. If one backup
 * ends at revision 200 and the next was made at 300, the gap is 201 to 300. The states 200 and 300
 * can be read, and those between them cannot.
 *
 * This file has the errors for reads that need something unknown, and the functions with which
 * operations find their way around gaps.
 */

/** A state was asked for that lies inside a gap. */
export class GapError extends ToolError {
  override readonly name = 'GapError';
  readonly gap: RevisionSpan;

  constructor(revision: number, gap: RevisionSpan) {
    const { from, to } = gap;
    const message = `the keys of revision ${revision} are not known: the history has a gap at ${spanText(gap)}`;
    super('failed', message, {
      hint: `the revisions ${from - 1} and ${to} can be read, and ${from}..${to} can be taken back as a whole`,
    });
    this.gap = gap;
  }
}

/** A log has the change of a key, but not the value that it replaced. */
export class UnknownValueError extends ToolError {
  constructor({ name }: KeySource, key: Buffer, revision: number) {
    const message = `the log of ${name} does not tell what ${shownKey(key)} was at revision ${revision}`;
    super('failed', message, { hint: 'a further --from adds a backup of that time' });
  }
}

/**
 * Turns the error of a read that a joined history cannot answer into undefined. That looks like an
 * absent key, so use it only for what is shown, and never to decide a write.
 */
export function unlessUnknown<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    // A backup may have been left out during the read, with a warning.
    const isLost = error instanceof GapError || isEtcdError(error, 'Compacted');
    if (isLost || error instanceof UnknownValueError) return undefined;
    throw error;
  });
}

/**
 * Like `keyAt`, but also returns undefined if a joined history does not know the key at that
 * revision. See {@link unlessUnknown}.
 */
export function knownKey(
  source: KeySource,
  key: Buffer,
  revision: number,
): Promise<KeyValue | undefined> {
  const reading = keyAt(source, key, revision);
  return isJoined(source) ? unlessUnknown(reading) : reading;
}

export function spanText({ from, to }: RevisionSpan): string {
  return from === to ? `revision ${from}` : `revisions ${from} to ${to}`;
}

/** Returns the parts of spans that lie between two revisions. */
export function clipped<Span extends RevisionSpan>(
  spans: readonly Span[],
  from: number,
  to: number,
): Span[] {
  return spans
    .map((span) => ({ ...span, from: Math.max(from, span.from), to: Math.min(to, span.to) }))
    .filter((span) => span.from <= span.to);
}

export function gapsIn({ gaps = [] }: SourceRevisions, from: number, to: number): RevisionSpan[] {
  return clipped(gaps, from, to);
}

/** Returns the gap that hides the keys of a revision. */
export function gapAround(
  { gaps = [] }: SourceRevisions,
  revision: number,
): RevisionSpan | undefined {
  return gaps.find(({ from, to }) => from <= revision && revision < to);
}

/** Returns the last state before a change that can be read. */
export function revisionBefore({ gap, keyValue }: SourceChange): number {
  return (gap?.from ?? keyValue.modRevision) - 1;
}

/** @throws GapError if a run of revisions begins or ends inside a gap */
export function requireStates(
  revisions: SourceRevisions,
  runs: readonly { readonly first: number; readonly last: number }[],
): void {
  for (const revision of runs.flatMap(({ first, last }) => [first - 1, last])) {
    const gap = gapAround(revisions, revision);
    if (gap !== undefined) throw new GapError(revision, gap);
  }
}

/**
 * Yields all revisions of a history, newest first, in spans that each come from one place. Backups
 * and logs are opened only when the caller gets that far, so a search that ends early never touches
 * them.
 */
export async function* newestFirst(source: KeySource): AsyncGenerator<RevisionSpan> {
  let { current: to, compacted } = await source.revisions();
  while (to > 1) {
    if (to <= compacted || partsIn(source, to, to)[0]?.isGap) {
      await extendTo(source, to - 1);
      ({ compacted } = await source.revisions());
      if (to <= compacted) return;
    }
    const from = partsIn(source, 0, to).at(-1)?.from ?? compacted + 1;
    yield { from, to };
    to = from - 1;
  }
}

/**
 * Makes the changes from a revision on readable. If no revision is given, a joined history is
 * opened in full. A single data directory then offers only the history in its database, because
 * reading its log as well is slow.
 */
export async function reachBack(source: KeySource, from = 0): Promise<void> {
  if (from > 0 || isJoined(source)) await extendTo(source, Math.max(0, from - 1));
}
