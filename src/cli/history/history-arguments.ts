import { boolFlag, type ValueType, valueFlag } from '../../base/flags/declaration.js';
import { parseFlagValue } from '../../base/flags/flag-values.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import type { SourceRange } from '../../tools/sources/source.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { keyRange } from '../args/key-range.js';
import {
  type Period,
  periodOf,
  requireAtMostOne,
  sinceFlag,
  timeFlag,
} from '../args/time-flags.js';
import { DECODE_FLAGS, MANAGED_FIELDS_FLAG } from '../decoding/decode-flags.js';
import { badArguments } from '../exit.js';
import { withNamedObject } from '../kubernetes/named-object.js';
import { OBJECT_FLAGS, selectionOf } from '../kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../sources/log-flags.js';
import { type ChosenState, chosenState, FROM_FLAG, SOURCE_FLAGS } from '../sources/source-flags.js';
import { sourceNames } from '../sources/state-request.js';
import { revisionRange } from '../wal/revision-range.js';

/*
 * Declares the flags of `history`, and works out from its command line which sources, keys and
 * revisions to read.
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
  'end-rev': valueFlag('uint', '0', 'last revision to show (default: the current one)'),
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
  ),
  ...LOG_FLAGS,
};

export type HistoryInput = ParsedArguments<typeof HISTORY_FLAGS>;

/** What the command line of `history` asks for. */
export interface HistoryArguments {
  /** The sources to read. The list is empty for the cluster of `--endpoints`. */
  readonly names: readonly string[];
  readonly range: SourceRange;
  /** The Kubernetes objects to show, if the user has named any. */
  readonly selection: Selection | undefined;
  /** The first revision to show, if the user has named one. */
  readonly first: number | undefined;
  /** The revision or time up to which changes are shown. */
  readonly end: ChosenState;
  /** The times of `--since` and `--until`. */
  readonly period: Period;
  /** Whether `--since`, `--until`, `--fields` or `--actions` is used. Each of them shows times. */
  readonly asksForTimes: boolean;
}

/** @throws CommandFailure */
export function historyArguments(input: HistoryInput): HistoryArguments {
  const flags = { ...input.flags, ...revisionFlags(input) };
  const { selection, positionals } = withNamedObject(selectionOf(flags), input.positionals);
  refuseConflictingFlags(input);
  const period = periodOf(flags);
  const hasPeriod = period.since !== undefined || period.until !== undefined;
  const asksForTimes = hasPeriod || flags.fields || flags.actions;
  // `--since 1h`, `--rev 5..9` and `--limit 20` without a key ask what has happened to any key.
  const isBounded = isRange(input.flags.rev) || flags.limit > 0n;
  const isOverview = positionals.length === 0 && (asksForTimes || isBounded);
  const takesKey = flags.prefix || (selection === undefined && !isOverview);
  const { range, source } = takesKey
    ? keyAndSource(positionals, flags.prefix)
    : sourceWithoutKey(positionals);
  const names = sourceNames(flags.from, source);
  const first = Number(flags['start-rev']) || undefined;
  const end = chosenState(flags, Number(flags['end-rev']));
  return { names, range, selection, first, end, period, asksForTimes };
}

function refuseConflictingFlags({ flags, given }: HistoryInput): void {
  if (flags.actions && (flags.summary || flags.fields || flags.all))
    throw badArguments('--actions cannot be used with --summary, --fields or --all');
  requireAtMostOne(given, ['since', 'start-rev']);
  requireAtMostOne(given, ['until', 'time'], ['until', 'rev'], ['until', 'end-rev']);
}

/**
 * Turns `--rev A..B` into `--start-rev A --rev B`. An open end becomes 0, the default of both flags.
 * @throws CommandFailure
 */
function revisionFlags({ flags, given }: HistoryInput): { rev: number; 'start-rev': bigint } {
  if (!isRange(flags.rev)) return { rev: Number(flags.rev), 'start-rev': flags['start-rev'] };
  requireAtMostOne(given, ['rev', 'start-rev', 'since'], ['rev', 'end-rev']);
  const { from = 0, to } = revisionRange(flags.rev);
  if (to === 0) throw badArguments('--rev must be above 0');
  return { rev: Number.isFinite(to) ? to : 0, 'start-rev': BigInt(from) };
}

interface Positionals {
  readonly range: SourceRange;
  /** A snapshot, data directory or endpoint. */
  readonly source: string | undefined;
}

/** Reads the arguments `KEY [SOURCE]`. */
function keyAndSource([key, source, surplus]: readonly string[], prefix: boolean): Positionals {
  if (key === undefined || surplus !== undefined) {
    throw badArguments('history needs a key and an optional snapshot, data directory or endpoint', {
      hint: key === undefined ? '--limit 20 shows the latest changes of all keys' : undefined,
    });
  }
  const isPrefix = meansPrefix(key, prefix);
  return { range: keyRange(key, undefined, { prefix: isPrefix, 'from-key': false }), source };
}

/** Reads the arguments `[SOURCE]`. The range is that of the empty prefix, which has all keys. */
function sourceWithoutKey([source, surplus]: readonly string[]): Positionals {
  if (surplus !== undefined) {
    throw badArguments(
      'with --namespace, --kind or --name, history takes no key, only an optional source',
    );
  }
  return { range: keyRange('', undefined, { prefix: true, 'from-key': false }), source };
}
