import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';

/*
 * The four grades in which `salvage`, `doctor` and `verify` report how sure each key is (confirmed,
 * unchecked, doubtful and lost), and the table in which they print them.
 */

/** The text names at most this many doubtful keys, and as many lost ones. */
const MAX_NAMED = 10;

export interface NamedKey {
  readonly key: KeyText;
  /** A phrase that follows the key, such as `has a block of zeros`. */
  readonly reason: string;
}

/** How sure each key is. `salvage`, `doctor` and `verify` all report this. Lists are sorted. */
export interface KeyGrades {
  /** The number of keys whose value a log, a checksum or a second copy confirms. */
  readonly confirmed: number;
  /** What confirms them, such as `the log`. */
  readonly confirmers: readonly string[];
  /** Keys that show no sign of damage, but that nothing confirms either, grouped by the reason. */
  readonly unchecked: readonly { readonly reason: string; readonly keys: readonly KeyText[] }[];
  /** Keys that exist, and whose value may be wrong for a specific reason. */
  readonly doubtful: readonly NamedKey[];
  /**
   * Keys that are absent, and perhaps should exist. The other three grades add up to all existing
   * keys.
   */
  readonly lost: readonly NamedKey[];
}

export const NO_SECOND_COPY = "nothing else has them, and etcd's database has no checksums";

export function keyCountsOf({ confirmed, unchecked, doubtful, lost }: KeyGrades) {
  return {
    confirmed,
    unchecked: unchecked.reduce((sum, { keys }) => sum + keys.length, 0),
    doubtful: doubtful.length,
    lost: lost.length,
  };
}

/** Returns a table with a line for each grade that some key has, and for each named key. */
export function gradeLines(grades: KeyGrades): string[] {
  const { confirmed, confirmers, unchecked, doubtful, lost } = grades;
  const named = (keys: readonly NamedKey[]): string[] => [
    ...keys.slice(0, MAX_NAMED).map(({ key, reason }) => `${shownKey(keyBytes(key))} ${reason}`),
    ...(keys.length > MAX_NAMED ? [`and ${keys.length - MAX_NAMED} more`] : []),
  ];
  const rows: (readonly [count: number, grade: string, texts: readonly string[]])[] = [
    [confirmed, 'confirmed', [`by ${confirmers.join(' or ')}`]],
    ...unchecked.map(({ reason, keys }) => [keys.length, 'unchecked', [reason]] as const),
    [doubtful.length, 'doubtful', named(doubtful)],
    [lost.length, 'lost', named(lost)],
  ];
  const width = Math.max(...rows.map(([count]) => `${count}`.length));
  return rows.flatMap(([count, grade, texts]) => {
    const label = `  ${`${count}`.padStart(width)} ${grade.padEnd(9)}   `;
    const indent = ' '.repeat(label.length);
    return count === 0 ? [] : texts.map((text, at) => (at === 0 ? label : indent) + text);
  });
}

/** Like {@link gradeLines}, for the database of a member that was not salvaged. */
export function storedKeyLines(grades: KeyGrades): string[] {
  const advice = '"etcdkit salvage" with --backup takes the doubtful keys from an older backup.';
  return [
    'The keys in its database:',
    ...gradeLines(grades),
    ...(grades.doubtful.length > 0 ? [advice] : []),
  ];
}
