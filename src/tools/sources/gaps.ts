import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { extendTo, hasLog, isJoined, isUncertainAt, partsIn } from './abilities.js';
import {
  type Gap,
  type KeySource,
  keyAt,
  type RevisionSpan,
  type SourceChange,
  type SourceRange,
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

  constructor(revision: number, gap: Gap) {
    const { from, to, isSkipped } = gap;
    const message = isSkipped
      ? `revision ${revision} is not on this timeline: a restore of revision ${from - 1} has bumped it to ${to}`
      : `the keys of revision ${revision} are not known: the history has a gap at ${spanText(gap)}`;
    const hint = isSkipped
      ? '--from with --timeline reads the timeline that the restore has left; "etcdkit backup list" shows it'
      : `the revisions ${from - 1} and ${to} can be read, and ${from}..${to} can be reverted as a whole`;
    super('failed', message, { hint });
    this.gap = gap;
  }
}

/** A search has gone through the whole history, and has not found the wanted change. */
export class NoChangeError extends ToolError {}

/** A log has the change of a key, but not the value that it replaced. */
export class UnknownValueError extends ToolError {
  constructor({ name }: KeySource, key: Buffer, revision: number) {
    const message = `the WAL of ${name} does not show what ${shownKey(key)} was at revision ${revision}`;
    super('failed', message, { hint: 'another --from adds a backup of that time' });
  }
}

/**
 * Call it before a single key is read as a part of a state, because a log answers such a read with
 * no key if it does not show the value.
 * @throws UnknownValueError
 */
export async function requireKnownKey(
  source: KeySource,
  range: SourceRange,
  revision: number,
): Promise<void> {
  if (range.rangeEnd.length > 0 || !(await isUncertainAt(source, range, revision))) return;
  if ((await keyAt(source, range.key, revision)) === undefined)
    throw new UnknownValueError(source, range.key, revision);
}

/**
 * Returns undefined instead of failing, if a joined history does not know the answer to a read. The
 * result then looks as if the key had not existed. So use this only for values that are displayed,
 * and never to decide what is written.
 */
export function unlessUnknown<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    // `Compacted` occurs if the oldest backup has turned out to be unreadable during the read. The
    // history then begins later, which is a shortfall of the source.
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

/** Like {@link gapsIn}, but only those that may hide changes. */
export function lossesIn({ gaps = [] }: SourceRevisions, from = 0, to = Infinity): RevisionSpan[] {
  return clipped(gaps, from, to).filter(({ isSkipped }) => !isSkipped);
}

/**
 * Returns the gap because of which the state at a revision cannot be read, or undefined. The state
 * at the last revision of a gap is known, so that revision has no such gap.
 */
export function gapAround({ gaps = [] }: SourceRevisions, revision: number): Gap | undefined {
  return gaps.find(({ from, to }) => from <= revision && revision < to);
}

/**
 * Returns the revision of the last readable state before a change. For the net change of a gap,
 * that is the revision before the gap.
 */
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
 * Makes the changes from the revision `from` on readable, by opening backups and logs as needed.
 * Without `from`, that is all that is left in any of them.
 */
export async function reachBack(source: KeySource, from = 0): Promise<void> {
  if (from === 0 && hasLog(source)) await source.supplement();
  else await extendTo(source, Math.max(0, from - 1));
}
