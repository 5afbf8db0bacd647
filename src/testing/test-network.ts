import { connect, type NetConnectOpts, Socket } from 'node:net';
import { setImmediate } from '../base/platform/time/real-timers.js';
import { localAddressOf, remoteAddressOf } from '../protocol/net/address.js';

/** The connections between the members of a test cluster. They can be cut. */
export class TestNetwork {
  /** Maps a peer port to the name of its member. */
  readonly #names: ReadonlyMap<number, string>;
  readonly #cut = new Set<string>();
  /** The sockets of each link, with the ports to which they connect. */
  readonly #sockets = new Map<string, Map<Socket, number>>();

  constructor(names: ReadonlyMap<number, string> = new Map()) {
    this.#names = names;
  }

  /** Returns the function that a member uses to connect to other members. */
  connectFrom(name: string): (options: NetConnectOpts) => Socket {
    return (options) => {
      const port = 'port' in options ? options.port : 0;
      const other = this.#names.get(port) ?? '';
      return this.isCut(name, other)
        ? unreachable()
        : this.add(name, other, connect(options), port);
    };
  }

  /** Makes a socket part of the link between two members, so that a cut closes it. */
  add(one: string, other: string, socket: Socket, port = 0): Socket {
    const link = linkOf(one, other);
    const sockets = this.#sockets.get(link) ?? new Map();
    this.#sockets.set(link, sockets.set(socket, port));
    return socket.once('close', () => sockets.delete(socket));
  }

  /** Whether a connection that a member has accepted comes from one of the members. */
  isOwn(accepted: Socket): boolean {
    const client = remoteAddressOf(accepted);
    return [...this.#sockets.values()]
      .flatMap((sockets) => [...sockets])
      .some(
        ([socket, port]) =>
          port === accepted.localPort && !socket.destroyed && localAddressOf(socket) === client,
      );
  }

  cut(one: string, other: string): void {
    const link = linkOf(one, other);
    this.#cut.add(link);
    for (const socket of this.#sockets.get(link)?.keys() ?? []) socket.destroy();
  }

  isCut(one: string, other: string): boolean {
    return this.#cut.has(linkOf(one, other));
  }

  heal(): void {
    this.#cut.clear();
  }
}

function linkOf(one: string, other: string): string {
  return [one, other].sort().join(' ');
}

function unreachable(): Socket {
  const socket = new Socket();
  const error = Object.assign(new Error('connect EHOSTUNREACH'), { code: 'EHOSTUNREACH' });
  setImmediate(() => socket.destroy(error));
  return socket;
}
