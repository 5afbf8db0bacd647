import {
  orderedShortfalls,
  requireNoShortfall,
  type Shortfall,
  type ShortfallKind,
} from '../../base/shortfall.js';

/*
 * A source does not stop at a damaged file or backup. It must then say what the answer may lack.
 * Each such reason is a `Shortfall`, and all of them together are the `Completeness` of an answer.
 */

/** A source that reads on after it has met damage, and remembers what it has skipped. */
export interface CheckedSource {
  /** Returns what the reads so far may have missed. */
  shortfalls(): readonly Shortfall[];
  /**
   * Waits for the check that runs in the background, such as that of a snapshot's hash. It may find
   * further shortfalls.
   */
  checked(): Promise<void>;
  /**
   * Says that the answer depends on no later revision. If the source has a later one, it then does
   * not matter that it may lack its last changes.
   */
  endAt?(revision: number): Promise<void>;
}

/** How complete an answer is. */
export class Completeness {
  /** The gravest first, and each only once. Empty if the answer is complete. */
  readonly shortfalls: readonly Shortfall[];

  constructor(shortfalls: readonly Shortfall[]) {
    this.shortfalls = orderedShortfalls(shortfalls);
  }

  /**
   * Returns the completeness of all that has been read from some sources. Waits for their
   * background checks.
   */
  static async of(...sources: readonly CheckedSource[]): Promise<Completeness> {
    for (const source of sources) await source.checked();
    return Completeness.soFar(...sources);
  }

  /** Like {@link of}, without what a running check may still find. */
  static soFar(...sources: readonly CheckedSource[]): Completeness {
    return new Completeness(sources.flatMap((source) => source.shortfalls()));
  }

  has(...kinds: readonly ShortfallKind[]): boolean {
    return this.texts(...kinds).length > 0;
  }

  texts(...kinds: readonly ShortfallKind[]): string[] {
    return this.shortfalls.flatMap(({ kind, text }) => (kinds.includes(kind) ? text : []));
  }

  /** @throws ShortfallError with the shortfalls of these kinds, if there are any */
  refuse(...kinds: readonly ShortfallKind[]): void {
    requireNoShortfall(this.shortfalls.filter(({ kind }) => kinds.includes(kind)));
  }
}

/** A part of a file that could not be read. */
export interface SourceDamage {
  readonly file: string;
  readonly offset: number | undefined;
  readonly reason: string;
}

export function damageShortfall({ file, offset, reason }: SourceDamage): Shortfall {
  const place = offset === undefined ? '' : ` (offset ${offset})`;
  return { kind: 'damaged-file', text: `${file} is damaged: ${reason}${place}` };
}

/**
 * Keeps values from a damaged file from being written anywhere. Damage is found only while reading,
 * so call this after the reads, and before writing what was read.
 * @throws ToolError if a file of the source is damaged
 */
export async function requireSound(source: CheckedSource): Promise<void> {
  (await Completeness.of(source)).refuse('damaged-file');
}

/**
 * Keeps outdated values from being written. Call it before keys of a source are copied into a
 * cluster, unless the user has named their revision.
 * @param reached the last revision that a time may stand for. All is known of that time if the
 *   source has a later one.
 * @throws ToolError if the source is a data directory whose database may lack the last changes
 */
export async function requireLastChanges(
  source: CheckedSource & { revisions(): Promise<{ readonly current: number }> },
  reached = Number.POSITIVE_INFINITY,
): Promise<void> {
  await source.endAt?.(reached);
  const [text] = Completeness.soFar(source).texts('stale-database');
  if (text === undefined) return;
  const { current } = await source.revisions();
  if (reached < current) return;
  const how = Number.isFinite(reached) ? ', without a time,' : '';
  const hint = `to use the database as it is, name its file in member/snap; --rev ${current}${how} takes its last state`;
  requireNoShortfall([{ kind: 'stale-database', text, hint }], 'nothing was written');
}
