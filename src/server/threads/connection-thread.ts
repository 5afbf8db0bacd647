import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { type MessagePort, Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.js';
import type { Clients } from '../../protocol/grpc/clients/clients.js';
import type { ServedMethod } from '../../protocol/grpc/rpc-observer.js';
import { CallDispatcher } from '../../protocol/grpc/threads/call-dispatcher.js';
import { RecordWriter } from '../../protocol/grpc/threads/records.js';
import type { RpcTransportOptions } from '../../protocol/grpc/transport-options.js';
import { remoteAddressOf } from '../../protocol/net/address.js';
import type { ConnectionRoom } from '../http/connection-room.js';
import { PortStream } from './port-stream.js';
import type {
  ConnectionThreadSettings,
  FromConnectionThread,
  HttpClient,
  ToConnectionThread,
} from './thread-messages.js';

/** How long a thread may take to exit after the grace period, in ms. */
const END_MILLIS = 5000;

export interface ConnectionThreadOptions {
  /** URL of the program that the thread runs. */
  readonly program: URL;
  readonly settings: Omit<ConnectionThreadSettings, 'readBytes'>;
  readonly rpc: RpcTransportOptions;
  readonly clients: Clients;
  readonly methods: readonly ServedMethod[];
  readonly logger: Logger;
  readonly room: ConnectionRoom | undefined;
  /** Serves HTTP/1 on a connection; absent if `settings.servesHttp` is false. */
  readonly serveHttp: ((socket: Socket) => void) | undefined;
}

/**
 * The main thread's handle to a thread that serves connections. An uncaught error in that thread
 * ends the process, just as an uncaught error on the main thread does.
 */
export class ConnectionThread {
  readonly #options: ConnectionThreadOptions;
  readonly #worker: Worker;
  readonly #records: RecordWriter;
  readonly #dispatcher: CallDispatcher;
  readonly #readBytes = new Int32Array(new SharedArrayBuffer(4));
  /** For each open connection, the function to call when it has ended. */
  readonly #connections = new Map<number, () => void>();
  #onClosed: () => void = () => {};

  constructor(options: ConnectionThreadOptions) {
    this.#options = options;
    const { program, settings, rpc, methods } = options;
    const workerData = { ...settings, readBytes: this.#readBytes.buffer };
    this.#worker = new Worker(program, { workerData, name: 'connections' });
    this.#worker.on('message', (message: FromConnectionThread) => this.#receive(message));
    this.#records = new RecordWriter(
      (callback) => rpc.clock.defer(callback),
      (batch) => this.#worker.postMessage(batch, [batch]),
    );
    this.#dispatcher = new CallDispatcher(rpc, methods, this.#records);
  }

  /** Number of open connections. */
  get open(): number {
    return this.#connections.size;
  }

  /**
   * Passes a connection to the thread and destroys the main thread's socket.
   * @param descriptor a duplicate of the socket's descriptor
   */
  accept(socket: Socket, descriptor: number, isSecure: boolean): void {
    const { clients, room } = this.#options;
    const destroy = (): void => this.#tell({ kind: 'break', id });
    const account = clients.open({
      address: remoteAddressOf(socket),
      movedBytes: () => 0,
      destroy,
    });
    const { id } = account;
    this.#dispatcher.addClient(account);
    const head: Buffer | null = socket.read();
    this.#tell({
      kind: 'connection',
      id,
      descriptor,
      head: head === null ? undefined : new Uint8Array(head),
      isSecure,
    });
    const leaveRoom = room?.handOver(socket, { destroy });
    this.#connections.set(id, () => {
      leaveRoom?.();
      this.#dispatcher.removeClient(account);
      clients.close(account);
    });
    socket.destroy();
  }

  /** Waits up to `graceMillis` for open calls, then ends the thread. */
  async close(graceMillis: number): Promise<void> {
    const { clock } = this.#options.rpc;
    const closed = new Promise<void>((resolve) => {
      this.#onClosed = resolve;
    });
    this.#records.flush();
    this.#tell({ kind: 'close', graceMillis });
    const timer = clock.setTimer(graceMillis + END_MILLIS, () => this.#onClosed());
    await closed;
    timer.cancel();
    await this.#worker.terminate();
  }

  #tell(message: ToConnectionThread): void {
    this.#worker.postMessage(message);
  }

  #receive(message: FromConnectionThread): void {
    if (message instanceof ArrayBuffer) {
      const { byteLength } = message;
      this.#dispatcher.read(message);
      Atomics.add(this.#readBytes, 0, byteLength);
      Atomics.notify(this.#readBytes, 0);
      return;
    }
    const { logger, serveHttp } = this.#options;
    switch (message.kind) {
      case 'gone':
        this.#connections.get(message.id)?.();
        this.#connections.delete(message.id);
        return;
      case 'http':
        serveHttp?.(new HttpConnection(message.port, message.client).asSocket());
        return;
      case 'log':
        logger[message.level](message.message, message.fields);
        return;
      case 'closed':
        this.#onClosed();
    }
  }
}

/**
 * A client's HTTP connection whose TLS is terminated by another thread. This class implements the
 * members of `TLSSocket` that the HTTP handlers use.
 */
class HttpConnection extends PortStream {
  readonly encrypted = true;
  readonly authorized: boolean;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly #certificate: Uint8Array | undefined;

  constructor(port: MessagePort, { remoteAddress, remotePort, certificate }: HttpClient) {
    super(port);
    this.authorized = certificate !== undefined;
    this.remoteAddress = remoteAddress;
    this.remotePort = remotePort;
    this.#certificate = certificate;
  }

  getPeerX509Certificate(): X509Certificate | undefined {
    return this.#certificate && new X509Certificate(this.#certificate);
  }

  asSocket(): Socket {
    return this as unknown as Socket;
  }
}
