import { join } from 'node:path';

/*
 * A real member listens only on unix sockets in its working directory, which is private. So it
 * needs no free port, and no client or peer gets past the relays in which faults act.
 *
 * etcd 3.4 takes only a name of the form HOST:PORT for a socket, relative to that directory. This
 * also lets every link have a relay of its own: all members know their peer as `unix://m2:0`, and
 * for each of them that is another socket.
 */

/** The names of the sockets on which a member listens. */
export const SOCKETS = { plain: 'plain:0', tls: 'tls:0', peers: 'peers:0' } as const;

/** Returns the name under which a member's peers find the socket that leads to it. */
export function linkSocket(index: number): string {
  return `m${index + 1}:0`;
}

export function workingDirectory(parent: string, index: number): string {
  return join(parent, String(index + 1));
}

/** Relative to the parent of the working directories. */
export const LONGEST_SOCKET: string = join(workingDirectory('', 0), SOCKETS.peers);
