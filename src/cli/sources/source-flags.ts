/**
 * The flags with which commands name their sources (`--from`), unpack compressed or encrypted
 * snapshots, and choose a state by revision or time (`--rev`, `--time`).
 */

import { type FlagValues, type ValueType, valueFlag } from '../../base/flags/declaration.js';
import type { RecoveryTarget } from '../../base/recovery-target.js';
import { MAX_UNPACKED_BYTES } from '../../tools/archives/refusal.js';
import { momentOf, TIME_FORMS } from '../args/time-flags.js';
import { badArguments } from '../exit.js';
import { DECRYPTION_FLAGS } from './key-flags.js';

/**
 * The type of a flag that takes one path or URL each time it is given. Unlike other lists, a value
 * is not split at commas, because a path may contain them.
 */
export const LOCATIONS: ValueType<'strings'> = {
  kind: 'strings',
  repeats: true,
  read: (text) => [text],
};

/** Flag of every command that reads keys. */
export const FROM_FLAG = {
  from: valueFlag(
    LOCATIONS,
    '',
    'read this snapshot, directory or bucket of backups, data directory, endpoint or context:NAME; repeat it to join several of one cluster',
    { mayBeEmpty: false, aliases: ['data-dir'] },
  ),
};

/** Flags of the commands that read a compressed or encrypted snapshot. */
export const UNPACK_FLAGS = {
  ...DECRYPTION_FLAGS,
  'max-unpacked-bytes': valueFlag(
    'int',
    String(MAX_UNPACKED_BYTES),
    'size limit for unpacking an archive, or a snapshot that has no manifest',
  ),
};

export const TIMELINE_FLAG = {
  timeline: valueFlag(
    'uint',
    '0',
    'read this timeline of the backups; each restore begins one, and "backup list" shows them',
    { ifRepeated: 'refuse' },
  ),
};

/** Flags that choose one of the states in a directory or bucket of backups. */
const STATE_FLAGS = {
  rev: valueFlag(
    'int',
    '0',
    'take the keys as they were at this revision (default: the latest state)',
  ),
  time: valueFlag('string', '', `take the keys as they were at this time: ${TIME_FORMS}`, {
    mayBeEmpty: false,
  }),
  ...TIMELINE_FLAG,
};

/** Flags of the commands that read snapshots and backups. */
export const SOURCE_FLAGS = { ...STATE_FLAGS, ...UNPACK_FLAGS };

/** Flags of the commands that list one state, in which `--until` is another word for `--time`. */
export const LISTING_FLAGS = {
  ...FROM_FLAG,
  ...SOURCE_FLAGS,
  time: { ...STATE_FLAGS.time, aliases: ['until'] },
};

export type UnpackFlags = FlagValues<typeof UNPACK_FLAGS>;
export type StateFlags = FlagValues<typeof STATE_FLAGS>;

/**
 * A state, chosen by a revision or a time; with neither, the latest state. `ageMillis` is set if
 * the time was given as an age, such as `10m`.
 */
export type ChosenState = RecoveryTarget & { readonly ageMillis?: number };

/**
 * Returns the state that the flags choose.
 * @param revision a revision that the command line names in another way, such as `SOURCE@N`
 * @throws CommandFailure
 */
export function chosenState(flags: StateFlags, revision = 0): ChosenState {
  const point = chosenPoint(flags, revision);
  return flags.timeline > 0n ? { ...point, timeline: Number(flags.timeline) } : point;
}

function chosenPoint(flags: StateFlags, revision: number): ChosenState {
  const { rev, time } = flags;
  if (revision !== 0 && rev !== 0 && revision !== rev) {
    throw badArguments(`two revisions are given: ${revision} and ${rev}`);
  }
  const wanted = revision || rev;
  if (wanted !== 0 && time !== '') {
    const other = revision === 0 ? '--rev' : 'a revision';
    throw badArguments(`${other} and --time are mutually exclusive`);
  }
  if (wanted < 0) throw badArguments('--rev must be above 0');
  if (time === '') return wanted === 0 ? {} : { revision: wanted };
  const { millis, ageMillis } = momentOf(time, '--time') ?? {};
  return { timeMillis: millis, ...(ageMillis !== undefined && { ageMillis }) };
}
