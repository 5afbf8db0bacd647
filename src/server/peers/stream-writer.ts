import type { ServerResponse } from 'node:http';
import { writeBytes, writeKeyText } from '../../base/bytes.js';
import type { Counter } from '../../base/metrics.js';
import type { Timer } from '../../base/platform/time/clock.js';
import { formatId } from '../../member/membership/member.js';
import type { Message } from '../../raft/types.js';
import { FrameBatch } from './frame-batch.js';
import { MessageQueue } from './message-queue.js';
import type { PeerContext } from './peer-context.js';
import type { PeerStatus } from './peer-status.js';
import {
  createEncoder,
  STREAM_TITLES,
  type StreamEncoder,
  type StreamKind,
} from './stream-codec.js';

/** Up to this length, copying a part costs less than the four writes that Node.js makes for it. */
const MAX_COPIED_BYTES = 16 * 1024;
const LINE_END = '\r\n';

/** Maximum number of messages queued for a slow peer; the same limit as in etcd. */
const MAX_QUEUED_MESSAGES = 4096;
/**
 * Maximum number of unsent bytes in the socket. Further messages stay in the queue and are encoded
 * later.
 */
const MAX_UNSENT_BYTES = 256 * 1024;

/** The response that a peer reads as its stream. */
interface Connection {
  readonly response: ServerResponse;
  readonly encoder: StreamEncoder;
  readonly queue: MessageQueue;
  readonly heartbeat: Timer;
  /** Number of writes that the socket has not finished. */
  openWrites: number;
  /** Monotonic time at which a write last finished, or began while no other write was pending. */
  lastProgress: number;
  readonly onSent: () => void;
}

/** Writes messages to a stream that the peer requested. */
export class StreamWriter {
  readonly #context: PeerContext;
  readonly #kind: StreamKind;
  readonly #id: bigint;
  readonly #peer: string;
  readonly #status: PeerStatus;
  readonly #batch = new FrameBatch();
  readonly #sentBytes: Counter;
  #connection: Connection | undefined;

  constructor(context: PeerContext, kind: StreamKind, id: bigint, status: PeerStatus) {
    this.#context = context;
    this.#kind = kind;
    this.#id = id;
    this.#peer = formatId(id);
    this.#status = status;
    this.#sentBytes = context.metrics.sentBytes.with(this.#peer);
  }

  get isAttached(): boolean {
    return this.#connection !== undefined;
  }

  /**
   * Uses `response` as the stream and closes the previous stream. The response headers must have
   * been sent.
   */
  attach(response: ServerResponse): void {
    const { logger, clock, localId, readTimeoutMillis } = this.#context;
    logger.info('set message encoder', {
      from: localId,
      to: this.#peer,
      'stream-type': STREAM_TITLES[this.#kind],
    });
    this.#replace();
    const connection: Connection = {
      response,
      encoder: createEncoder(this.#kind),
      queue: new MessageQueue(MAX_QUEUED_MESSAGES, this.#context.maxQueuedBytes),
      heartbeat: clock.setPeriodic(readTimeoutMillis / 3, () => this.#sendHeartbeat(connection)),
      openWrites: 0,
      lastProgress: clock.monotonicMillis(),
      onSent: () => {
        if (--connection.openWrites > 0) connection.lastProgress = clock.monotonicMillis();
      },
    };
    this.#connection = connection;
    this.#status.activate();
    (response.socket ?? response).on('drain', () => this.flush());
    response.on('error', (error) => this.#lose(connection, error.message));
    response.on('close', () => this.#lose(connection, 'connection closed'));
    logger.info('established TCP streaming connection with remote peer', this.#facts());
  }

  /**
   * Queues a message for the next {@link flush}. Returns false if the queue is full or there is no
   * stream.
   */
  offer(message: Message): boolean {
    return this.#connection?.queue.push(message) ?? false;
  }

  /**
   * Writes queued messages until the socket is full. The rest is written when the socket emits
   * `drain`.
   */
  flush(): void {
    const connection = this.#connection;
    if (connection === undefined || connection.queue.length === 0) return;
    const { response, encoder, queue } = connection;
    const batch = this.#batch;
    while (queue.length > 0 && response.writableLength + batch.bytes < MAX_UNSENT_BYTES) {
      const message = queue.shift();
      if (message !== undefined) encoder.encode(message, batch);
    }
    this.#write(connection);
  }

  stop(): void {
    if (this.#detach() === undefined) return;
    this.#context.logger.info('stopped TCP streaming connection with remote peer', this.#facts());
  }

  #sendHeartbeat(connection: Connection): void {
    const { clock, writeTimeoutMillis } = this.#context;
    const silence = clock.monotonicMillis() - connection.lastProgress;
    if (connection.openWrites > 0 && silence >= writeTimeoutMillis) {
      this.#lose(connection, 'i/o timeout', 'heartbeat');
      return;
    }
    connection.encoder.encodeLinkHeartbeat(this.#batch);
    this.#write(connection);
  }

  #write(connection: Connection): void {
    this.#sentBytes.inc(this.#batch.bytes);
    const parts = this.#batch.take();
    if (parts.length === 0) return;
    if (connection.openWrites === 0) {
      connection.lastProgress = this.#context.clock.monotonicMillis();
    }
    connection.openWrites += parts.length;
    sendParts(connection.response, parts, connection.onSent);
  }

  /** Closes the current connection because a new one replaces it. */
  #replace(): void {
    const { logger, receiver } = this.#context;
    const replaced = this.#detach();
    if (replaced === undefined) return;
    logger.warn('closed TCP streaming connection with remote peer', this.#facts());
    if (replaced.queue.length > 0 || replaced.openWrites > 0) receiver.reportUnreachable(this.#id);
  }

  #lose(connection: Connection, reason: string, action = 'write'): void {
    if (this.#connection !== connection) return;
    this.#detach();
    const { logger, metrics, receiver } = this.#context;
    this.#status.deactivate({ source: STREAM_TITLES[this.#kind], action }, reason);
    logger.warn('lost TCP streaming connection with remote peer', {
      ...this.#facts(),
      error: reason,
    });
    metrics.sentFailures.with(this.#peer).inc();
    receiver.reportUnreachable(this.#id);
  }

  /** Closes the connection and drops its queue. Returns the closed connection, if there was one. */
  #detach(): Connection | undefined {
    const connection = this.#connection;
    this.#connection = undefined;
    connection?.heartbeat.cancel();
    connection?.response.destroy();
    return connection;
  }

  #facts() {
    return {
      'stream-writer-type': STREAM_TITLES[this.#kind],
      'local-member-id': this.#context.localId,
      'remote-peer-id': this.#peer,
    };
  }
}

/**
 * Sends parts of a response whose headers have been sent. Node.js would wait for the end of the
 * turn; here they leave at once, so that the peer and this member write to their disks in parallel.
 * The socket emits `drain` when it has room again.
 *
 * @param onSent called once for each part
 */
function sendParts(response: ServerResponse, parts: readonly Buffer[], onSent: () => void): void {
  const { socket } = response;
  const first = parts[0] as Buffer;
  const isShort = parts.length === 1 && first.length <= MAX_COPIED_BYTES;
  if (isShort && response.chunkedEncoding && socket?.writable === true) {
    socket.write(chunkOf(first), onSent);
    return;
  }
  socket?.cork();
  for (const part of parts) response.write(part, onSent);
  socket?.uncork();
}

/** Encodes a chunk of HTTP/1.1 (RFC 9112, section 7.1). */
function chunkOf(data: Buffer): Buffer {
  const size = data.length.toString(16);
  const dataAt = size.length + LINE_END.length;
  const chunk = Buffer.allocUnsafe(dataAt + data.length + LINE_END.length);
  writeKeyText(chunk, size, 0);
  writeKeyText(chunk, LINE_END, size.length);
  writeKeyText(chunk, LINE_END, writeBytes(chunk, dataAt, data));
  return chunk;
}
