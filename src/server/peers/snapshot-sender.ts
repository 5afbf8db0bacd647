import type { ClientRequest } from 'node:http';
import { isError } from '../../base/errors.js';
import { humanizeBytes } from '../../base/go-format.js';
import { MINUTE } from '../../base/period.js';
import { formatId } from '../../member/membership/member.js';
import type { SnapshotDatabase } from '../../member/ports/peer-transport.js';
import { SNAPSHOT_PATHS } from '../../protocol/net/peer-paths.js';
import type { Message } from '../../raft/types.js';
import { writeNumber } from './frame-batch.js';
import { encodeMessage } from './message-codec.js';
import { logRefusal, type PeerContext } from './peer-context.js';
import { RefusedAsRemovedError } from './peer-errors.js';
import type { PeerStatus } from './peer-status.js';
import { checkPosted, responseTo } from './post-answer.js';
import type { UrlPicker } from './url-picker.js';

/** Maximum number of concurrent snapshots to one peer. Raft never needs more than one. */
const MAX_OPEN_SNAPSHOTS = 2;
/** How long to wait if a peer accepts no data, or does not respond after receiving all data. */
const STALL_TIMEOUT_MILLIS = 5 * MINUTE;
/** Blocks are queued up to this many bytes, so that one system call sends many of them. */
const MAX_QUEUED_BYTES = 512 * 1024;
const LENGTH_BYTES = 8;

/** Sends snapshots with their database to one peer, on separate connections. */
export class SnapshotSender {
  readonly #context: PeerContext;
  readonly #id: bigint;
  readonly #peer: string;
  readonly #picker: UrlPicker;
  readonly #status: PeerStatus;
  readonly #open = new Set<AbortController>();
  readonly #questions = new Set<ClientRequest>();

  constructor(context: PeerContext, id: bigint, picker: UrlPicker, status: PeerStatus) {
    this.#context = context;
    this.#id = id;
    this.#peer = formatId(id);
    this.#picker = picker;
    this.#status = status;
  }

  /**
   * Sends a snapshot. Always closes the database and reports the result to this member's
   * `PeerReceiver`.
   */
  send(message: Message, database: SnapshotDatabase): void {
    if (this.#open.size >= MAX_OPEN_SNAPSHOTS) {
      database.close();
      this.#report(new Error('too many snapshots in progress'));
      return;
    }
    const abort = new AbortController();
    this.#open.add(abort);
    const ended = (error?: Error): void => {
      this.#open.delete(abort);
      database.close();
      this.#report(error);
    };
    this.#send(message, database, abort.signal).then(() => ended(), ended);
  }

  /** See `PeerTransport.acceptsCopy`. etcd and earlier releases answer with 404. */
  async acceptsCopy(): Promise<boolean> {
    const { clock, agents, headers, logger, dialTimeoutMillis } = this.#context;
    const request = agents.request(this.#picker.pick(), {
      method: 'GET',
      path: SNAPSHOT_PATHS.lmdb,
      headers,
      ownConnection: true,
    });
    const timer = clock.setTimer(dialTimeoutMillis, () =>
      request.destroy(new Error('i/o timeout')),
    );
    this.#questions.add(request);
    try {
      const answer = await responseTo(request.end());
      return answer.statusCode === 204;
    } catch (error) {
      logger.debug('failed to ask for snapshot formats', {
        'remote-peer-id': this.#peer,
        error: String(error),
      });
      return false;
    } finally {
      this.#questions.delete(request);
      timer.cancel();
      request.destroy();
    }
  }

  stop(): void {
    for (const request of this.#questions) request.destroy(new Error('stopping'));
    for (const abort of this.#open) abort.abort();
  }

  async #send(message: Message, database: SnapshotDatabase, signal: AbortSignal): Promise<void> {
    const { clock, logger, metrics } = this.#context;
    const inFlight = metrics.snapshotSend.inFlight.with(this.#peer);
    const head = encodeHead(message);
    const total = head.length + database.bytes;
    const facts = {
      'snapshot-index': message.snapshot?.index ?? 0,
      'remote-peer-id': this.#peer,
      format: database.format ?? 'bbolt',
      bytes: total,
      size: humanizeBytes(total),
    };
    logger.info('sending database snapshot', facts);
    const start = clock.monotonicMillis();
    const url = this.#picker.pick();
    inFlight.inc();
    try {
      await this.#post(url, head, database, signal);
    } catch (error) {
      this.#picker.unreachable(url);
      logger.warn('failed to send database snapshot', { ...facts, error: String(error) });
      throw error;
    } finally {
      inFlight.dec();
    }
    logger.info('sent database snapshot', facts);
    metrics.sentBytes.with(this.#peer).inc(total);
    metrics.snapshotSend.seconds.with(this.#peer).observe((clock.monotonicMillis() - start) / 1000);
  }

  async #post(
    url: string,
    head: Buffer,
    database: SnapshotDatabase,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, agents, headers } = this.#context;
    const path = SNAPSHOT_PATHS[database.format ?? 'bbolt'];
    const request = agents.request(url, {
      method: 'POST',
      path,
      headers: { ...headers, 'Content-Type': 'application/octet-stream' },
      ownConnection: true,
    });
    const watch = new StallWatch(request, this.#context);
    const onAbort = (): void => void request.destroy(new Error('stopping'));
    signal.addEventListener('abort', onAbort);
    const answered = responseTo(request).then((answer) => checkPosted(clock, answer, url + path));
    const written = writeBody(request, head, database, watch);
    try {
      // Wait for both the response and the write. If the peer refuses the snapshot during the
      // transfer, the response is more informative than the write error.
      await Promise.all([answered, written]);
    } finally {
      watch.stop();
      signal.removeEventListener('abort', onAbort);
      request.destroy();
      // Wait for the response and the write here too, because the database must stay open as long
      // as it is being read.
      await Promise.allSettled([answered, written]);
    }
  }

  #report(error?: Error): void {
    const { metrics, receiver } = this.#context;
    if (error === undefined) {
      this.#status.activate();
      metrics.snapshotSend.successes.with(this.#peer).inc();
      receiver.reportSnapshot(this.#id, true);
      return;
    }
    logRefusal(this.#context, this.#peer, error);
    this.#status.deactivate({ source: 'sendSnap', action: 'post' }, error.message);
    metrics.sentFailures.with(this.#peer).inc();
    metrics.snapshotSend.failures.with(this.#peer).inc();
    receiver.reportUnreachable(this.#id);
    receiver.reportSnapshot(this.#id, false);
    if (error instanceof RefusedAsRemovedError) receiver.reportRemoved();
  }
}

/** Encodes the message and its length. */
function encodeHead(message: Message): Buffer {
  const body = encodeMessage(message);
  const length = Buffer.allocUnsafe(LENGTH_BYTES);
  writeNumber(length, 0, body.length);
  return Buffer.concat([length, body]);
}

/** @throws Error if the request fails or the database does not have the announced size */
async function writeBody(
  request: ClientRequest,
  head: Buffer,
  database: SnapshotDatabase,
  watch: StallWatch,
): Promise<void> {
  let written = 0;
  try {
    request.write(head);
    for await (const block of database.blocks()) {
      written += block.length;
      if (written > database.bytes) throw new Error('the database is longer than announced');
      const isFull = !request.write(block) && request.writableLength >= MAX_QUEUED_BYTES;
      if (isFull || request.destroyed) await watch.drained();
      watch.touch();
    }
    if (written < database.bytes) throw new Error('the database is shorter than announced');
    request.end();
  } catch (error) {
    // Leave the body incomplete, so that the receiver detects that the database is truncated.
    request.destroy(isError(error) ? error : undefined);
    throw error;
  }
}

/** Cancels a request that makes no progress. */
class StallWatch {
  readonly #request: ClientRequest;
  readonly #clock: PeerContext['clock'];
  #timer: ReturnType<PeerContext['clock']['setTimer']>;
  #last: number;

  constructor(request: ClientRequest, { clock }: PeerContext) {
    this.#request = request;
    this.#clock = clock;
    this.#last = clock.monotonicMillis();
    this.#timer = clock.setTimer(STALL_TIMEOUT_MILLIS, () => this.#look());
  }

  touch(): void {
    this.#last = this.#clock.monotonicMillis();
  }

  /** Resolves when the socket accepts data again. @throws Error if the request fails first */
  drained(): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        this.#request.off('drain', settle);
        this.#request.off('close', settle);
        if (this.#request.destroyed)
          reject(this.#request.errored ?? new Error('connection closed'));
        else resolve();
      };
      this.#request.on('drain', settle);
      this.#request.on('close', settle);
      if (this.#request.destroyed) settle();
    });
  }

  stop(): void {
    this.#timer.cancel();
  }

  #look(): void {
    const rest = this.#last + STALL_TIMEOUT_MILLIS - this.#clock.monotonicMillis();
    if (rest <= 0) this.#request.destroy(new Error('i/o timeout'));
    else this.#timer = this.#clock.setTimer(rest, () => this.#look());
  }
}
