/**
 * etcdctl's flags of `del`, and the request that they describe. They are not in the command's file,
 * because `txn` accepts the same syntax for the requests in a transaction.
 */

import { boolFlag, type FlagValues } from '../../../base/flags/declaration.js';
import type { DeleteRangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { keyRange } from '../../args/key-range.js';
import { badArguments } from '../../exit.js';

export const DEL_USAGE = 'del [options] <key> [range_end]';

export const DEL_FLAGS = {
  prefix: boolFlag('delete every key that starts with <key>'),
  'prev-kv': boolFlag('also print the deleted keys and their values'),
  'from-key': boolFlag('delete <key> and every key after it in byte order'),
  range: boolFlag('delete from <key> up to range_end at once, without the warning and its delay'),
};

export type DelFlags = FlagValues<typeof DEL_FLAGS>;

/**
 * Builds the request of a `del` command line.
 * @throws CommandFailure
 */
export function deleteRequest(positionals: readonly string[], flags: DelFlags): DeleteRangeRequest {
  if (positionals.length === 0 || positionals.length > 2) {
    throw badArguments(
      'del command needs one argument as key and an optional argument as range_end',
    );
  }
  if (flags.prefix && flags['from-key']) {
    throw badArguments('`--prefix` and `--from-key` cannot be set at the same time, choose one');
  }
  const [key = '', end] = positionals;
  if (end !== undefined && (flags.prefix || flags['from-key'])) {
    throw badArguments(
      'too many arguments, only accept one argument when `--prefix` or `--from-key` is set',
    );
  }
  return { ...keyRange(key, end, flags), prevKv: flags['prev-kv'] };
}
