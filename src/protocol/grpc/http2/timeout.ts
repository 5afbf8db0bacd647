import { quoteGo } from '../../../base/go-format.js';
import { HOUR, MINUTE, SECOND } from '../../../base/period.js';

export const UNIT_MILLIS: ReadonlyMap<string, number> = new Map([
  ['H', HOUR],
  ['M', MINUTE],
  ['S', SECOND],
  ['m', 1],
  ['u', 1e-3],
  ['n', 1e-6],
]);
/** Maximum length of a `grpc-timeout`: eight digits and the unit. */
const MAX_LENGTH = 9;

/**
 * Parses `grpc-timeout` and returns milliseconds. For a malformed value, returns the error text of
 * Go's gRPC library.
 */
export function parseTimeout(text: string): number | string {
  if (text.length < 2) return `transport: timeout string is too short: ${quoteGo(text)}`;
  if (text.length > MAX_LENGTH) return `transport: timeout string is too long: ${quoteGo(text)}`;
  const digits = text.slice(0, -1);
  const unit = UNIT_MILLIS.get(text.slice(-1));
  if (unit === undefined) return `transport: timeout unit is not recognized: ${quoteGo(text)}`;
  if (!/^\d+$/.test(digits)) return `strconv.ParseUint: parsing ${quoteGo(digits)}: invalid syntax`;
  return Number(digits) * unit;
}
