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

  constructor(names: ReadonlyMap<number, string>) {
    this.#names = names;
  }

  /** Returns the function that a member uses to connect to other members. */
  connectFrom(name: string): (options: NetConnectOpts) => Socket {
    return (options) => {
      const port = 'port' in options ? options.port : 0;
      const link = linkOf(name, this.#names.get(port) ?? '');
      if (this.#cut.has(link)) return unreachable();
      const socket = connect(options);
      const sockets = this.#sockets.get(link) ?? new Map();
      this.#sockets.set(link, sockets.set(socket, port));
      socket.once('close', () => sockets.delete(socket));
      return socket;
    };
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
