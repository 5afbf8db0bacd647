import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { ALL_KEYS, type SourceRange } from '../../tools/sources/source.js';
import type { DoubtfulChangesError } from '../../tools/write/recovery/earlier-runs.js';
import type { SpanEnds } from '../../tools/write/recovery/runs-between.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { PREFIX_SWITCH } from '../args/grammar.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { keyRange } from '../args/key-range.js';
import { periodOf, requireAtMostOne, sinceFlag, timeFlag } from '../args/time-flags.js';
import { atTarget } from '../connection/target-flags.js';
import { badArguments, type CommandFailure } from '../exit.js';
import { withNamedObject } from '../kubernetes/named-object.js';
import { OBJECT_RESTORE_FLAGS, restoredSelection } from '../kubernetes/restore-flags.js';
import { OBJECT_FLAGS } from '../kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../sources/log-flags.js';
import { FROM_FLAG, SOURCE_FLAGS } from '../sources/source-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { doubtFailure, lineOfReading } from './other-reading.js';
import { INCOMPLETE_FLAG, WRITE_FLAGS } from './write-target.js';

/*
 * Declares the flags of `undelete`, checks that they fit together, and works out which keys or
 * objects the user has named. `tools/write/recovery/` then decides what is brought back.
 */

export const UNDELETE_FLAGS = {
  ...FROM_FLAG,
  ...PREFIX_SWITCH,
  exact: boolFlag('restore only this key, even if it ends with "/"'),
  'from-key': boolFlag('restore all keys from this one on'),
  since: sinceFlag('restore what was deleted after this time, with its last value'),
  'start-rev': valueFlag('uint', '0', 'restore what was deleted from this revision on', {
    ifRepeated: 'refuse',
  }),
  until: timeFlag('with --since: skip keys that were deleted after this time'),
  ...WRITE_FLAGS,
  ...INCOMPLETE_FLAG,
  'with-leases': boolFlag(
    'grant the leases of --from that the cluster lacks (default: if it is of another cluster)',
  ),
  ...OBJECT_RESTORE_FLAGS,
  ...OBJECT_FLAGS,
  selector: { ...OBJECT_FLAGS.selector, ifRepeated: 'refuse' as const },
  ...SOURCE_FLAGS,
  ...LOG_FLAGS,
  rev: {
    ...SOURCE_FLAGS.rev,
    ifRepeated: 'refuse' as const,
    description:
      'revision at which the keys existed (default: the latest of --from; for --namespace and --name, the last before their deletion)',
  },
};

const TIME_HINT = '--time takes a time before it, and --since a period such as 10m';
/** The flags that apply only to plain keys, and so exclude a selection of Kubernetes objects. */
const KEY_FLAGS = ['prefix', 'exact', 'from-key', 'with-leases', 'without-leases'];

export type UndeleteInput = ParsedArguments<typeof UNDELETE_FLAGS>;

/** What the command line of `undelete` asks for. */
interface UndeleteArguments {
  readonly selection: Selection | undefined;
  /** The arguments, except one such as `deployment/web`, which has become part of `selection`. */
  readonly positionals: readonly string[];
  readonly period: Omit<SpanEnds, 'last'>;
  /** The source, if `--from` is given exactly once. */
  readonly location: string | undefined;
}

/** @throws CommandFailure if the flags contradict each other */
export function undeleteArguments(input: UndeleteInput): UndeleteArguments {
  const { flags, given } = input;
  requireAtMostOne(
    given,
    ['since', 'start-rev', 'rev'],
    ['since', 'start-rev', 'time'],
    ['prefix', 'exact'],
    ['prefix', 'from-key'],
  );
  if (flags.until !== '' && flags.since === '') throw badArguments('--until needs --since');
  const { selection, positionals } = withNamedObject(
    restoredSelection(flags, given, KEY_FLAGS),
    input.positionals,
  );
  return {
    selection,
    positionals,
    period: { ...periodOf(flags), first: Number(flags['start-rev']) || undefined },
    location: flags.from.length === 1 ? flags.from[0] : undefined,
  };
}

/**
 * Returns the keys among which `undelete` works.
 * @throws CommandFailure if the command line does not say what to bring back
 */
export function undeleteRange({ flags }: UndeleteInput, asked: UndeleteArguments): SourceRange {
  const { selection, location, period } = asked;
  const [key, end, surplus] = asked.positionals;
  // Without a revision, a time or a single `--from`, the command has to search the history for a
  // deletion. It then needs a key or the name of an object to search for.
  const hasState =
    flags.rev !== 0 || flags.time !== '' || !!(period.since ?? period.first ?? location);
  if (selection !== undefined) {
    if (key !== undefined)
      throw badArguments('--namespace, --kind and --name cannot be used with a prefix');
    if (hasState || namesDeletion(asked)) return ALL_KEYS;
    const flag = selection.content === undefined ? '--kind' : '--selector';
    throw badArguments(`${flag} needs --name, or --rev: the revision before the deletion`, {
      hint: TIME_HINT,
    });
  }
  if (key === undefined || surplus !== undefined) {
    throw badArguments('undelete needs a prefix and an optional range_end', {
      hint: '--namespace, --kind and --name select Kubernetes objects instead',
    });
  }
  if (!hasState && key === '')
    throw badArguments('undelete needs --rev: the revision before the deletion', {
      hint: TIME_HINT,
    });
  if (flags['with-leases'] && ((flags.from.length === 0 && !flags.to) || flags['without-leases']))
    throw badArguments(
      '--with-leases needs --from or --to, and cannot be used with --without-leases',
    );
  const isAlone = end === undefined && !flags.exact && !flags['from-key'];
  const prefix = isAlone ? key === '' || meansPrefix(key, flags.prefix) : flags.prefix;
  return keyRange(key, end, { prefix, 'from-key': flags['from-key'] });
}

/** The flags that settle what another one does, and so cannot stand beside it. */
const SETTLED_BY: Readonly<Record<string, readonly string[]>> = {
  '--keep-existing': ['keep-existing', 'overwrite'],
  '--skip-lost-leases': ['skip-lost-leases', 'with-leases', 'without-leases'],
  '--without-leases': ['skip-lost-leases', 'with-leases', 'without-leases'],
  '--allow-incomplete': ['allow-incomplete'],
};

/** Returns the refusal of a command line that is in doubt, with a line for each reading. */
export function undeleteDoubt(
  error: DoubtfulChangesError,
  input: UndeleteInput,
  asked: UndeleteArguments,
  terminal: Terminal,
): CommandFailure {
  const { positionals, given } = input;
  return doubtFailure(error, ({ first }, more, { takesDeletions, isOwnHistory, isRest }) => {
    const start = takesDeletions ? `--start-rev=${first}` : `--rev=${first - 1}`;
    // Where it can, the line finds the deletion by itself: `first` is only one of its revisions.
    const starts = isOwnHistory && namesDeletion(asked) ? [] : [start];
    const without = ['since', 'time', 'until'];
    if (isOwnHistory) without.push('from', 'wal-dir', 'with-leases');
    if (isRest) without.push('overwrite');
    const isKept = (name: string): boolean => given.has(name) && !without.includes(name);
    const unsettled = more.filter((flag) => !SETTLED_BY[flag]?.some(isKept));
    const line = { positionals, added: [...starts, ...unsettled], without };
    // Without `--from`, the history would be that of the first cluster, and not of the one in `--to`.
    const typed = isOwnHistory && given.has('to') ? atTarget(input) : input;
    return lineOfReading('undelete', UNDELETE_FLAGS, typed, line, terminal);
  });
}

/** Whether the history can be searched for the deletion: of a key, an object, a release or a namespace. */
function namesDeletion({ selection, positionals }: UndeleteArguments): boolean {
  if (selection === undefined) return positionals[0] !== '';
  const { namespaces, names, content } = selection;
  return names.length + (content?.releases ?? namespaces).length > 0;
}
