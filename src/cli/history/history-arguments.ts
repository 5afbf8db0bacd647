import {
  boolFlag,
  type FlagValues,
  type ValueType,
  valueFlag,
} from '../../base/flags/declaration.js';
import { parseFlagValue } from '../../base/flags/flag-values.js';
import { readGoInteger } from '../../base/go-numbers.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import type { historyQuestion } from '../../tools/read/history-question.js';
import type { SourceRange } from '../../tools/sources/source.js';
import type { WantedState } from '../../tools/sources/time/time-report.js';
import { DECODE_FLAGS, MANAGED_FIELDS_FLAG } from '../decoding/decode-flags.js';
import { keyRange } from '../etcdctl/kv/key-range.js';
import { badArguments } from '../exit.js';
import type { ParsedArguments } from '../frame/args/flag-set.js';
import {
  type Period,
  periodOf,
  requireAtMostOne,
  sinceFlag,
  timeFlag,
} from '../frame/args/time-flags.js';
import { withNamedObject } from '../kubernetes/named-object.js';
import { OBJECT_FLAGS, selectionOf, selectionScope } from '../kubernetes/selection-flags.js';
import { type ChosenState, chosenState, FROM_FLAG, SOURCE_FLAGS } from '../sources/source-flags.js';
import { sourceNames } from '../sources/state-request.js';
import { LOG_FLAGS } from '../wal/log-flags.js';
import { revisionRange } from '../wal/revision-range.js';

/*
 * Declares the flags of `history`, and works out from its command line which sources, keys and
 * revisions to read, and in which layout to show the changes.
 */

const isRange = (text: string): boolean => text.includes('..');

/** A single revision is read as in all other commands, which also take `0x10`. */
const REVISION_OR_RANGE: ValueType<'string'> = {
  kind: 'string',
  read: (text) => (isRange(text) ? text : String(parseFlagValue.int(text))),
};

export const HISTORY_FLAGS = {
  prefix: boolFlag('show the changes of all keys with this prefix'),
  ...FROM_FLAG,
  'start-rev': valueFlag('uint', '0', 'first revision to show'),
  'end-rev': valueFlag('uint', '0', 'last revision to show (default: the current one)', {
    aliases: ['to'],
  }),
  since: sinceFlag('show the changes after this time'),
  until: timeFlag('show no changes after this time'),
  limit: valueFlag(
    'uint',
    '0',
    'show only this many changes or actions, the latest ones (0 to show all)',
    { aliases: ['last'] },
  ),
  summary: boolFlag('show only one line for each change, without values'),
  fields: boolFlag(
    'show one line for each change, with its time, author and changed fields (default with --since or --until, except for one key)',
  ),
  actions: boolFlag(
    'group the changes into actions, each with the command that reverts it (default on a terminal, except for one key)',
  ),
  all: boolFlag('with times: also show heartbeats and the bookkeeping of Kubernetes'),
  ...OBJECT_FLAGS,
  ...DECODE_FLAGS,
  ...MANAGED_FIELDS_FLAG,
  ...SOURCE_FLAGS,
  rev: valueFlag(
    REVISION_OR_RANGE,
    '0',
    'show these revisions: 1200..1300 or 1200..; a single revision is the last one to show',
    { aliases: SOURCE_FLAGS.rev.aliases ?? [] },
  ),
  ...LOG_FLAGS,
};

export type HistoryInput = ParsedArguments<typeof HISTORY_FLAGS>;

/** What the command line of `history` asks for. */
export interface HistoryArguments {
  /** The sources to read. The list is empty for the cluster of `--endpoints`. */
  readonly names: readonly string[];
  readonly range: SourceRange;
  readonly selection: Selection | undefined;
  /** The first revision, or 0. */
  readonly first: number;
  /** The revision or time up to which changes are shown. */
  readonly end: ChosenState;
  /** Set if times are shown. Both of its ends may be open. */
  readonly period: Period | undefined;
}

/** @throws CommandFailure */
export function historyArguments(input: HistoryInput): HistoryArguments {
  const { given } = input;
  const flags = { ...input.flags, ...revisionFlags(input) };
  const { selection, positionals } = withNamedObject(selectionOf(flags), input.positionals);
  const other = ['summary', 'fields', 'all'] as const;
  if (flags.actions && other.some((name) => flags[name]))
    throw badArguments('--actions cannot be used with --summary, --fields or --all');
  requireAtMostOne(
    given,
    ['since', 'start-rev'],
    ['until', 'time'],
    ['until', 'rev'],
    ['until', 'end-rev'],
  );
  const period = periodOf(flags);
  const showsTimes = (period.since ?? period.until) !== undefined || flags.fields || flags.actions;
  // With times or a range of revisions, a command line without any argument means all keys.
  const isAllKeys = (showsTimes || isRange(input.flags.rev)) && positionals.length === 0;
  const hasKey = flags.prefix || (selection === undefined && !isAllKeys);
  const { key, argument } = keyAndSource(positionals, hasKey);
  const range = keyRange(key, undefined, { prefix: flags.prefix || !hasKey, 'from-key': false });
  return {
    ...sourceAndStart(flags, argument),
    range,
    selection,
    end: chosenState(flags, Number(flags['end-rev'])),
    period: showsTimes ? period : undefined,
  };
}

/**
 * Turns `--rev A..B` into `--start-rev A --rev B`.
 * @throws CommandFailure
 */
function revisionFlags({ flags, given }: HistoryInput): { rev: number; 'start-rev': bigint } {
  if (!isRange(flags.rev)) return { rev: Number(flags.rev), 'start-rev': flags['start-rev'] };
  requireAtMostOne(given, ['rev', 'start-rev', 'since'], ['rev', 'end-rev']);
  const { from = 0, to } = revisionRange(flags.rev);
  if (to === 0) throw badArguments('--rev must be above 0');
  return { rev: Number.isFinite(to) ? to : 0, 'start-rev': BigInt(from) };
}

/**
 * Splits the arguments into the key, which is empty if there is none, and the name of a source.
 * @throws CommandFailure
 */
function keyAndSource(
  positionals: readonly string[],
  hasKey: boolean,
): { readonly key: string; readonly argument: string | undefined } {
  const [key, argument, surplus] = hasKey ? positionals : ['', ...positionals];
  if (key !== undefined && surplus === undefined) return { key, argument };
  const message = hasKey
    ? 'history needs a key and an optional snapshot, data directory or endpoint'
    : 'with --namespace, --kind or --name, history takes no key, only an optional source';
  throw badArguments(message, {
    hint: key === undefined ? '--since 10m or --fields shows the changes of all keys' : undefined,
  });
}

/** How changes are listed: grouped into actions, one by one with their times, or without times. */
type HistoryLayout = 'actions' | 'timed changes' | 'changes';

/** @param isForPerson whether the output is text on a terminal */
export function historyLayout(
  input: HistoryInput,
  asked: HistoryArguments,
  wanted: WantedState,
  isForPerson: boolean,
): HistoryLayout {
  if (showsActions(input, asked, isForPerson)) return 'actions';
  return (asked.period ?? wanted.moment) === undefined ? 'changes' : 'timed changes';
}

interface QuestionSettings {
  /** The state at which the history ends. */
  readonly wanted: WantedState;
  readonly showsTimes: boolean;
  readonly decoding: DecodeOptions;
  readonly onNotice: (line: string) => void;
}

/** Returns what is asked of the sources. Times are costly, and are read only if they are shown. */
export function questionOptions(
  { range, selection, first, period }: HistoryArguments,
  { wanted, showsTimes, decoding, onNotice }: QuestionSettings,
): Parameters<typeof historyQuestion>[0] & { readonly decoding: DecodeOptions } {
  const times = {
    decoding,
    registryPrefix: selection?.registryPrefix,
    onNotice,
    since: period?.since,
    until: period?.until ?? wanted.moment,
  };
  return {
    range,
    selection,
    decoding,
    scope: selection && selectionScope(selection),
    from: first,
    to: wanted.state.revision,
    period: showsTimes ? times : undefined,
  };
}

/**
 * Whether the changes are grouped into actions. That is the default for many keys on a terminal.
 * For one key or object, the default is to show how each change has altered its value.
 */
function showsActions(
  { flags, given }: HistoryInput,
  { range, selection, period }: HistoryArguments,
  isForPerson: boolean,
): boolean {
  if (given.has('actions')) return flags.actions;
  const hasLayout =
    flags.summary || flags.all || given.has('fields') || given.has('show-managed-fields');
  const isOneObject = selection?.names.length === 1 && period === undefined;
  return isForPerson && !hasLayout && range.rangeEnd.length > 0 && !isOneObject;
}

/**
 * Returns the sources to read and the first revision. `--from NUMBER` is the earlier spelling of
 * `--start-rev`.
 * @throws CommandFailure
 */
function sourceAndStart(
  { from, 'start-rev': start }: Pick<FlagValues<typeof HISTORY_FLAGS>, 'from' | 'start-rev'>,
  argument: string | undefined,
): { readonly names: readonly string[]; readonly first: number } {
  const revisionOf = (text: string) => readGoInteger(text, false, 0);
  const revision = from.map(revisionOf).findLast((each) => each !== undefined) ?? start;
  const names = sourceNames(
    from.filter((text) => revisionOf(text) === undefined),
    argument,
  );
  if (start === 0n || start === revision) return { names, first: Number(revision) };
  const hint = `for a source whose name is a number, write ./${revision}`;
  throw badArguments(`two start revisions are given: ${revision} and ${start}`, { hint });
}
