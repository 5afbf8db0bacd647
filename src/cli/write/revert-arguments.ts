import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import type { SourceRange } from '../../tools/sources/source.js';
import type { DoubtfulChangesError } from '../../tools/write/recovery/earlier-runs.js';
import type { WantedChanges } from '../../tools/write/recovery/revert-choice.js';
import type { SpanEnds } from '../../tools/write/recovery/runs-between.js';
import { joinedRuns, type RevisionRun } from '../../tools/write/touched-keys.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { PREFIX_SWITCH } from '../args/grammar.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { keyRange } from '../args/key-range.js';
import { periodOf, requireAtMostOne, sinceFlag, timeFlag } from '../args/time-flags.js';
import { badArguments, type CommandFailure } from '../exit.js';
import { withNamedObject } from '../kubernetes/named-object.js';
import { OBJECT_RESTORE_FLAGS } from '../kubernetes/restore-flags.js';
import { OBJECT_FLAGS, selectionOf } from '../kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../sources/log-flags.js';
import { FROM_FLAG, TIMELINE_FLAG, UNPACK_FLAGS } from '../sources/source-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { doubtFailure, lineOfReading } from './other-reading.js';
import { INCOMPLETE_FLAG, WRITE_FLAGS } from './write-target.js';

/*
 * Declares the flags of `revert`, checks that they fit together, and turns them into a description
 * of what to take back. `tools/write/recovery/` then finds the revisions for it.
 */

export const REVERT_FLAGS = {
  rev: valueFlag('strings', '', 'revert these revisions: 1200, or 1200..1300,1305'),
  since: sinceFlag('revert the changes after this time'),
  time: timeFlag('revert to the state at this time, as --since does'),
  until: timeFlag('do not revert changes after this time'),
  'start-rev': valueFlag('uint', '0', 'revert the changes from this revision on', {
    ifRepeated: 'refuse',
  }),
  'end-rev': valueFlag('uint', '0', 'do not revert changes after this revision', {
    ifRepeated: 'refuse',
  }),
  timeline: {
    ...TIMELINE_FLAG.timeline,
    description: 'the timeline of the revisions; refuses those that a restore has dropped since',
  },
  ...PREFIX_SWITCH,
  exact: boolFlag('revert only this key, even if it ends with "/"'),
  'all-keys': boolFlag('revert the changes of all keys, in place of a prefix'),
  ...WRITE_FLAGS,
  ...INCOMPLETE_FLAG,
  merge: boolFlag(
    'in values that were changed again, revert only the fields or lines of the change',
  ),
  'take-leased': boolFlag('also take keys from live leases, such as those of locks and leaders'),
  'dry-run': boolFlag('write nothing; show the whole plan'),
  ...OBJECT_RESTORE_FLAGS,
  ...OBJECT_FLAGS,
  selector: { ...OBJECT_FLAGS.selector, ifRepeated: 'refuse' as const },
  from: {
    ...FROM_FLAG.from,
    description:
      "backups, snapshot or data directory with the cluster's compacted history; can be repeated",
  },
  ...UNPACK_FLAGS,
  ...LOG_FLAGS,
};

export type RevertInput = ParsedArguments<typeof REVERT_FLAGS>;

/** What the command line of `revert` asks for: which changes, and of which keys or objects. */
interface RevertArguments {
  readonly changes: WantedChanges;
  readonly range: SourceRange;
  readonly selection: Selection | undefined;
}

/** @throws CommandFailure if the flags contradict each other, or do not say what to take back */
export function revertArguments(input: RevertInput): RevertArguments {
  const { flags, given } = input;
  const { selection, positionals } = withNamedObject(selectionOf(flags), input.positionals);
  const [prefix, surplus] = positionals;
  requireAtMostOne(
    given,
    ['rev', 'since', 'time', 'start-rev'],
    ['rev', 'until', 'end-rev'],
    ['prefix', 'exact'],
  );
  const ends = {
    ...periodOf({ ...flags, since: flags.since || flags.time }),
    first: Number(flags['start-rev']) || undefined,
    last: Number(flags['end-rev']) || undefined,
  };
  const listed = runsOf(flags.rev);
  if (surplus !== undefined) throw badArguments('revert takes one prefix');
  if (flags.settle < 0) throw badArguments('--settle must not be negative');
  if ((flags.exact || flags.prefix) && prefix === undefined)
    throw badArguments(`--${flags.exact ? 'exact' : 'prefix'} needs a key`);
  if ((ends.last ?? Infinity) < (ends.first ?? 0))
    throw badArguments('--end-rev must not be below --start-rev');
  const changes: WantedChanges =
    listed.length > 0
      ? { kind: 'revisions', runs: listed }
      : changesWithin(ends, selection, prefix, flags.release);
  requireKeysNamed(flags['all-keys'], prefix !== undefined || selection !== undefined, changes);
  const isPrefix = !flags.exact && (!prefix || meansPrefix(prefix, flags.prefix));
  return {
    changes,
    range: keyRange(prefix ?? '', undefined, { prefix: isPrefix, 'from-key': false }),
    selection,
  };
}

/** Returns the refusal of a command line that is in doubt, with a line for each reading. */
export function revertDoubt(
  error: DoubtfulChangesError,
  input: RevertInput,
  { kind }: WantedChanges,
  terminal: Terminal,
): CommandFailure {
  const without = ['since', 'time', 'until', 'start-rev', 'end-rev'];
  return doubtFailure(error, ({ first, last }, more) => {
    const revisions =
      kind === 'last-change'
        ? [`--rev=${first}${last > first ? `..${last}` : ''}`]
        : [`--start-rev=${first}`, `--end-rev=${last}`];
    const reading = { positionals: input.positionals, added: [...revisions, ...more], without };
    return lineOfReading('revert', REVERT_FLAGS, input, reading, terminal);
  });
}

/**
 * Returns which changes are meant if `--rev` is not given. With a start, such as `--since`, they
 * are those of that span. Without one, a single key or object means its last change, and a Helm
 * release its last uninstall.
 */
function changesWithin(
  ends: SpanEnds,
  selection: Selection | undefined,
  prefix: string | undefined,
  releases: readonly string[],
): WantedChanges {
  if (ends.since !== undefined || ends.first !== undefined) return { kind: 'span', ends };
  const isOneObject = selection?.names.length === 1 && !selection.content && prefix === undefined;
  const namesOne = selection ? isOneObject : prefix !== undefined;
  if (namesOne && !ends.until && !ends.last) return { kind: 'last-change' };
  if (releases.length > 0) return { kind: 'last-uninstall', ends };
  throw badArguments('revert needs --rev, --since or --start-rev, or only a key or an object', {
    hint: '"etcdkit history --since 10m" shows what has changed',
  });
}

/**
 * Demands a prefix, a selection or `--all-keys`, except with `--rev`. Otherwise a user who forgets
 * the prefix in `revert --since 10m` would take back the changes of all keys.
 */
function requireKeysNamed(isAllKeys: boolean, isLimited: boolean, changes: WantedChanges): void {
  if (isAllKeys && isLimited)
    throw badArguments('--all-keys cannot be used with a prefix or a selection');
  if (!isAllKeys && !isLimited && changes.kind !== 'revisions')
    throw badArguments('revert needs a prefix, Kubernetes objects or --all-keys');
}

/**
 * Parses revisions such as `1200` and `1200..1300`, and joins those that touch.
 * @throws CommandFailure
 */
function runsOf(texts: readonly string[]): RevisionRun[] {
  const parsed = texts.map((text) => {
    const [, first, last = first] = /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(text) ?? [];
    if (Number(first) > 0 && Number(last) >= Number(first))
      return { first: Number(first), last: Number(last) };
    throw badArguments('--rev must be revisions or ranges, such as 1200 or 1200..1300,1305');
  });
  return joinedRuns(parsed);
}
