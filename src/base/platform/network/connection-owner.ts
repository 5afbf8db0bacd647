import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, isIPv6, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { isOfDescendant } from '../process/descendants.js';
import { IS_LINUX } from '../system.js';

/*
 * TCP has no notion of users, but Linux lists each socket of the machine with its owner in
 * /proc/net/tcp and tcp6. For a connection within the machine, that includes the client's end.
 */

/** The table changes while it is read, so a read can miss a row. */
const MAX_READS = 3;
/** How the table for IPv6 begins an IPv4 address. */
const MAPPED = '::ffff:';

/** The client's end of a connection. */
export interface ConnectionOwner {
  readonly uid: number;
  /** Whether it belongs to this user, to root, or to a program that this process has started. */
  readonly isOwn: boolean;
}

interface Row {
  readonly uid: number;
  readonly inode: string;
}

/**
 * Returns who has made an accepted TCP connection. Undefined if the client has closed it or is not
 * on this machine, and on a system that does not tell.
 */
export async function connectionOwner(accepted: Socket): Promise<ConnectionOwner | undefined> {
  const row = await clientRow(accepted);
  if (row === undefined) return undefined;
  const { uid, inode } = row;
  const isOwn =
    uid === 0 ||
    (uid === process.geteuid?.() && !(await standsForUnmapped(uid))) ||
    (await isOfDescendant(`socket:[${inode}]`, uid));
  return { uid, isOwn };
}

/** Tries {@link connectionOwner} out, because sandboxes and imitations of Linux may lack the table. */
export async function tellsConnectionOwners(): Promise<boolean> {
  if (!IS_LINUX) return false;
  const sockets: Socket[] = [];
  const keep = (socket: Socket): void => void sockets.push(socket.on('error', () => {}));
  const server = createServer(keep);
  try {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
    keep(client);
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
    return (await connectionOwner(accepted))?.isOwn === true;
  } finally {
    server.close();
    for (const socket of sockets) socket.destroy();
  }
}

/** Whether an accepted connection comes from another machine, or a container with its own network. */
export function isFromElsewhere({ localAddress, remoteAddress }: Socket): boolean {
  if (localAddress === undefined || remoteAddress === undefined) return false;
  const [local = '', remote = ''] = [localAddress, remoteAddress].map(plainAddress);
  if (local === remote || [local, remote].some((each) => /^(127\.|::1$)/.test(each))) return false;
  return !Object.values(networkInterfaces()).some((list) =>
    list?.some(({ address }) => address === remote),
  );
}

async function clientRow(accepted: Socket): Promise<Row | undefined> {
  const { localAddress, localPort = 0, remoteAddress, remotePort = 0 } = accepted;
  if (localAddress === undefined || remoteAddress === undefined) return undefined;
  const [client, server] = [plainAddress(remoteAddress), plainAddress(localAddress)];
  const ends = (start: string): string =>
    `${tableAddress(start + client, remotePort)} ${tableAddress(start + server, localPort)}`;
  for (let reads = 0; reads < MAX_READS; reads++) {
    // A client may reach an IPv4 address through a socket for IPv6, as Java does.
    const row = isIPv6(client)
      ? await TCP6.find(ends(''))
      : ((await TCP.find(ends(''))) ?? (await TCP6.find(ends(MAPPED))));
    // A socket that its process has closed has no inode, and is listed as if it were root's.
    if (row !== undefined) return row.inode === '0' ? undefined : row;
  }
  return undefined;
}

/** One of the kernel's tables. A read takes milliseconds, so connections that wait share the next. */
class SocketTable {
  readonly #path: string;
  #reading: Promise<unknown> = Promise.resolve();
  #next: Promise<string> | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** @param ends the socket's own address and that of its other end, as the table has them */
  async find(ends: string): Promise<Row | undefined> {
    // A read that has begun may show an earlier connection between the same ports.
    this.#next ??= this.#reading.then(() => this.#read());
    const text = await this.#next;
    const start = text.indexOf(`: ${ends} `);
    if (start < 0) return undefined;
    const [, , , , , , , uid, , inode = '0'] = text
      .slice(start, text.indexOf('\n', start))
      .split(/ +/);
    return { uid: Number(uid), inode };
  }

  #read(): Promise<string> {
    this.#next = undefined;
    // Without the table no owner is known, and the caller decides what follows from that.
    const text = readFile(this.#path, 'latin1').catch(() => '');
    this.#reading = text.then(() => {});
    return text;
  }
}

const TCP = new SocketTable('/proc/net/tcp');
const TCP6 = new SocketTable('/proc/net/tcp6');

/** Removes the zone of an IPv6 address, and the prefix that a socket for IPv6 gives an IPv4 one. */
function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)|%.*/g, '');
}

/** The kernel prints an address as 32-bit words in the machine's byte order. */
function tableAddress(address: string, port: number): string {
  const hex = (value: number, digits: number) => value.toString(16).padStart(digits, '0');
  const words = new Uint32Array(Uint8Array.from(addressBytes(address)).buffer);
  return `${Array.from(words, (word) => hex(word, 8)).join('')}:${hex(port, 4)}`.toUpperCase();
}

function addressBytes(address: string): number[] {
  const groupBytes = (group: string): number[] => {
    if (group.includes('.')) return group.split('.').map(Number);
    const value = Number.parseInt(group, 16);
    return group === '' ? [] : [value >> 8, value & 0xff];
  };
  const [head = [], tail] = address.split('::').map((part) => part.split(':').flatMap(groupBytes));
  if (tail === undefined) return head;
  return [...head, ...new Array<number>(16 - head.length - tail.length).fill(0), ...tail];
}

/** In a user namespace, all users from outside are shown with one number, which may be ours too. */
async function standsForUnmapped(uid: number): Promise<boolean> {
  const read = (path: string) => readFile(path, 'latin1').catch(() => undefined);
  if (uid !== Number((await read('/proc/sys/kernel/overflowuid')) ?? 65_534)) return false;
  const map = await read('/proc/self/uid_map');
  return map !== undefined && !/^\s*0\s+0\s+4294967295\s*$/.test(map);
}
