import { quoteGo } from '../../../base/go-format.js';
import { compare, operation } from '../../../client/transactions.js';
import type { RequestOp, ResponseOp } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { decodeCheckpoint, encodeCheckpoint, hasCopiedLeases } from './checkpoint-format.js';
import { MirrorError } from './errors.js';
import { firstPosition, type Position } from './position.js';
import type { Sides } from './sides.js';

/**
 * How many times a mirror tries to take the checkpoint over. One attempt is too few, because the
 * last transaction of a mirror that was just killed may still arrive and change the checkpoint.
 */
const CLAIM_ATTEMPTS = 3;

/** Somebody else has written the checkpoint. */
class CheckpointLostError extends MirrorError {
  constructor(key: Buffer, isDeleted: boolean) {
    super(
      `the checkpoint ${quoteGo(key)} was ${isDeleted ? 'deleted' : 'changed'} while this mirror was using it`,
      'another mirror has the same --checkpoint, or the destination was restored; run only one mirror for each checkpoint',
    );
  }
}

/**
 * Records how far `make-mirror` has copied its source, so that it can resume.
 *
 * With `--checkpoint KEY`, that *position* (`position.ts`) is stored under that key in the
 * destination. It is written in the same transaction as the data, and the transaction succeeds only
 * if the key still has the value that this mirror last gave it. So neither a second mirror nor a
 * delayed request can write old values over new ones. Without the flag, the position is kept only
 * in memory.
 */
export class Checkpoint {
  readonly #sides: Sides;
  readonly #run: string;
  #writes = 0;
  #position: Position;
  /** The value of the key; undefined if there is none. */
  #stored: Buffer | undefined;
  #lacksLeases = false;
  #firstRevision: number | undefined;

  /** @param clusterId the id of the source */
  constructor(sides: Sides, clusterId: bigint) {
    this.#sides = sides;
    this.#run = sides.random.bytes(8).toString('hex');
    this.#position = firstPosition(clusterId);
  }

  get position(): Position {
    return this.#position;
  }

  /** Whether the keys were copied without their leases, which only a comparison adds. */
  get lacksLeases(): boolean {
    return this.#lacksLeases;
  }

  /**
   * The revision of the destination at which the checkpoint was created; undefined if this run has
   * found none.
   */
  get firstRevision(): number | undefined {
    return this.#firstRevision;
  }

  /**
   * Reads the stored position, if there is one.
   * @throws MirrorError
   */
  async load(): Promise<void> {
    const key = this.#sides.checkpointKey;
    if (key === undefined) return;
    const [found] = (await this.#sides.destination.range({ key })).kvs;
    this.#stored = found?.value;
    this.#firstRevision = found?.createRevision;
    if (found === undefined) return;
    this.#position = decodeCheckpoint(this.#sides, key, found.value);
    this.#lacksLeases = this.#sides.withLeases && !hasCopiedLeases(found.value);
  }

  /**
   * Takes the checkpoint over at its latest position, by writing it again. Another mirror that has
   * used it so far fails at its next write, and ends.
   * @throws MirrorError if the other mirror keeps changing the checkpoint before this one can write
   *   it
   */
  async claim(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      await this.load();
      try {
        await this.commit([], this.#position);
        return;
      } catch (error) {
        if (!(error instanceof CheckpointLostError) || attempt === CLAIM_ATTEMPTS) throw error;
      }
    }
  }

  /** @throws MirrorError if the checkpoint no longer belongs to this mirror */
  async requireOwnership(): Promise<void> {
    const key = this.#sides.checkpointKey;
    if (key === undefined) return;
    const value = await this.#read(key);
    if (value && this.#stored?.equals(value)) return;
    throw new CheckpointLostError(key, value === undefined);
  }

  /**
   * Applies operations and moves the position, in one transaction. Returns the responses to the
   * operations, or none if the transaction was applied but its answer was lost.
   * @throws MirrorError
   */
  async commit(operations: RequestOp[], position: Position): Promise<ResponseOp[]> {
    if (position.state === 'comparing') this.#lacksLeases = false;
    const responses = await this.#send(operations, position);
    this.#position = position;
    return responses;
  }

  async #send(operations: RequestOp[], position: Position): Promise<ResponseOp[]> {
    const { destination, checkpointKey: key } = this.#sides;
    if (key === undefined) {
      if (operations.length === 0) return [];
      const request = { success: operations };
      return (await destination.call(({ kv }, options) => kv.txn(request, options))).responses;
    }
    const settings = { ...this.#sides, withLeases: this.#sides.withLeases && !this.#lacksLeases };
    const value = encodeCheckpoint(settings, position, `${this.#run}-${this.#writes}`);
    const stored = this.#stored;
    const request = {
      compare: [stored ? compare(key, 'value', '=', stored) : compare(key, 'version', '=', 0)],
      success: [...operations, operation.put({ key, value })],
      failure: [operation.range({ key })],
    };
    const { succeeded, responses } = await destination.call(({ kv }, options) =>
      kv.txn(request, options),
    );
    if (!succeeded) {
      const read = responses[0]?.response;
      const found = read?.$case === 'responseRange' ? read.value.kvs[0]?.value : undefined;
      // If the key already has the new value, an earlier attempt of this very transaction has
      // succeeded, and only its answer was lost.
      if (!found?.equals(value)) throw new CheckpointLostError(key, found === undefined);
    }
    this.#stored = value;
    this.#writes++;
    return succeeded ? responses : [];
  }

  async #read(key: Buffer): Promise<Buffer | undefined> {
    return (await this.#sides.destination.range({ key })).kvs[0]?.value;
  }
}
