import type { Clock } from '../../../base/platform/time/clock.js';
import type { Steps } from '../../../base/steps.js';
import type { ReadPace } from '../../../member/apply/kv/range-steps.js';
import { accountOf, type ClientAccount } from '../../../protocol/grpc/clients/client-account.js';
import { type CallContext, LargeMessage } from '../../../protocol/grpc/transport.js';
import type { SplitMessage } from '../../../protocol/proto/hot/range-builder.js';
import type { MessagePieces } from '../../../protocol/proto/wire/message-pieces.js';
import type { PinnedReader } from '../../../storage/mvcc/pinned-reader.js';
import type { MvccStore } from '../../../storage/mvcc/store.js';
import { ReadTurns } from './read-turns.js';
import { BEGIN_AGAIN, ResponseMemory, type ResponseShare } from './response-memory.js';

/** Responses of at least this many bytes count towards their client's memory. */
const LARGE_BYTES = 64 * 1024;
/** Memory is reserved in portions of this many bytes. */
const PORTION_BYTES = 1024 * 1024;

/** A read that takes several turns of the event loop. */
export type LongRead = (reader: PinnedReader, pace: ReadPace) => Promise<MessagePieces>;

/** Charges a response to its client without asking for room, because it cannot be built again. */
export function chargedMessage(
  account: ClientAccount,
  pieces: readonly Buffer[],
  length: number,
): LargeMessage {
  account.holdUnread(length);
  return new LargeMessage(pieces, length, () => account.holdUnread(-length));
}

/** Runs reads of any size without blocking other requests, within limits of time and memory. */
export class LongReads {
  readonly turns: ReadTurns;
  readonly #clock: Clock;
  readonly #memory: ResponseMemory;
  readonly #store: () => MvccStore;

  constructor(clock: Clock, store: () => MvccStore) {
    this.#clock = clock;
    this.#store = store;
    this.#memory = new ResponseMemory(clock);
    this.turns = new ReadTurns(clock);
  }

  /**
   * Charges a finished response to its client if it is large. Returns undefined if the client has
   * no room for it now.
   */
  charge(
    account: ClientAccount,
    response: Buffer | SplitMessage,
  ): Buffer | LargeMessage | undefined {
    const { length } = response;
    const isSplit = !ArrayBuffer.isView(response);
    if (length < LARGE_BYTES) return isSplit ? Buffer.concat(response.pieces) : response;
    return this.#hold(
      account,
      isSplit ? response : { pieces: [response], length, heldBytes: length },
    );
  }

  #hold(
    account: ClientAccount,
    { pieces, length, heldBytes }: SplitMessage,
  ): LargeMessage | undefined {
    const share = this.#memory.take(account, heldBytes);
    return share && new LargeMessage(pieces, length, () => share.release());
  }

  /**
   * Runs a long read. The read is queued as long as too many large responses are being built. It
   * may be restarted, in which case it sees the state at the time of the restart.
   */
  async run(context: CallContext, read: LongRead): Promise<LargeMessage> {
    const account = accountOf(context);
    for (let isAlone = false; ;) {
      const share = await this.#memory.begin(account, context.signal, isAlone);
      // The first step needs a turn, too, because many reads may get their memory at once.
      const end = await this.turns.stretch(account);
      const reader = this.#store().pin();
      try {
        context.signal.throwIfAborted();
        const pace = new Pace(this.#clock, this.turns, context, reader, { share, end });
        const response = await read(reader, pace);
        share.finish();
        return new LargeMessage(response.take(), response.length, () => share.release());
      } catch (error) {
        share.release();
        if (error !== BEGIN_AGAIN) throw error;
        isAlone = true;
      } finally {
        reader.close();
      }
    }
  }

  /** Encodes a large response over several turns. Its contents are already in memory. */
  async encode(account: ClientAccount, steps: Steps<MessagePieces>): Promise<LargeMessage> {
    const message = await this.turns.finish(account, steps);
    return chargedMessage(account, message.take(), message.length);
  }

  /** Runs a long read that needs no memory for its result. */
  async pin<T>(
    context: CallContext,
    read: (reader: PinnedReader, pace: ReadPace) => Promise<T>,
  ): Promise<T> {
    for (;;) {
      const end = await this.turns.stretch(accountOf(context));
      const reader = this.#store().pin();
      try {
        return await read(reader, new Pace(this.#clock, this.turns, context, reader, { end }));
      } catch (error) {
        if (error !== BEGIN_AGAIN) throw error;
      } finally {
        reader.close();
      }
    }
  }
}

class Pace implements ReadPace {
  readonly #clock: Clock;
  readonly #turns: ReadTurns;
  readonly #context: CallContext;
  readonly #reader: PinnedReader;
  readonly #share: ResponseShare | undefined;
  /** Monotonic time at which the read must pause. */
  #end: number;
  #portions = 0;

  /** `share` is the memory reserved for the result; absent if the result is small. */
  constructor(
    clock: Clock,
    turns: ReadTurns,
    context: CallContext,
    reader: PinnedReader,
    { share, end }: { readonly share?: ResponseShare; readonly end: number },
  ) {
    this.#clock = clock;
    this.#turns = turns;
    this.#context = context;
    this.#reader = reader;
    this.#share = share;
    this.#end = end;
  }

  pause(heldBytes: number): Promise<void> | undefined {
    const isCovered = heldBytes <= this.#portions * PORTION_BYTES;
    if (isCovered && this.#clock.monotonicMillis() < this.#end) return undefined;
    return this.#pause(heldBytes);
  }

  async #pause(heldBytes: number): Promise<void> {
    this.#portions = Math.max(this.#portions, Math.ceil(heldBytes / PORTION_BYTES));
    await this.#share?.growTo(this.#portions * PORTION_BYTES);
    if (this.#clock.monotonicMillis() < this.#end) return;
    this.#end = await this.#turns.stretch(accountOf(this.#context));
    this.#context.signal.throwIfAborted();
    // The state was replaced by a snapshot from the leader, so start again.
    if (!this.#reader.isCurrent) throw BEGIN_AGAIN;
  }
}
