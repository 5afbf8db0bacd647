import { asBuffer } from '../../src/base/bytes.js';
import type { Random } from '../../src/base/platform/random/random.js';
import { GrpcCode, RpcError } from '../../src/protocol/proto/errors.js';
import {
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import {
  type Event,
  Event_EventType as EventType,
} from '../../src/protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { LocalStream } from '../../src/server/services/local-stream.js';
import { callContext } from './connection.js';
import type { Life, SimulatedMember } from './member.js';
import type { SimulatedNetwork } from './network.js';
import { showKeyValue } from './operations.js';
import { eventText, type WatchHistory, type WatchNote } from './watch-checker.js';

/** Maximum time that a client stays connected to one member, in ms. */
const STAY_MILLIS = 4000;
/** Maximum time that a client needs to process a response, in ms. */
const READ_MILLIS = 5;
const RETRY_MILLIS = 50;

export interface WatchingClientOptions {
  readonly name: string;
  readonly key: string;
  readonly end: string;
  readonly network: SimulatedNetwork;
  readonly random: Random;
  readonly members: () => readonly SimulatedMember[];
  readonly onFailure: (error: unknown) => void;
}

/**
 * A client that watches a range. It moves from member to member and continues at the next revision.
 */
export class WatchingClient implements WatchHistory {
  readonly name: string;
  readonly key: string;
  readonly end: string;
  readonly notes: WatchNote[] = [];
  startRevision: number | undefined;
  readonly #options: WatchingClientOptions;
  /** The first revision whose events the client has not received yet. */
  #next: number | undefined;
  #isStopped = false;

  constructor(options: WatchingClientOptions) {
    this.#options = options;
    this.name = options.name;
    this.key = options.key;
    this.end = options.end;
  }

  start(): void {
    this.#watchRepeatedly().catch(this.#options.onFailure);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #watchRepeatedly(): Promise<void> {
    const { members, random, network } = this.#options;
    while (!this.#isStopped) {
      const serving = members().filter(({ isServing }) => isServing);
      const member = serving[random.integer(serving.length)];
      if (member?.life === undefined) await network.scheduler.sleep(RETRY_MILLIS);
      else await this.#watchAt(member.life);
    }
  }

  async #watchAt(life: Life): Promise<void> {
    const { network, random } = this.#options;
    const { scheduler } = network;
    await scheduler.sleep(network.delay());
    if (life.process.isDead) return;
    const { path } = SERVICES.watch.watch;
    const stream = new LocalStream(callContext(path), undefined);
    life.process.onDeath(() => stream.close());
    scheduler.schedule(random.float() * STAY_MILLIS, life.process, () => stream.close());
    scheduler.schedule(0, life.process, () => {
      if (life.isStopping) stream.close();
      else this.#open(life, stream);
    });
    try {
      for await (const bytes of stream) {
        await scheduler.sleep(random.float() * READ_MILLIS);
        // Responses that were in transit when the connection broke are lost.
        if (life.process.isDead || !this.#take(WatchResponse.decode(bytes))) return;
      }
    } catch (error) {
      // A cluster that follows another ends its watches while it copies.
      if (life.follower === undefined || !isUnavailable(error)) throw error;
      await scheduler.sleep(RETRY_MILLIS);
    }
  }

  #open(life: Life, stream: LocalStream): void {
    const method = life.methods.get(SERVICES.watch.watch.path);
    if (method === undefined || method.kind === 'unary') throw new Error('no watch service');
    try {
      method.handle(stream);
    } catch (error) {
      stream.end(error);
    }
    const value = WatchCreateRequest.create({
      key: Buffer.from(this.key, 'latin1'),
      rangeEnd: Buffer.from(this.end, 'latin1'),
      startRevision: this.#next ?? 0,
      progressNotify: true,
      fragment: true,
    });
    const request = WatchRequest.create({ requestUnion: { $case: 'createRequest', value } });
    stream.request(asBuffer(WatchRequest.encode(request).finish()));
  }

  #fragments: Event[] = [];

  /** Records a response. Returns false if the watch has ended. */
  #take(response: WatchResponse): boolean {
    const { header, events, created, canceled, compactRevision, fragment } = response;
    const revision = header?.revision ?? 0;
    if (created) {
      this.#fragments = [];
      this.#next ??= revision + 1;
      this.startRevision ??= this.#next;
    }
    if (canceled) {
      if (compactRevision === 0) throw new Error(`${this.name} is cancelled`);
      this.notes.push({ kind: 'compacted', revision: compactRevision });
      this.#next = Math.max(this.#next ?? 0, compactRevision);
      return false;
    }
    this.#fragments.push(...events);
    if (fragment) return true;
    const whole = this.#fragments;
    this.#fragments = [];
    for (const event of whole) this.#note(event);
    if (!created && events.length === 0) this.notes.push({ kind: 'progress', revision });
    return true;
  }

  #note({ type, kv }: Event): void {
    if (kv === undefined) throw new Error('an event without a key');
    const isDelete = type === EventType.DELETE;
    const shown = isDelete ? kv.key.toString('latin1') : showKeyValue(kv);
    this.notes.push({ kind: 'event', revision: kv.modRevision, text: eventText(isDelete, shown) });
    this.#next = kv.modRevision + 1;
  }
}

function isUnavailable(error: unknown): boolean {
  return error instanceof RpcError && error.code === GrpcCode.Unavailable;
}
