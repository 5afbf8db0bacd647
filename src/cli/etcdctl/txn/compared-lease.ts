/**
 * Reads the lease id in a condition of `txn`. It is hexadecimal, as `lease grant` prints it and as
 * etcdctl 3.6 reads it. `-w json` prints ids in decimal, so those are accepted where that is no guess.
 */

import { parseGoInt } from '../../../base/flags/flag-values.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { leaseId } from '../../output/go-text.js';

/** Asks the cluster whether it has a lease. */
export type LeaseExists = (id: bigint) => Promise<boolean>;

interface LeaseReadings {
  readonly id: bigint;
  /** Set if the text is also another id in decimal. */
  readonly decimal?: bigint;
}

/** Matches a number without padding that is out of range in hexadecimal. */
const ONLY_DECIMAL = /^-?(?:[89]\d{15}|[1-9]\d{16,})$/;
/** Matches any other number without padding, unless it is one digit and so reads the same. */
const EITHER = /^-?[1-9]\d+$/;

/**
 * The ids that etcd chooses have at least this many decimal digits. They contain a time, so no two
 * are readings of one text. Those that applications choose, such as 10 and 16, may well be.
 */
const CHOSEN_BY_ETCD_DIGITS = 15;

/** @throws Error if the text is no id */
export function leaseReadings(text: string): LeaseReadings {
  if (ONLY_DECIMAL.test(text)) return { id: parseGoInt(text, 10) };
  const id = parseGoInt(text, 16);
  return EITHER.test(text) ? { id, decimal: parseGoInt(text, 10) } : { id };
}

/**
 * Returns the lease that a condition means.
 * @throws CommandFailure if the outcome of the condition would depend on a guess
 */
export async function meantLease(
  { id, decimal }: LeaseReadings,
  exists: LeaseExists,
): Promise<bigint> {
  if (decimal === undefined || (await exists(id)) || !(await exists(decimal))) return id;
  if (String(decimal).length >= CHOSEN_BY_ETCD_DIGITS) return decimal;
  throw new CommandFailure(
    ExitCode.InvalidInput,
    `the cluster has a lease ${decimal} in decimal, but none in hexadecimal`,
    {
      hint: `nothing was sent: write "${leaseId(decimal)}" if it is decimal, or "${leaseId(id)}" if it is hexadecimal`,
    },
  );
}
