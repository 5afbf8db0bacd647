import { FairQueue } from '../../../base/fair-queue.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { ClientAccount } from '../clients/client-account.js';

export interface InputTurn {
  /** Time for which the input of clients may keep the event loop from other work. */
  readonly millis: number;
  /** Number of frames after which a connection lets others take their turn, if it is time. */
  readonly frames: number;
}

/** The turn while a modest client sends. */
export const SHORT_TURN: InputTurn = { millis: 3, frames: 128 };
/** The turn while all clients that send are busy. They gain more from large batches. */
export const LONG_TURN: InputTurn = { millis: 20, frames: 2048 };
/** A connection is busy if it sends this many frames at once, and otherwise modest. */
export const BUSY_FRAMES = 32;
/** For how long a connection counts as busy, and a modest one as present, in ms. */
export const REMEMBERED_MILLIS = 1000;

/** A connection with received bytes to process. */
export interface InputReader {
  readonly account: ClientAccount;
  /** The monotonic time until which it counts as busy. Only {@link InputTurns} changes this. */
  busyUntil: number;
  /** Processes up to `maxFrames` frames of a chunk and sends the responses. Returns the rest. */
  read(chunk: Buffer, maxFrames: number): Buffer | undefined;
  /** Stops further chunks until {@link resume}. */
  pause(): void;
  resume(): void;
}

interface WaitingInput {
  readonly reader: InputReader;
  readonly chunk: Buffer;
}

/**
 * Divides the event loop among the connections of a transport. Input is processed at once until it
 * has taken the time of a turn. Then the connections take turns by the time that they have
 * used, and everything else (Raft, timers, HTTP) runs between the turns. At most one chunk of each
 * connection waits here.
 */
export class InputTurns {
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  readonly #waiting = new FairQueue<WaitingInput>();
  #spentMillis = 0;
  #isOver = false;
  #modestUntil = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'defer' | 'monotonicMillis'>) {
    this.#clock = clock;
  }

  receive(reader: InputReader, chunk: Buffer): void {
    let rest: Buffer | undefined = chunk;
    while (rest !== undefined && !this.#isOver) rest = this.#read(reader, rest);
    if (rest === undefined) return;
    reader.pause();
    this.#waiting.push(reader, { reader, chunk: rest });
  }

  #read(reader: InputReader, chunk: Buffer): Buffer | undefined {
    const started = this.#clock.monotonicMillis();
    const turn = started < this.#modestUntil ? SHORT_TURN : LONG_TURN;
    const before = reader.account.frames;
    const rest = reader.read(chunk, turn.frames);
    if (reader.account.frames - before >= BUSY_FRAMES)
      reader.busyUntil = started + REMEMBERED_MILLIS;
    else if (started > reader.busyUntil) this.#modestUntil = started + REMEMBERED_MILLIS;
    const millis = this.#clock.monotonicMillis() - started;
    reader.account.busyMillis += millis;
    this.#spentMillis += millis;
    if (this.#spentMillis >= turn.millis) {
      this.#isOver = true;
      this.#clock.defer(() => this.#renew());
    }
    return rest;
  }

  #renew(): void {
    this.#spentMillis = 0;
    this.#isOver = false;
    while (!this.#isOver) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      const { reader, chunk } = next;
      const before = this.#spentMillis;
      const rest = this.#read(reader, chunk);
      this.#waiting.charge(this.#spentMillis - before);
      if (rest === undefined) reader.resume();
      else this.#waiting.push(reader, { reader, chunk: rest });
    }
  }
}
