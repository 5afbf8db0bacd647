/**
 * Reads from the command line of `diff` which two states it compares. A state is some sources with
 * a revision or a time, and may be named by flags (`--from backup.db --rev 17`) or by an argument
 * (`backup.db@17`).
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { memberFormOf } from '../../tools/sources/open/member-form.js';
import { needsUnpacking } from '../../tools/sources/open/source-kind.js';
import { isMoment } from '../../tools/sources/time/moment.js';
import { periodOf } from '../args/time-flags.js';
import { badArguments } from '../exit.js';
import { memberPlaces } from '../sources/member-places.js';
import { type ChosenState, chosenState, type StateFlags } from '../sources/source-flags.js';

/** Matches a revision, which may follow the name of a source: `backup.db@17`. */
const AT_REVISION = /^(?:(.*[^@])?@)?(\d+)$/s;
const AT_TIME = /^(.*?)@(@?[^@]*)$/s;

/** The sources that the user named, and one of their states. */
export interface Side {
  /** The paths or URLs of the sources. Empty if the cluster of `--endpoints` is meant. */
  readonly names: readonly string[];
  readonly state: ChosenState;
  /** The `--wal-dir` of the data directory among them. */
  readonly walDirectory?: string | undefined;
}

interface SideFlags extends StateFlags {
  readonly from: readonly string[];
  readonly to: string;
  readonly since: string;
  readonly until: string;
}

/** Whether both states can be read from one open source, so that it need not be opened twice. */
export async function shareSource(left: Side, right: Side): Promise<boolean> {
  const [name, other] = left.names;
  // A store of backups is opened separately for each state, because the two states may be in
  // different backups, and even on different sides of a restore of the cluster.
  const isStore = name !== undefined && other === undefined && (await needsUnpacking(name));
  return !isStore && isDeepStrictEqual(left.names, right.names);
}

/**
 * Returns the two states that the command line of `diff` names.
 * @param states the arguments that name states, in place of `--from` and `--to`
 * @throws CommandFailure
 */
export async function sidesOf(flags: SideFlags, states: readonly string[]): Promise<[Side, Side]> {
  const { since } = periodOf(flags);
  const { from, to, rev, until, timeline } = flags;
  const time = flags.since || flags.time;
  if (since !== undefined && states.length > 1)
    throw badArguments('with --since, diff takes only one source');
  const places = Number(from.length > 0) + Number(to !== '') + states.length;
  if ((places === 0 && time === '' && rev === 0) || places > 2) {
    throw badArguments('diff needs one or two states to compare', {
      hint: '--since, --time, --rev or --from choose the first one',
    });
  }
  const [before, after = to || undefined] = from.length > 0 ? [from.at(-1), ...states] : states;
  const last = await sideOf(before, { rev, time, timeline });
  const left = { ...last, names: [...from.slice(0, -1), ...last.names] };
  const right = await sideOf(after, { rev: 0, time: until, timeline: 0n });
  // If the second state names no source, it is a state of the cluster. But with `--since`, with a
  // `--to` that is only a revision or a time, and with `--from` and `--until`, it is another state
  // of the first source.
  const isSameSource =
    right.names.length === 0 &&
    (since !== undefined || to !== '' || (from.length > 0 && until !== ''));
  if (!isSameSource) return [left, right];
  return [left, { names: left.names, state: { ...right.state, timeline: left.state.timeline } }];
}

/**
 * Gives each `--wal-dir` to the side with its data directory. The other side may be a snapshot or
 * another member, and must not be read with that WAL.
 * @throws CommandFailure if it is not clear whose WAL a value is
 */
export async function withWalDirectories(
  [left, right]: readonly [Side, Side],
  walDirectories: readonly string[],
): Promise<[Side, Side]> {
  if (walDirectories.length === 0) return [left, right];
  const members: string[] = [];
  for (const name of new Set([...left.names, ...right.names])) {
    const isDirectory = (await nodeFs.stat(name))?.isDirectory === true;
    const isDataDirectory = isDirectory && (await nodeFs.stat(join(name, 'member'))) !== undefined;
    if (isDataDirectory || (await memberFormOf(name)) !== undefined) members.push(name);
  }
  const places = await memberPlaces(members, walDirectories);
  const withWal = (side: Side): Side => {
    const own = places.filter(({ dataDirectory }) => side.names.includes(dataDirectory));
    if (own.length > 1 && own.some(({ walDirectory }) => walDirectory !== undefined))
      throw badArguments('with --wal-dir, --from takes only one data directory');
    return { ...side, walDirectory: own[0]?.walDirectory };
  };
  return [withWal(left), withWal(right)];
}

/** Whether an argument has a revision or a time, and so is no key. */
export function namesState(text: string): boolean {
  return AT_REVISION.test(text) || isMoment(AT_TIME.exec(text)?.[2] ?? '');
}

/**
 * Parses the name of one state: a source (`backup.db`), a revision (`17`), or both
 * (`backup.db@17`). A time may stand after the `@` in place of the revision.
 * @throws CommandFailure
 */
async function sideOf(text: string | undefined, flags: StateFlags): Promise<Side> {
  const namesOf = (name: string | undefined): string[] => (name ? [name] : []);
  const [, name, revision] = AT_REVISION.exec(text ?? '') ?? [];
  if (revision !== undefined) {
    return {
      names: namesOf(name),
      state: { ...chosenState(flags, Number(revision)), revision: Number(revision) },
    };
  }
  const [, place, time = ''] = AT_TIME.exec(text ?? '') ?? [];
  // `backup@2026-01-31` may also be the name of a file. If that file exists, it is meant.
  if (!isMoment(time) || (await nodeFs.stat(`${place}@${time}`)) !== undefined) {
    return { names: namesOf(text), state: chosenState(flags) };
  }
  if (flags.time !== '') throw badArguments('@TIME cannot be used with --time, --since or --until');
  return { names: namesOf(place), state: chosenState({ ...flags, time }) };
}
