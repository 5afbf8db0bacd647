import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { errorMessage } from '../../../base/errors.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { modifiedMillisOf } from '../../../base/platform/files/places.js';
import { ToolError } from '../../../base/tool-error.js';
import { type DiskUsage, databaseUsage, diskUsage } from '../../files/keys/disk-usage.js';
import {
  type DatabaseState,
  hasLog,
  isJoined,
  isRunning,
  sourceAt,
} from '../../sources/abilities.js';
import { Completeness } from '../../sources/completeness.js';
import { DatabaseSource } from '../../sources/database-source.js';
import type { Source } from '../../sources/open/open-source.js';
import { databaseIn, logAt } from '../../sources/open-files.js';
import { type KeySource, prefixRange } from '../../sources/source.js';
import { type LevelUsage, UsageTree } from './usage-tree.js';

/** How many passes over a database are kept, besides the first. */
const KEPT_PASSES = 3;

export interface StoredUsageOptions {
  readonly source: Source;
  /** The keys of `source`. */
  readonly keys: KeySource;
  /** Only the keys with this prefix are counted. */
  readonly prefix: KeyText;
  readonly separator: string;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/** The result of one pass over a database. */
interface Pass {
  readonly tree: UsageTree;
  readonly revision: number;
  /** The size of the database that was read. */
  readonly bytes: number;
  /** Undefined if the pages of the source's own file could not be counted. */
  readonly file: Pick<DiskUsage, 'fileBytes' | 'usedBytes' | 'compactedBytes'> | undefined;
  /** What the figures may lack, and why they may differ from those of `data du`. */
  readonly notes: readonly string[];
}

/**
 * The figures of `data du` for each level of a source's latest state. One pass gives all levels,
 * unless there are too many keys. Then the database is kept for further passes, which for a cluster
 * means a temporary snapshot.
 */
export class StoredUsage {
  readonly #options: StoredUsageOptions;
  readonly #held: Source;
  readonly #path: string;
  readonly #first: Pass;
  /** The newest first. */
  #deeper: readonly Pass[] = [];

  private constructor(options: StoredUsageOptions, held: Source, path: string, first: Pass) {
    this.#options = options;
    this.#held = held;
    this.#path = path;
    this.#first = first;
  }

  static async measure(options: StoredUsageOptions): Promise<StoredUsage> {
    const held = await options.source.reopen(await placeOf(options.keys));
    let isNeeded = false;
    try {
      const path = await held.path();
      const first = await passOver(held, path, options);
      isNeeded = !first.tree.isComplete;
      return new StoredUsage(options, held, path, first);
    } finally {
      if (!isNeeded) await held.close();
    }
  }

  /** The size of the database. */
  get bytes(): number {
    return this.#first.bytes;
  }

  /** Returns the sizes below a prefix, with the pass that has them. */
  async level(prefix: KeyText): Promise<Pass & LevelUsage> {
    for (const pass of [this.#first, ...this.#deeper]) {
      const level = pass.tree.level(prefix);
      if (level !== undefined) return { ...pass, ...level };
    }
    const pass = await passOver(this.#held, this.#path, { ...this.#options, prefix });
    this.#deeper = [pass, ...this.#deeper].slice(0, KEPT_PASSES);
    return { ...pass, ...(pass.tree.level(prefix) as LevelUsage) };
  }

  close(): Promise<void> {
    return this.#held.close();
  }
}

/** Tells cheaply whether {@link StoredUsage.measure} would still give the same figures. */
export async function storedState({ source, keys }: StoredUsageOptions): Promise<DatabaseState> {
  const latest = await sourceAt(keys, undefined);
  if (isRunning(latest)) return latest.databaseState();
  const path = (await placeOf(keys)) ?? (await source.path());
  const times = await Promise.all((await writtenFiles(path)).map(modifiedMillisOf));
  return { stamp: [path, (await keys.revisions()).current, ...times].join() };
}

/** Of joined sources, returns the one that has the latest state, unless that is a cluster. */
async function placeOf(keys: KeySource): Promise<string | undefined> {
  return isJoined(keys) ? keys.placeAt(undefined) : undefined;
}

/** Returns the files that a member writes to, or none if a location is no member's. */
async function writtenFiles(location: string): Promise<string[]> {
  if ((await nodeFs.stat(location)) === undefined) return [];
  const files = [
    await databaseIn(nodeFs, location),
    (await logAt(nodeFs, location))?.files.at(-1)?.path,
  ];
  return files.filter((file) => file !== undefined);
}

/**
 * Reads a database as its keys are read: a killed member's with the changes in its WAL, a running
 * member's from a copy if need be, and of a damaged one what is left. It is open only meanwhile,
 * because etcdkit's server cannot reuse the pages that a reader holds.
 */
async function passOver(held: Source, path: string, options: StoredUsageOptions): Promise<Pass> {
  const { prefix, separator, onProgress } = options;
  const named = (text: string): string => options.source.withName(held.withName(text));
  const files = await held.reopen(path);
  try {
    const keys = await files.keys({ scope: prefixRange(keyBytes(prefix)), checksHash: false });
    const stored = hasLog(keys) ? keys.database : keys;
    if (!(stored instanceof DatabaseSource))
      throw new ToolError('failed', `${held.name} has no database`);
    const counting = { prefix, separator, depth: 0, onProgress };
    const { tree, usage } = await stored.read(async (database) => {
      const tree = new UsageTree(prefix, separator);
      return { tree, usage: await databaseUsage(database, { ...counting, onRow: tree.add }) };
    });
    const completeness = Completeness.soFar(stored);
    const notes = completeness.shortfalls.map(({ text }) => text);
    // A salvaged or caught-up database is newly written, so its pages are not those of the member.
    let file = completeness.has('damaged-file') ? undefined : usage;
    if (file !== undefined && stored.isCaughtUp) {
      notes.push(
        'The last changes are only in the WAL. They are counted here, but not by "data du".',
      );
      file = await diskUsage(nodeFs, path, counting).catch((error: unknown) => {
        notes.push(`The database file cannot be measured: ${errorMessage(error)}`);
        return undefined;
      });
    }
    const { revision, fileBytes: bytes } = usage;
    return { tree, revision, bytes, file, notes: notes.map(named) };
  } catch (error) {
    throw options.source.named(held.named(error));
  } finally {
    await files.close();
  }
}
