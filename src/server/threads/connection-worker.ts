/** Entry point of a connection thread. Serves the connections that the main thread passes to it. */
import { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { parentPort, type Transferable, workerData } from 'node:worker_threads';
import type { LogFields, Logger } from '../../base/logger.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { CallForwarder } from '../../protocol/grpc/threads/call-forwarder.js';
import { ForwardingTransport } from '../../protocol/grpc/threads/forwarding-transport.js';
import { RecordWriter, readRecords } from '../../protocol/grpc/threads/records.js';
import { UsageReports } from '../../protocol/grpc/threads/usage-reports.js';
import type { Http2Listener } from '../../protocol/grpc/transport-options.js';
import { remoteAddressOf } from '../../protocol/net/address.js';
import { TlsAcceptor } from '../../protocol/tls/server/tls-acceptor.js';
import { forwardConnection, requestForwarder, type Tell } from './http-forwarding.js';
import type {
  ConnectionThreadSettings,
  FromConnectionThread,
  ToConnectionThread,
} from './thread-messages.js';
import { openThreadTls } from './thread-tls.js';

/**
 * Maximum total size in bytes of the records that the main thread has not read yet. Above this
 * limit the connection thread blocks. Its clients then have to wait, just as if the main thread
 * served them itself.
 */
const MAX_UNREAD_BYTES = 32 * 1024 * 1024;

const settings = workerData as ConnectionThreadSettings;

const tell: Tell = (message: FromConnectionThread, transfer = []) =>
  parentPort?.postMessage(message, transfer as Transferable[]);

const log =
  (level: 'debug' | 'info' | 'warn' | 'error') =>
  (message: string, fields?: LogFields): void =>
    tell({ kind: 'log', level, message, fields });

const logger: Logger = {
  debug: log('debug'),
  info: log('info'),
  warn: log('warn'),
  error: log('error'),
  fatal: log('error'),
  named: () => logger,
  at: () => logger,
};

const readBytes = new Int32Array(settings.readBytes);
let sentBytes = 0;

function sendRecords(batch: ArrayBuffer): void {
  sentBytes = (sentBytes + batch.byteLength) | 0;
  tell(batch, [batch]);
  for (;;) {
    const read = Atomics.load(readBytes, 0);
    if (((sentBytes - read) | 0) <= MAX_UNREAD_BYTES) return;
    Atomics.wait(readBytes, 0, read);
  }
}

const records = new RecordWriter((callback) => nodeClock.defer(callback), sendRecords);
const forwarder = new CallForwarder(records);
const { servesHttp } = settings;
const transport = new ForwardingTransport(
  {
    ...settings,
    clock: nodeClock,
    // The cast is safe: the HTTP/2 requests and responses have every member of Node's HTTP/1
    // classes that the listener uses.
    http: servesHttp ? (requestForwarder(tell) as unknown as Http2Listener) : undefined,
  },
  forwarder,
);
/** The connections, keyed by the id that the main thread assigned. */
const sockets = new Map<number, Socket>();
/** The subset of `sockets` whose TLS handshake is in progress, with their ids. */
const undecided = new Map<Socket, number>();
const reports = new UsageReports(records, nodeClock);
let isClosing = false;

function serve(socket: Socket, id: number): void {
  reports.add(transport.clients.of(socket, id));
  transport.accept(socket);
}

function acceptSecure(socket: TLSSocket, raw: Socket): void {
  const id = undecided.get(raw);
  undecided.delete(raw);
  if (isClosing || id === undefined) socket.destroy();
  else if (socket.alpnProtocol === 'h2') serve(socket, id);
  else if (servesHttp) forwardConnection(socket, tell);
  // `destroySoon` sends the last message of a TLS 1.2 handshake before it closes the socket.
  else socket.destroySoon();
}

async function run(): Promise<void> {
  const tls =
    settings.tls && (await openThreadTls(settings.tls, (path) => readWhole(nodeFs, path)));
  const protocols = servesHttp ? ['h2', 'http/1.1'] : ['h2'];
  const acceptor = tls && new TlsAcceptor({ tls, protocols, logger, onSecure: acceptSecure });
  parentPort?.on('message', (message: ToConnectionThread) => {
    if (message instanceof ArrayBuffer) readRecords(message, forwarder);
    else if (message.kind === 'connection') accept(message, acceptor);
    else if (message.kind === 'break') sockets.get(message.id)?.destroy();
    else void close(message.graceMillis);
  });
}

function accept(
  { id, descriptor, head, isSecure }: Extract<ToConnectionThread, { readonly kind: 'connection' }>,
  acceptor: TlsAcceptor | undefined,
): void {
  const socket = new Socket({
    fd: descriptor,
    allowHalfOpen: true,
    readable: true,
    writable: true,
  });
  sockets.set(id, socket);
  const remote = remoteAddressOf(socket);
  socket.on('error', (error) =>
    logger.debug('connection failed', { 'remote-addr': remote, error }),
  );
  socket.once('close', () => {
    undecided.delete(socket);
    sockets.delete(id);
    // The main thread must still know the client when it reads the client's last requests.
    records.flush();
    tell({ kind: 'gone', id });
    tellIfClosed();
  });
  if (head !== undefined) socket.unshift(Buffer.from(head));
  if (!isSecure) {
    serve(socket, id);
    return;
  }
  undecided.set(socket, id);
  acceptor?.accept(socket);
}

function tellIfClosed(): void {
  if (!isClosing || sockets.size > 0) return;
  // Wait one turn for the last connection's calls to end, so that the main thread is told about
  // them before it receives `closed`.
  nodeClock.defer(() => {
    records.flush();
    tell({ kind: 'closed' });
  });
}

/** Waits up to `graceMillis` for open calls and requests, then closes all connections. */
async function close(graceMillis: number): Promise<void> {
  isClosing = true;
  for (const socket of undecided.keys()) socket.destroy();
  tellIfClosed();
  nodeClock.setTimer(graceMillis, () => {
    for (const socket of sockets.values()) socket.destroy();
  });
  await transport.close(graceMillis);
}

void run();
