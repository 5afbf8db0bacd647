import { valueFlag } from '../../base/flags/declaration.js';
import { badArguments } from '../exit.js';

/** The flags of the commands that read the log of a data directory. */
export const LOG_FLAGS = {
  'wal-dir': valueFlag(
    'string',
    '',
    'directory of the WAL, if it is not member/wal in the data directory',
  ),
};

/** `--from` of `wal follow` and `wal replay`, where a number means `--start-index`. */
export const FROM_OR_INDEX_FLAG = {
  from: valueFlag(
    'string',
    '',
    'the data directory, in place of the argument; a number is --start-index',
    {
      aliases: ['data-dir'],
    },
  ),
};

/** Returns what `--from` and `--start-index` say. The source is empty if they name none. */
export function sourceAndIndex({
  flags,
  given,
}: {
  readonly flags: { readonly from: string; readonly 'start-index': bigint };
  readonly given: ReadonlySet<string>;
}): { readonly source: string; readonly index: number | undefined } {
  const isNumber = /^(\d+|0x[\da-f]+)$/i.test(flags.from);
  const source = isNumber ? '' : flags.from;
  if (isNumber && given.has('start-index') && BigInt(flags.from) !== flags['start-index'])
    throw badArguments(`--from ${flags.from} and --start-index contradict each other`);
  if (given.has('start-index')) return { source, index: Number(flags['start-index']) };
  return { source, index: isNumber ? Number(flags.from) : undefined };
}
