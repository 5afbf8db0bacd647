/**
 * etcdctl's flags of `put`, and the request that they describe. They are not in the command's file,
 * because `txn` accepts the same syntax for the requests in a transaction.
 */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { boolFlag, type FlagValues, valueFlag } from '../../../base/flags/declaration.js';
import type { PutRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { badArguments } from '../../exit.js';
import { leaseIdArgument } from './lease-id.js';

export const PUT_USAGE = 'put [options] <key> <value> (<value> can also be given from stdin)';

export const PUT_FLAGS = {
  lease: valueFlag('string', '0', 'delete the key when the lease with this hexadecimal id ends'),
  'prev-kv': boolFlag('also print the key with the value that it had before'),
  'ignore-value': boolFlag('keep the value that the key has'),
  'ignore-lease': boolFlag('keep the lease that the key has'),
};

const WRONG_COUNT = 'put command needs 1 argument and input from stdin or 2 arguments';

/**
 * Builds the request of a `put` command line.
 * @param readInput reads all of stdin; called if the value is neither given nor ignored
 * @throws CommandFailure
 */
export async function putRequest(
  positionals: readonly string[],
  flags: FlagValues<typeof PUT_FLAGS>,
  readInput: () => Promise<Buffer>,
): Promise<PutRequest> {
  const [key, value] = positionals;
  if (key === undefined) throw badArguments(WRONG_COUNT);
  const ignoreValue = flags['ignore-value'];
  if (ignoreValue && value !== undefined) {
    throw badArguments("put command needs only 1 argument when 'ignore-value' is set");
  }
  const content = ignoreValue ? Buffer.alloc(0) : await valueOrInput(value, readInput);
  return {
    key: argumentBytes(key),
    value: content,
    lease: leaseIdArgument(flags.lease, 'lease ID'),
    prevKv: flags['prev-kv'],
    ignoreValue,
    ignoreLease: flags['ignore-lease'],
  };
}

async function valueOrInput(
  value: string | undefined,
  readInput: () => Promise<Buffer>,
): Promise<Buffer> {
  if (value !== undefined) return argumentBytes(value);
  const input = await readInput();
  if (input.length === 0) throw badArguments(WRONG_COUNT);
  return input;
}
