/**
 * etcdctl's flags of `get`, and the request that they describe. They are not in the command's file,
 * because `txn` accepts the same syntax for the requests in a transaction.
 */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { boolFlag, type FlagValues, valueFlag } from '../../../base/flags/declaration.js';
import { quoteGo } from '../../../base/go-format.js';
import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { keyRange } from '../../args/key-range.js';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';

export const GET_USAGE = 'get [options] <key> [range_end]';

export const GET_FLAGS = {
  consistency: valueFlag(
    'string',
    'l',
    "l (linearizable) reads the latest state; s (serializable) reads the member's own copy, which may be behind",
    {
      values: ['l', 's'],
    },
  ),
  order: valueFlag('string', '', 'direction of sorting: ASCEND (if not given) or DESCEND', {
    values: ['ASCEND', 'DESCEND'],
  }),
  'sort-by': valueFlag(
    'string',
    '',
    'what to sort by: KEY, VALUE, VERSION, CREATE or MODIFY (the revisions)',
    {
      values: ['CREATE', 'KEY', 'MODIFY', 'VALUE', 'VERSION'],
    },
  ),
  limit: valueFlag('int', '0', 'print at most this many keys; 0 means all'),
  prefix: boolFlag('read every key that starts with <key>'),
  'from-key': boolFlag('read <key> and every key after it in byte order'),
  rev: valueFlag('int', '0', 'read the keys as they were at this revision'),
  'keys-only': boolFlag('leave out the values'),
  'count-only': boolFlag('print only how many keys match'),
  'print-value-only': boolFlag('leave out the keys; needs -w simple'),
  'min-create-rev': valueFlag('int', '0', 'only keys created at this revision or later'),
  'max-create-rev': valueFlag('int', '0', 'only keys created at this revision or earlier'),
  'min-mod-rev': valueFlag('int', '0', 'only keys last changed at this revision or later'),
  'max-mod-rev': valueFlag('int', '0', 'only keys last changed at this revision or earlier'),
  stream: boolFlag('have the server send the result in pieces (RangeStream)'),
};

export type GetFlags = FlagValues<typeof GET_FLAGS>;

const SORT_ORDERS: Readonly<Record<string, SortOrder>> = {
  '': SortOrder.NONE,
  ASCEND: SortOrder.ASCEND,
  DESCEND: SortOrder.DESCEND,
};

const SORT_TARGETS: Readonly<Record<string, SortTarget>> = {
  '': SortTarget.KEY,
  CREATE: SortTarget.CREATE,
  KEY: SortTarget.KEY,
  MODIFY: SortTarget.MOD,
  VALUE: SortTarget.VALUE,
  VERSION: SortTarget.VERSION,
};

/**
 * Builds the request of a `get` command line.
 * @throws CommandFailure
 */
export function rangeRequest(positionals: readonly string[], flags: GetFlags): RangeRequest {
  checkCombination(positionals, flags);
  const [key = '', end] = positionals;
  if (end !== undefined && (flags.prefix || flags['from-key'])) {
    throw badArguments(
      'too many arguments, only accept one argument when `--prefix` or `--from-key` is set',
    );
  }
  const sortOrder = lookUp(SORT_ORDERS, flags.order, 'order');
  const sortTarget = lookUp(SORT_TARGETS, flags['sort-by'], 'target');
  const minCreateRevision = Math.max(0, flags['min-create-rev']);
  const maxCreateRevision = Math.max(0, flags['max-create-rev']);
  const minModRevision = Math.max(0, flags['min-mod-rev']);
  const maxModRevision = Math.max(0, flags['max-mod-rev']);
  checkBounds('CreateRev', minCreateRevision, maxCreateRevision);
  checkBounds('ModRev', minModRevision, maxModRevision);
  return {
    ...keyRange(key, end, flags),
    limit: flags.limit,
    revision: Math.max(0, flags.rev),
    // Ask for no sorting if the keys are wanted in ascending order, because a server returns them
    // in that order anyway.
    sortOrder:
      sortTarget === SortTarget.KEY && sortOrder === SortOrder.ASCEND ? SortOrder.NONE : sortOrder,
    sortTarget,
    serializable: flags.consistency === 's',
    keysOnly: flags['keys-only'],
    countOnly: flags['count-only'],
    minModRevision,
    maxModRevision,
    minCreateRevision,
    maxCreateRevision,
  };
}

function checkCombination(positionals: readonly string[], flags: GetFlags): void {
  if (positionals.length === 0) {
    throw badArguments(
      'get command needs one argument as key and an optional argument as range_end',
    );
  }
  if (flags.prefix && flags['from-key']) {
    throw badArguments('`--prefix` and `--from-key` cannot be set at the same time, choose one');
  }
  if (flags['keys-only'] && flags['count-only']) {
    throw badArguments(
      '`--keys-only` and `--count-only` cannot be set at the same time, choose one',
    );
  }
  if (flags.consistency !== 'l' && flags.consistency !== 's') {
    const shown = quoteGo(argumentBytes(flags.consistency));
    throw new CommandFailure(ExitCode.BadFeature, `unknown consistency flag ${shown}`);
  }
}

function lookUp<Value>(table: Readonly<Record<string, Value>>, text: string, kind: string): Value {
  const name = text.toUpperCase();
  const value = Object.hasOwn(table, name) ? table[name] : undefined;
  if (value === undefined) {
    throw new CommandFailure(ExitCode.BadFeature, `bad sort ${kind} ${text}`);
  }
  return value;
}

function checkBounds(name: string, least: number, most: number): void {
  if (most > 0 && least > most) {
    throw new CommandFailure(
      ExitCode.BadFeature,
      `getMin${name}(=${least}) > getMax${name}(=${most})`,
    );
  }
}
