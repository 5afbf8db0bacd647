/** Adds up a sample of changes by prefix, because many keys may churn while none stands out. */

import { sharedPrefixLength } from '../../../base/key-coverage.js';
import { groupedBy } from '../../../base/maps.js';
import { plainText, shownKey } from '../../../base/shown-key.js';
import { prefixOf } from '../../files/keys/disk-usage.js';
import type { SourceChange } from '../../sources/source.js';
import { REGISTRY_PREFIXES } from '../slowness/digest/request-text.js';
import type { WrittenPrefix } from '../write-facts.js';

/** A prefix is kept if it has this share of the changes, or of their bytes. So there are few. */
const MIN_SHARE = 0.1;
/** The part of a name up to its last separator, for keys that have no directories. */
const FLAT_PREFIX = /^.*[-_.:|]/s;

type Changes = readonly SourceChange[];

/** Returns the prefixes with much of the changes, in descending order of bytes. */
export function writtenPrefixes(changes: Changes): WrittenPrefix[] {
  const bytes = bytesOf(changes);
  return [...groupedBy(changes, (change) => topOf(nameOf(change)))]
    .flatMap(([top, group]) => subdivided(top, group))
    .filter(
      (group) => group.length >= MIN_SHARE * changes.length || bytesOf(group) >= MIN_SHARE * bytes,
    )
    .map(summaryOf)
    .sort((a, b) => b.bytes - a.bytes);
}

export function bytesOf(changes: Changes): number {
  return changes.reduce((sum, { keyValue: { key, value } }) => sum + key.length + value.length, 0);
}

function nameOf({ keyValue }: SourceChange): string {
  return keyValue.key.toString('latin1');
}

/** Keys without a directory are grouped by their first character. */
export function topOf(key: string): string {
  const top = prefixOf(key, '/', 1);
  return top.length > 1 ? top : key.slice(0, top.length + 1);
}

/** Goes to the second level, as `data du` and `wal stat` do, unless the writes scatter there. */
function subdivided(top: string, group: Changes): Changes[] {
  const parts = [...groupedBy(group, (change) => prefixOf(nameOf(change), '/', 2)).values()];
  const half = bytesOf(group) / 2;
  const isTelling = REGISTRY_PREFIXES.includes(top) || parts.some((part) => bytesOf(part) > half);
  return isTelling ? parts : [group];
}

function summaryOf(group: Changes): WrittenPrefix {
  const names = new Set(group.map(nameOf));
  const prefix = Buffer.from(commonPrefix([...names]), 'latin1');
  const deletes = group.filter(({ isDelete }) => isDelete).length;
  const created = group.filter(({ isDelete, keyValue }) => !isDelete && keyValue.version === 1);
  // A queue deletes other keys than those that it has just got.
  const addedKeys = Math.max(created.length - deletes, 0);
  return {
    prefix: shownKey(prefix),
    argument: plainText(prefix),
    keys: names.size,
    puts: group.length - deletes,
    deletes,
    bytes: bytesOf(group),
    addedBytes: Math.round((bytesOf(created) * addedKeys) / Math.max(created.length, 1)),
  };
}

function commonPrefix([first = '', ...others]: readonly string[]): string {
  const length = others.reduce(
    (least, name) => Math.min(least, sharedPrefixLength(first, name)),
    first.length,
  );
  const shared = first.slice(0, length);
  const directory = shared.slice(0, shared.lastIndexOf('/') + 1);
  return directory.length > 1 ? directory : (FLAT_PREFIX.exec(shared)?.[0] ?? topOf(first));
}
