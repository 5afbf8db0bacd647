/**
 * Reads the lease id in a condition of `txn`. `lease grant` prints an id as 16 hexadecimal digits,
 * and `-w json` prints it in decimal. Both are accepted.
 */

import { parseGoInt } from '../../../base/flags/flag-values.js';
import type { CompareOperator } from '../../../client/transactions.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { leaseId } from '../../output/go-text.js';

/** Asks the cluster whether it has a lease. */
export type LeaseExists = (id: bigint) => Promise<boolean>;

/** Matches an id with a letter, or one that is padded with zeros, which a decimal id never is. */
const HEXADECIMAL = /^(?:0\d{15}|\d*[a-f][\da-f]*)$/i;

/**
 * Matches an id that either form prints. A first digit of 8 or 9 would be out of range in
 * hexadecimal. An id begins with bits of the id of the member that has granted it, so about one
 * member in a thousand grants nothing but ids of 16 decimal digits.
 */
const EITHER = /^[1-7]\d{15}$/;

/**
 * Returns the ids that the text can mean: one, or the hexadecimal reading and the decimal one.
 * @throws Error if it is no id
 */
export function leaseReadings(text: string): LeaseReadings {
  if (EITHER.test(text)) return [parseGoInt(text, 16), parseGoInt(text, 10)];
  return [parseGoInt(text, HEXADECIMAL.test(text) ? 16 : 10)];
}

type LeaseReadings = readonly [only: bigint] | readonly [hexadecimal: bigint, decimal: bigint];

/**
 * Returns the lease that a condition means. Of two readings, that is the one that the cluster has.
 * @throws CommandFailure if the outcome of the condition would depend on a guess
 */
export async function meantLease(
  readings: LeaseReadings,
  operator: CompareOperator,
  exists: LeaseExists,
): Promise<bigint> {
  if (readings.length === 1) return readings[0];
  const [hexadecimal, decimal] = readings;
  const [hasHexadecimal, hasDecimal] = await Promise.all(readings.map(exists));
  if (hasHexadecimal !== hasDecimal) return hasHexadecimal ? hexadecimal : decimal;
  // No key has a lease that does not exist, so a test of equality ends alike for both.
  if (!hasHexadecimal && (operator === '=' || operator === '!=')) return hexadecimal;
  throw new CommandFailure(
    ExitCode.InvalidInput,
    `the lease id ${decimal} may be decimal or hexadecimal, and the cluster has ${hasDecimal ? 'both leases' : 'neither lease'}`,
    {
      hint: `nothing was sent: write "${leaseId(decimal)}" if it is decimal, or "${hexadecimal}" if it is hexadecimal`,
    },
  );
}
