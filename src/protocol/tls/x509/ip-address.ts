import { isIP, SocketAddress } from 'node:net';

const MAPPED_PREFIX = Buffer.from('00000000000000000000ffff', 'hex');

/**
 * Returns the 16 bytes of an IP address, or undefined if the text is not an IP address. IPv4
 * addresses are mapped into IPv6. As in Go, an address with a zone is not accepted, because
 * certificates cannot contain zones.
 */
export function parseIp(text: string): Buffer | undefined {
  const family = text.includes('%') ? 0 : isIP(text);
  if (family === 0) return undefined;
  if (family === 4) return Buffer.from([...MAPPED_PREFIX, ...text.split('.').map(Number)]);
  return ipv6Bytes(text);
}

/** Extends an address of 4 bytes to 16 bytes. */
export function longIp(address: Buffer): Buffer {
  return address.length === 4 ? Buffer.concat([MAPPED_PREFIX, address]) : address;
}

/** Formats an address of 4 or 16 bytes: `127.0.0.1`, `2001:db8::1`. */
export function formatIp(address: Buffer): string {
  const long = longIp(address);
  if (long.subarray(0, 12).equals(MAPPED_PREFIX)) return [...long.subarray(12)].join('.');
  const groups = long.toString('hex').match(/.{4}/g) ?? [];
  return new SocketAddress({ address: groups.join(':'), family: 'ipv6' }).address;
}

function ipv6Bytes(text: string): Buffer {
  const hexadecimal = text.replace(/\d+\.\d+\.\d+\.\d+$/, (end) => {
    const [a = 0, b = 0, c = 0, d = 0] = end.split('.').map(Number);
    return `${(a * 256 + b).toString(16)}:${(c * 256 + d).toString(16)}`;
  });
  const [head = '', tail] = hexadecimal.split('::');
  const groups = (part: string): number[] =>
    part === '' ? [] : part.split(':').map((group) => Number.parseInt(group, 16));
  const left = groups(head);
  const right = tail === undefined ? [] : groups(tail);
  const zeros = new Array<number>(8 - left.length - right.length).fill(0);
  return Buffer.from([...left, ...zeros, ...right].flatMap((group) => [group >> 8, group & 0xff]));
}
