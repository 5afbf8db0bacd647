import { counted } from '../../../base/counted.js';
import { quoteGo } from '../../../base/go-format.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { keyAt } from '../../sources/source.js';
import { isRefusal } from './errors.js';
import type { Position } from './position.js';
import { mirroredPairs, type Sides } from './sides.js';

/** So many doubtful keys are named. */
const SHOWN_KEYS = 3;

/**
 * Where a key that only the destination has comes from:
 * - `mirrored`: the source had it, and has deleted it.
 * - `own`: somebody else has written it while the mirror existed.
 * - `older`: it was there before the mirror, which leaves an equal key as it is.
 * - `unknown`: both clusters have compacted the revisions that would tell.
 */
type Origin = 'mirrored' | 'own' | 'older' | 'unknown';

interface Survey {
  /** The number of keys for which {@link ExtraKeys.isLeftOver} holds. */
  readonly leftOver: number;
  readonly shortfalls: readonly Shortfall[];
}

/**
 * A mirror that compares both sides has not seen the source's deletions. A key that only the
 * destination has may then be left over from the source, and must go, or be the destination's own,
 * and must stay. This class tells them apart, for a mirror without `--delete-extra`.
 */
export class ExtraKeys {
  readonly #sides: Sides;
  readonly #position: Position;
  readonly #firstRevision: number;
  #isSourceCompacted = false;
  /** The destination's history is known to be compacted up to here. */
  #compactedRevision = 0;

  /**
   * @param position what the mirror had copied before this comparison
   * @param firstRevision the mirror has written nothing before this revision of the destination
   */
  constructor(sides: Sides, position: Position, firstRevision: number) {
    this.#sides = sides;
    this.#position = position;
    this.#firstRevision = firstRevision;
  }

  /** Judges all extra keys, and writes nothing. */
  async survey(revision: number): Promise<Survey> {
    const { revision: copied, keyCount, state } = this.#position;
    const isExact = state === 'exact';
    const counts = { mirrored: 0, own: 0, older: 0, unknown: 0 };
    const examples: Record<Origin, Buffer[]> = { mirrored: [], own: [], older: [], unknown: [] };
    // Counts down to the number of copied keys that the source has deleted for good.
    let deleted = keyCount;
    for await (const { key, before, after } of mirroredPairs(this.#sides, revision)) {
      if (before !== undefined) {
        const wasCopied = isExact && (after?.createRevision ?? 0) >= this.#firstRevision;
        if (before.createRevision <= copied || wasCopied) deleted--;
      } else if (after !== undefined) {
        const origin = await this.#originOf(after);
        if (counts[origin]++ < SHOWN_KEYS) examples[origin].push(key);
      }
    }
    // An unfinished comparison or revision has written keys that the position does not count.
    const doubtful: Origin[] =
      deleted > counts.mirrored ? ['unknown', 'older'] : isExact ? [] : ['unknown'];
    const count = doubtful.reduce((sum, origin) => sum + counts[origin], 0);
    const keys = doubtful.flatMap((origin) => examples[origin]).slice(0, SHOWN_KEYS);
    return { leftOver: counts.mirrored, shortfalls: count > 0 ? [this.#doubt(count, keys)] : [] };
  }

  /** Whether a key that only the destination has is proved to be a copy. */
  async isLeftOver(copy: KeyValue): Promise<boolean> {
    return (await this.#originOf(copy)) === 'mirrored';
  }

  async #originOf(copy: KeyValue): Promise<Origin> {
    const { source, destination, keys, checkpointKey } = this.#sides;
    const { revision, state } = this.#position;
    if (!this.#isSourceCompacted) {
      const original = await unlessCompacted(keyAt(source, keys.sourceKey(copy.key), revision));
      if (original === 'compacted') this.#isSourceCompacted = true;
      else if (original !== undefined) return 'mirrored';
      else if (state === 'exact') return 'own';
    }
    const written = copy.modRevision;
    if (written < this.#firstRevision) return 'older';
    if (checkpointKey === undefined || written <= this.#compactedRevision) return 'unknown';
    // The mirror writes its checkpoint in the same transaction as each key.
    const checkpoint = await unlessCompacted(keyAt(destination, checkpointKey, written));
    if (checkpoint !== 'compacted') return checkpoint?.modRevision === written ? 'mirrored' : 'own';
    this.#compactedRevision = written;
    return 'unknown';
  }

  #doubt(count: number, keys: readonly Buffer[]): Shortfall {
    const { checkpointKey } = this.#sides;
    const names = keys.map((key) => quoteGo(key)).join(', ') + (count > keys.length ? ', …' : '');
    const anew = checkpointKey ? `delete the key ${quoteGo(checkpointKey)} there and ` : '';
    return {
      kind: 'unconfirmed',
      text: `the source may have deleted ${counted(count, 'key')} that only the destination has, but the history that would tell is compacted: ${names}`,
      hint: `If the destination has no keys of its own under the prefix, add --delete-extra.\nOtherwise delete the outdated ones, which --verify lists among the extra keys; then ${anew}start again.`,
    };
  }
}

async function unlessCompacted<T>(read: Promise<T>): Promise<T | 'compacted'> {
  try {
    return await read;
  } catch (error) {
    if (isRefusal(error, 'Compacted')) return 'compacted';
    throw error;
  }
}
