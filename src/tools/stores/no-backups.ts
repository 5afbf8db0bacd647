import { basename, join } from 'node:path';
import { isPrintable, quoteGo } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { suggestionsFor } from '../../base/suggestions.js';
import { isBucket } from './open-store.js';
import { type BackupStore, StoreError } from './store.js';

/*
 * Builds the message for a location that has no backups. The usual cause is a mistyped path or
 * prefix, so the message names the files and the similar places that do exist.
 */

/** How many names a message shows. */
const MAX_SHOWN = 5;
/** How many entries of a directory are examined. */
const MAX_EXAMINED = 1000;

/** Why a place has no backups. */
export interface NoBackups {
  readonly message: string;
  /**
   * True for a directory or a whole bucket that exists and is empty. Any other place without
   * backups was probably named by mistake: a prefix exists only if it has files.
   */
  readonly isUnused: boolean;
}

/** Describes a store that has no backups, with what is in it or near it. */
export async function noBackups(location: string, store: BackupStore): Promise<NoBackups> {
  const place = isBucket(location) ? store.locate('').replace(/\/$/, '') : location;
  const files = (await store.list()).map(({ name }) => name);
  const others = await nearby(location, store);
  const names = others.map((other) => basename(other));
  const similar = new Set(suggestionsFor(basename(place), names));
  const rank = (other: string): number => (similar.has(basename(other)) ? 0 : 1);
  const sorted = others.toSorted((a, b) => rank(a) - rank(b));
  const parts = [
    `there are no backups in ${place}`,
    ...(files.length === 0 ? [] : [`it has other files: ${some(files)}`]),
    ...(others.length === 0 ? [] : [`nearby: ${some(sorted)}`]),
  ];
  const isPrefix = isBucket(place) && /:\/\/[^/]+\//.test(place);
  return { message: parts.join('; '), isUnused: parts.length === 1 && !isPrefix };
}

/** Returns other places that the user may have meant: subdirectories, or prefixes of a bucket. */
async function nearby(location: string, store: BackupStore): Promise<readonly string[]> {
  if (store.nearby === undefined) return subdirectories(location);
  return store.nearby().catch((error: unknown) => {
    // The credentials may allow listing only the store's own prefix. Then nothing is suggested.
    if (error instanceof StoreError) return [];
    throw error;
  });
}

async function subdirectories(directory: string): Promise<readonly string[]> {
  const found: string[] = [];
  for (const name of (await nodeFs.readDirectory(directory)).toSorted().slice(0, MAX_EXAMINED)) {
    const path = join(directory, name);
    if (name !== 'lost+found' && (await nodeFs.stat(path))?.isDirectory) found.push(path);
  }
  return found;
}

function some(names: readonly string[]): string {
  const shown = names.slice(0, MAX_SHOWN).map((name) => (isPrintable(name) ? name : quoteGo(name)));
  const rest = names.length - shown.length;
  return shown.join(', ') + (rest === 0 ? '' : ` and ${rest} more`);
}
