import { Pending } from '../../base/platform/time/pending.js';
import { type FeedOptions, type Revision, RevisionFeed } from '../../client/feed/revision-feed.js';
import { etcdError, RpcError } from '../../protocol/proto/errors.js';
import { unavailable } from './follow-errors.js';
import type { Source } from './source.js';

/** A stream that is silent for this long although the source has moved on is given up. */
const STALL_MILLIS = 5000;
const LOOK_MILLIS = 500;

type Options = Pick<FeedOptions, 'after' | 'clusterId' | 'wantsPreviousValues' | 'backlog'> & {
  readonly signal: AbortSignal;
};

/** Every revision of the source, with the errors of a follower. */
export class SourceChanges {
  readonly #source: Source;
  readonly #feed: RevisionFeed;
  readonly #signal: AbortSignal;
  #taken: number;

  private constructor(source: Source, options: Options) {
    this.#source = source;
    this.#feed = new RevisionFeed(source.caller, { ...options, range: 'every-revision' });
    this.#signal = options.signal;
    this.#taken = options.after;
  }

  /**
   * Resolves when the watch is created or has failed. It is never created again. The caller must
   * end the changes.
   */
  static async open(source: Source, options: Options): Promise<SourceChanges> {
    const changes = new SourceChanges(source, options);
    const wait = { clock: source.caller.clock, signal: options.signal };
    if (await new Pending(changes.#feed.established).within(STALL_MILLIS, wait)) return changes;
    changes.end();
    throw options.signal.aborted
      ? etcdError('Canceled')
      : source.explain(new Error('no watch is created'));
  }

  /**
   * Returns the next revisions: at least one, and more up to about `bytes`. Returns none after
   * {@link end}.
   * @throws EtcdError Compacted if the source no longer has them; Canceled; RpcError
   */
  async take(bytes: number): Promise<Revision[]> {
    const source = this.#source;
    const wait = { millis: LOOK_MILLIS, clock: source.caller.clock };
    for (let owedMillis = 0; Math.min(owedMillis, this.#feed.quietMillis) < STALL_MILLIS;) {
      const revisions = await this.#feed.take(wait, bytes).catch((error: Error) => {
        if (error instanceof RpcError) throw source.explain(error);
        throw unavailable(`the source refuses a watch of all keys: ${error.message}`);
      });
      if (this.#signal.aborted) throw etcdError('Canceled');
      if (revisions?.length !== 0) {
        this.#taken = revisions?.at(-1)?.revision ?? this.#taken;
        return revisions ?? [];
      }
      owedMillis = source.lastPosition?.revision === this.#taken ? 0 : owedMillis + LOOK_MILLIS;
    }
    throw unavailable('the source sends no changes');
  }

  end(): void {
    this.#feed.end();
  }
}
