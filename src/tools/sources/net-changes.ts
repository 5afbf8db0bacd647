import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { compareKey } from '../../base/history-match.js';
import { joinKeys } from '../../base/key-join.js';
import { ToolError } from '../../base/tool-error.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { deletionOf } from '../files/keys/changes.js';
import { isUncertainAt } from './abilities.js';
import { narrowPages } from './narrow-pages.js';
import { keyAt, type RevisionSpan, type SourceChange, type SourceRange } from './source.js';
import type { SourceState } from './source-diff.js';

/*
 * Works out changes from states, where the changes themselves are lost. Across a gap in a history,
 * the difference between the states on both sides is the *net change*: for each key its last put,
 * or its deletion. Comparing two states also shows whether they can belong to one history at all.
 */

/** Number of keys that are read at the same time. */
const BATCH_KEYS = 32;
/**
 * Maximum number of keys that may differ across a gap. There is a limit because these keys are
 * sorted by revision in memory.
 */
const MAX_KEYS = 5_000_000;

/** Two sources do not belong to one history. */
export class OtherHistoryError extends ToolError {
  override readonly name = 'OtherHistoryError';

  constructor(one: string, other: string, reason: string) {
    super('failed', `${one} and ${other} are not one history: ${reason}`, {
      hint: 'they are from two clusters, or from before and after a restore; "history", "diff" and "undelete" read either one with --from. If no backup was made since a restore, the next one usually joins the cluster with its store again',
    });
  }
}

/** Yields the keys of a state without their values. */
export async function* keysOf(
  { source, revision }: SourceState,
  range: SourceRange,
): AsyncGenerator<KeyValue> {
  for await (const page of narrowPages(source, { range, revision, keysOnly: true }))
    yield* page.keyValues;
}

/**
 * Yields how the keys differ between the states around a gap, as changes in revision order.
 * @param wanted limits the revisions. A deletion counts as made at the end of the gap.
 * @throws OtherHistoryError
 */
export async function* netChanges(
  early: SourceState,
  late: SourceState,
  range: SourceRange,
  wanted: RevisionSpan,
): AsyncGenerator<SourceChange[]> {
  const gap = { from: early.revision + 1, to: late.revision };
  const found = new ChangedKeys(wanted);
  const pairs = joinKeys(keysOf(early, range), keysOf(late, range), 'value');
  for await (const { key, before, after } of pairs) {
    const evidence = compareKey({ key, before, after, revision: early.revision, isLater: true });
    const isContradiction = evidence?.kind === 'contradiction';
    // A state that was rebuilt from a log may lack a key that was written before the log begins.
    // That is neither a deletion nor a contradiction.
    if ((isContradiction || after === undefined) && (await isUncertainIn([early, late], key)))
      continue;
    if (isContradiction)
      throw new OtherHistoryError(early.source.name, late.source.name, evidence.reason);
    found.add(key, after?.modRevision ?? gap.to);
  }
  for await (const changes of found.read(late)) yield changes.map((change) => ({ ...change, gap }));
}

/**
 * Yields the last put of each key of a state, if it was made in the wanted revisions. That is all
 * that a compacted state tells about the changes before it.
 */
export async function* lastPuts(
  state: SourceState,
  range: SourceRange,
  wanted: RevisionSpan,
): AsyncGenerator<SourceChange[]> {
  const gap = { from: wanted.from, to: state.revision };
  const found = new ChangedKeys(wanted);
  for await (const { key, modRevision } of keysOf(state, range)) found.add(key, modRevision);
  for await (const changes of found.read(state))
    yield changes.map((change) => ({ ...change, gap }));
}

/**
 * Whether the key may be missing or wrong in one of the states, because that state was rebuilt from
 * a log that does not show the key's value.
 */
export async function isUncertainIn(states: readonly SourceState[], key: Buffer): Promise<boolean> {
  const range = { key, rangeEnd: Buffer.alloc(0) };
  for (const { source, revision } of states)
    if (await isUncertainAt(source, range, revision)) return true;
  return false;
}

/** Collects changed keys in key order, and reads their values in revision order. */
class ChangedKeys {
  readonly #wanted: RevisionSpan;
  readonly #keys: [key: KeyText, revision: number][] = [];

  constructor(wanted: RevisionSpan) {
    this.#wanted = wanted;
  }

  add(key: Buffer, revision: number): void {
    if (revision < this.#wanted.from || revision > this.#wanted.to) return;
    if (this.#keys.push([keyText(key), revision]) <= MAX_KEYS) return;
    throw new ToolError('failed', `more than ${MAX_KEYS} keys have changed in a gap`, {
      hint: 'read them in parts, by longer prefixes',
    });
  }

  async *read({ source, revision }: SourceState): AsyncGenerator<SourceChange[]> {
    this.#keys.sort(([, a], [, b]) => a - b);
    for (let at = 0; at < this.#keys.length; at += BATCH_KEYS) {
      const reads = this.#keys.slice(at, at + BATCH_KEYS).map(async ([text]) => {
        const key = keyBytes(text);
        const keyValue = await keyAt(source, key, revision);
        return keyValue ? { isDelete: false, keyValue } : deletionOf(key, revision);
      });
      yield await Promise.all(reads);
    }
  }
}
