import type { IncomingMessage, ServerResponse } from 'node:http';
import { errorMessage, isError } from '../../base/errors.js';
import { formatGoMillis, humanizeBytes } from '../../base/go-format.js';
import { formatId } from '../../member/membership/member.js';
import { replyError } from '../../protocol/net/responses.js';
import { type Message, MessageType, messageTypeName } from '../../raft/types.js';
import type { DatabaseFormat } from '../../storage/snap/snapshot-file.js';
import { bodyChunks } from './body-chunks.js';
import { ByteQueue } from './byte-queue.js';
import type { Delivery } from './delivery.js';
import { MessageStreamDecoder } from './message-stream-codec.js';
import type { PeerContext } from './peer-context.js';
import { answerPosted } from './posted-answers.js';

/** Maximum size of the message that precedes the database, in bytes; the same limit as in etcd. */
const MAX_SNAPSHOT_MESSAGE_BYTES = 64 * 1024 * 1024;
/** Maximum number of snapshots that are received at the same time. */
const MAX_OPEN_SNAPSHOTS = 4;
/** Metric label for requests that were refused before the sender's id was read. */
const UNKNOWN_SENDER = 'UNKNOWN_SNAPSHOT_SENDER';

/**
 * Receives snapshots. Each consists of a message followed by the database, which is written to disk
 * as it arrives.
 */
export class SnapshotReceiver {
  readonly #context: PeerContext;
  readonly #delivery: Delivery;
  #open = 0;

  constructor(context: PeerContext, delivery: Delivery) {
    this.#context = context;
    this.#delivery = delivery;
  }

  /** Counts a request that was refused before the sender's id was read. */
  countStranger(): void {
    this.#context.metrics.snapshotReceive.failures.with(UNKNOWN_SENDER).inc();
  }

  async receive(
    request: IncomingMessage,
    response: ServerResponse,
    sender: string,
    format: DatabaseFormat,
  ): Promise<void> {
    // Close the connection after the response, so that a refused sender stops sending.
    response.shouldKeepAlive = false;
    if (this.#open >= MAX_OPEN_SNAPSHOTS) {
      this.#refuse(response, sender, 503, 'too many snapshots in progress');
      return;
    }
    this.#open++;
    const inFlight = this.#context.metrics.snapshotReceive.inFlight.with(sender);
    inFlight.inc();
    try {
      await this.#receive(new SnapshotBody(this.#context, request, format), response, sender);
    } finally {
      inFlight.dec();
      this.#open--;
    }
  }

  async #receive(body: SnapshotBody, response: ServerResponse, sender: string): Promise<void> {
    const { clock, metrics } = this.#context;
    const start = clock.monotonicMillis();
    const message = await this.#readMessage(body, response, sender);
    if (message === undefined) return;
    // Check the message before the database is stored. etcd checks only afterwards.
    const refusal = this.#delivery.refusal(message);
    if (refusal === undefined && this.#context.acceptsSnapshot?.(message) === false) {
      this.#refuse(response, sender, 500, 'the member cannot use this snapshot');
      return;
    }
    if (refusal === undefined && !(await this.#save(body, message, response, sender))) return;
    const outcome = refusal ?? this.#delivery.handOver(message);
    answerPosted(response, outcome);
    if (outcome !== undefined) {
      metrics.snapshotReceive.failures.with(sender).inc();
      return;
    }
    metrics.snapshotReceive.successes.with(sender).inc();
    metrics.snapshotReceive.seconds.with(sender).observe((clock.monotonicMillis() - start) / 1000);
  }

  /** Reads the message. If it is invalid, answers the request and returns undefined. */
  async #readMessage(
    body: SnapshotBody,
    response: ServerResponse,
    sender: string,
  ): Promise<Message | undefined> {
    const { logger, metrics, localId } = this.#context;
    const facts = { 'local-member-id': localId, 'remote-snapshot-sender-id': sender };
    let message: Message;
    try {
      message = await body.readMessage();
    } catch (error) {
      if (!isError(error)) throw error;
      logger.warn('failed to decode Raft message', { ...facts, error: error.message });
      metrics.receivedFailures.with(sender).inc();
      this.#refuse(response, sender, 400, `failed to decode raft message (${error.message})`);
      return undefined;
    }
    metrics.receivedBytes.with(sender).inc(body.messageBytes);
    if (message.type === MessageType.Snap && message.snapshot !== undefined) return message;
    logger.warn('unexpected Raft message type', {
      ...facts,
      'message-type': messageTypeName(message.type),
    });
    this.#refuse(response, sender, 400, 'wrong raft message type');
    return undefined;
  }

  /** Stores the database. On failure, answers the request and returns false. */
  async #save(
    body: SnapshotBody,
    message: Message,
    response: ServerResponse,
    sender: string,
  ): Promise<boolean> {
    const { clock, logger, metrics, receiver, localId } = this.#context;
    const index = message.snapshot?.index ?? 0;
    const facts = {
      'local-member-id': localId,
      'remote-snapshot-sender-id': formatId(message.from),
      'incoming-snapshot-index': index,
      format: body.format,
    };
    logger.info('receiving database snapshot', {
      ...facts,
      'incoming-snapshot-message-size-bytes': body.messageBytes,
      'incoming-snapshot-message-size': humanizeBytes(body.messageBytes),
    });
    const start = clock.monotonicMillis();
    try {
      if (body.format === 'lmdb') await receiver.saveSnapshotCopy?.(index, body.database());
      else await receiver.saveSnapshotDatabase(index, body.database());
      if (!body.isComplete) throw new Error('the database was not read to its end');
    } catch (error) {
      const reason = errorMessage(error);
      logger.warn('failed to save incoming database snapshot', { ...facts, error: reason });
      this.#refuse(response, sender, 500, `failed to save KV snapshot (${reason})`);
      return false;
    }
    metrics.receivedBytes.with(sender).inc(body.databaseBytes);
    logger.info('received and saved database snapshot', {
      ...facts,
      'incoming-snapshot-size-bytes': body.databaseBytes,
      'incoming-snapshot-size': humanizeBytes(body.databaseBytes),
      'download-took': formatGoMillis(clock.monotonicMillis() - start),
    });
    return true;
  }

  #refuse(response: ServerResponse, sender: string, status: number, text: string): void {
    this.#context.metrics.snapshotReceive.failures.with(sender).inc();
    replyError(response, status, text);
  }
}

/** The body of a snapshot request: first the message, then the database. */
class SnapshotBody {
  readonly format: DatabaseFormat;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #queue = new ByteQueue();
  #messageBytes = 0;
  #databaseBytes = 0;
  #isComplete = false;

  constructor(context: PeerContext, request: IncomingMessage, format: DatabaseFormat) {
    this.format = format;
    this.#chunks = bodyChunks(context, request);
  }

  get messageBytes(): number {
    return this.#messageBytes;
  }

  get databaseBytes(): number {
    return this.#databaseBytes;
  }

  /** Whether the database was read to its end. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** @throws FrameError, DecodeError; Error if the body is truncated */
  async readMessage(): Promise<Message> {
    const decoder = new MessageStreamDecoder(MAX_SNAPSHOT_MESSAGE_BYTES);
    for (;;) {
      const message = decoder.decode(this.#queue);
      if (message !== undefined) {
        this.#messageBytes = this.#queue.taken;
        return message;
      }
      const { value, done } = await this.#chunks.next();
      if (done === true) throw new Error('unexpected EOF');
      this.#queue.push(value);
    }
  }

  /** Yields the database that follows the message. Throws if the body is truncated. */
  async *database(): AsyncGenerator<Buffer> {
    for (const chunk of this.#queue.takeAll()) yield this.#count(chunk);
    for (;;) {
      const { value, done } = await this.#chunks.next();
      if (done === true) break;
      yield this.#count(value);
    }
    this.#isComplete = true;
  }

  #count(chunk: Buffer): Buffer {
    this.#databaseBytes += chunk.length;
    return chunk;
  }
}
