import { BlockList, isIP } from 'node:net';
import type { Logger } from '../../base/logger.js';
import { type MemberUrl, splitHostPort } from '../../protocol/net/address.js';

/** Loopback and unspecified addresses, which other machines cannot use to reach this machine. */
const UNREACHABLE = new BlockList();
UNREACHABLE.addSubnet('127.0.0.0', 8);
UNREACHABLE.addAddress('::1', 'ipv6');
UNREACHABLE.addAddress('0.0.0.0');
UNREACHABLE.addAddress('::', 'ipv6');

/**
 * Returns the local address from which to connect to peers if the feature gate SetMemberLocalAddr
 * is set. This is the first advertised IP address that is neither loopback nor unspecified. Returns
 * undefined if there is none.
 */
export function memberLocalAddress(
  advertised: readonly MemberUrl[],
  logger: Logger,
): string | undefined {
  for (const { scheme, host: hostPort } of advertised) {
    if (scheme.startsWith('unix')) continue;
    const { host } = splitHostPort(hostPort);
    const family = isIP(host);
    if (family === 0 || UNREACHABLE.check(host, family === 4 ? 'ipv4' : 'ipv6')) continue;
    logger.info('setting member local address', { LocalAddr: host });
    return host;
  }
  logger.warn('unable to set a member local address due to lack of suitable local addresses', {
    'advertise-peer-urls': advertised.map(({ text }) => text),
  });
  return undefined;
}
