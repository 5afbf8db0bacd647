import { errorMessage } from '../../base/errors.js';
import { quoteGo } from '../../base/go-format.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { joinHostPort, splitHostPort } from '../../protocol/net/address.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import type { HostResolver } from './host-resolver.js';

/** How long host lookups are retried before URLs count as different, in ms. */
const RESOLVE_TIMEOUT_MILLIS = 30_000;
/** Pause between two lookups, in ms. */
const RETRY_MILLIS = 1000;

export interface SameUrlsOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly resolver: Pick<HostResolver, 'address'>;
}

/**
 * Compares two lists of peer URLs, ignoring their order. If they differ as strings, compares the
 * addresses that their hosts resolve to (etcd: pkg/netutil/netutil.go).
 * @returns undefined if the lists match; otherwise etcd's description of the difference, or why a
 *   host could not be looked up
 */
export async function urlDifference(
  left: readonly string[],
  right: readonly string[],
  options: SameUrlsOptions,
): Promise<string | undefined> {
  if (left.length !== right.length) return `len(${listText(left)}) != len(${listText(right)})`;
  if (differsAt(left, right) === undefined) return undefined;
  const deadline = options.clock.monotonicMillis() + RESOLVE_TIMEOUT_MILLIS;
  let resolved: readonly (readonly string[])[];
  try {
    resolved = await Promise.all(
      [left, right].map((urls) => Promise.all(urls.map((url) => resolve(url, deadline, options)))),
    );
  } catch (error) {
    return errorMessage(error);
  }
  const [leftResolved = [], rightResolved = []] = resolved;
  const at = differsAt(leftResolved, rightResolved);
  if (at === undefined) return undefined;
  return `${shown(leftResolved, left, at)} != ${shown(rightResolved, right, at)}`;
}

function differsAt(left: readonly string[], right: readonly string[]): number | undefined {
  const [a, b] = [[...left].sort(), [...right].sort()];
  const at = a.findIndex((url, position) => url !== b[position]);
  return at < 0 ? undefined : at;
}

function shown(resolved: readonly string[], urls: readonly string[], at: number): string {
  const [url = '', from = ''] = [[...resolved].sort()[at], [...urls].sort()[at]];
  return `${quoteGo(url)}(resolved from ${quoteGo(from)})`;
}

function listText(urls: readonly string[]): string {
  return `[${urls.map(quoteGo).join(' ')}]`;
}

/**
 * Replaces the host of a URL with its address. Failed lookups are retried until the deadline,
 * because a new host may not have a DNS record yet.
 */
async function resolve(
  text: string,
  deadline: number,
  { clock, resolver }: SameUrlsOptions,
): Promise<string> {
  const { scheme, host: authority } = parseMemberUrl(text);
  if (scheme.startsWith('unix')) return text;
  const { host, port } = splitHostPort(authority);
  // etcd does not resolve `localhost` either.
  if (host === 'localhost') return text;
  for (;;) {
    try {
      return `${scheme}://${joinHostPort(await resolver.address(host), port)}`;
    } catch (error) {
      if (clock.monotonicMillis() + RETRY_MILLIS > deadline) throw error;
      await new Promise<void>((done) => clock.setTimer(RETRY_MILLIS, done));
    }
  }
}
