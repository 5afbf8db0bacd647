import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';

/** Number of reads of one key that are made at the same time. */
const CONCURRENT_READS = 8;
/** So few missing versions are read one after another. More are halved, to be read side by side. */
const CHAINED_VERSIONS = 8;

/** Returns the key as it was at a revision. */
type ReadAt = (revision: number) => Promise<KeyValue | undefined>;

/** The key was `keyValue`, or did not exist, in the states `first` to `last`. */
interface Sighting {
  readonly keyValue: KeyValue | undefined;
  readonly first: number;
  readonly last: number;
}

/** The revisions between two neighbouring sightings. */
export interface Stretch {
  readonly before: Sighting;
  readonly after: Sighting;
}

/**
 * Finds the versions of one key by point reads at old revisions. Unlike a watch, such a read costs
 * etcd the same however old the revision is, and holds up no write. The version numbers tell how many
 * versions are missing between two that were read.
 */
export class KeyVersions {
  readonly #readAt: ReadAt;
  #sightings: Sighting[] = [];

  private constructor(readAt: ReadAt) {
    this.#readAt = readAt;
  }

  /**
   * Reads the key in a first and a last state.
   * @param earlier what has been read of the key before. It is used if a restore has not replaced it.
   */
  static async open(
    readAt: ReadAt,
    first: number,
    last: number,
    earlier?: KeyVersions,
  ): Promise<KeyVersions> {
    const versions = new KeyVersions(readAt);
    const isWithin = (each: Sighting): boolean => first <= each.last && each.last <= last;
    const known = earlier ? earlier.#sightings.filter(isWithin) : [];
    const newest = known.findLast(({ keyValue }) => keyValue !== undefined);
    if (newest !== undefined && isSameVersion(newest.keyValue, await readAt(newest.last)))
      versions.#sightings = known.slice(0, known.indexOf(newest) + 1);
    await versions.#readAll([first, last]);
    return versions;
  }

  /** The versions that have been read, oldest first. */
  get versions(): KeyValue[] {
    return this.#sightings.flatMap(({ keyValue }) => keyValue ?? []);
  }

  get stretches(): Stretch[] {
    return this.#sightings
      .slice(1)
      .map((after, at) => ({ before: this.#sightings[at] as Sighting, after }));
  }

  /** Reads once in each of the stretches, which must be open. */
  narrow(stretches: readonly Stretch[]): Promise<void> {
    return this.#readAll(stretches.map(revisionToRead));
  }

  /** Takes versions that were read in another way. */
  add(versions: readonly KeyValue[]): void {
    const added = versions.map((keyValue) => sightingOf(keyValue, keyValue.modRevision));
    this.#sightings = merged([...this.#sightings, ...added]);
  }

  async #readAll(revisions: readonly number[]): Promise<void> {
    const sightings = [...this.#sightings];
    for (let at = 0; at < revisions.length; at += CONCURRENT_READS) {
      const reads = revisions
        .slice(at, at + CONCURRENT_READS)
        .map(async (last) => sightingOf(await this.#readAt(last), last));
      sightings.push(...(await Promise.all(reads)));
    }
    this.#sightings = merged(sightings);
  }
}

/**
 * Returns how many versions lie within a stretch. Undefined if the key was deleted or created there,
 * which starts its version numbers anew, or if the server does not number versions.
 */
export function missingVersions({ before, after }: Stretch): number | undefined {
  const [old, next] = [before.keyValue, after.keyValue];
  if (old === undefined || old.createRevision !== next?.createRevision) return undefined;
  return next.version > old.version ? next.version - old.version - 1 : undefined;
}

/** Whether a stretch may have versions that have not been read. */
export function isOpen(stretch: Stretch): boolean {
  return stretch.after.first > stretch.before.last + 1 && missingVersions(stretch) !== 0;
}

function sightingOf(keyValue: KeyValue | undefined, last: number): Sighting {
  return { keyValue, first: keyValue?.modRevision ?? last, last };
}

function isSameVersion(one: KeyValue | undefined, other: KeyValue | undefined): boolean {
  return (
    one !== undefined && one.modRevision === other?.modRevision && one.value.equals(other.value)
  );
}

function revisionToRead(stretch: Stretch): number {
  const { before, after } = stretch;
  // A read in the middle may find a known version again. The state before a change never does.
  const isChained = (missingVersions(stretch) ?? Infinity) <= CHAINED_VERSIONS;
  return isChained ? after.first - 1 : Math.floor((before.last + after.first) / 2);
}

/**
 * Sorts sightings, and joins neighbours of one version. Neighbours without the key are joined too, so
 * a key that existed only between them is not found.
 */
function merged(sightings: readonly Sighting[]): Sighting[] {
  const result: Sighting[] = [];
  for (const next of sightings.toSorted((a, b) => a.last - b.last)) {
    const known = result.at(-1);
    if (known !== undefined && known.keyValue?.modRevision === next.keyValue?.modRevision)
      result[result.length - 1] = { ...known, last: next.last };
    else result.push(next);
  }
  return result;
}
