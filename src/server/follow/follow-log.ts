import type { Random } from '../../base/platform/random/random.js';
import { followCost } from '../../member/apply/apply-follow.js';
import { splitRequest } from '../../member/follow/request-parts.js';
import type { LocalMember } from '../../member/local-member.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { FollowRequest } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { unavailable } from './follow-errors.js';

/** Room for the header of an entry and the fields of a part, in bytes. */
const ENTRY_OVERHEAD_BYTES = 128;

type Request = NonNullable<FollowRequest['request']>;

export interface WaitBounds {
  /** Default: the timeout of a request. */
  readonly timeoutMillis?: number;
  readonly signal?: AbortSignal | undefined;
}

/** Changes the replicated state of a following cluster, and waits for changes of it. */
export class FollowLog {
  /** Largest request that fits into one entry, in bytes. */
  readonly entryBytes: number;
  readonly #member: LocalMember;
  readonly #random: Random;

  constructor(member: LocalMember, random: Random, maxRequestBytes: number) {
    this.#member = member;
    this.#random = random;
    this.entryBytes = Math.max(1, maxRequestBytes - ENTRY_OVERHEAD_BYTES);
  }

  /** Returns a random id that is not 0. */
  newId(): bigint {
    return this.#random.bytes(8).readBigUInt64BE() | 1n;
  }

  /**
   * Proposes a request of any size.
   * @returns false if the state is no longer the one that the request was made for
   * @throws the errors of `LocalMember.propose`
   */
  async propose(request: Request): Promise<boolean> {
    const encoded = FollowRequest.encode({ request }).finish();
    if (encoded.length <= this.entryBytes) return this.#proposeEntry({ request }, encoded);
    for (const value of splitRequest(encoded, this.newId(), this.entryBytes)) {
      const part: FollowRequest = { request: { $case: 'part', value } };
      if (!(await this.#proposeEntry(part, FollowRequest.encode(part).finish()))) return false;
    }
    return true;
  }

  /** Like {@link propose}, but throws if the request does not fit the state. */
  async require(request: Request): Promise<void> {
    if (!(await this.propose(request))) throw unavailable('another member has changed the copy');
  }

  /**
   * Resolves when the state meets a condition.
   * @throws EtcdError Timeout, Canceled
   */
  until(isMet: () => boolean, { timeoutMillis, signal }: WaitBounds = {}): Promise<void> {
    if (isMet()) return Promise.resolve();
    if (signal?.aborted) return Promise.reject(etcdError('Canceled'));
    const { following, clock, requestTimeoutMillis } = this.#member;
    return new Promise((resolve, reject) => {
      const end = (error?: Error): void => {
        timer.cancel();
        stopListening();
        signal?.removeEventListener('abort', cancel);
        if (error === undefined) resolve();
        else reject(error);
      };
      const cancel = (): void => end(etcdError('Canceled'));
      const timeOut = (): void => end(etcdError('Timeout'));
      const timer = clock.setTimer(timeoutMillis ?? requestTimeoutMillis, timeOut);
      const stopListening = following.onChange(() => {
        if (isMet()) end();
      });
      signal?.addEventListener('abort', cancel);
    });
  }

  /** Resolves when the copy has a revision of the source, or can no longer get it. */
  untilCopied(revision: number, signal?: AbortSignal): Promise<void> {
    const { following } = this.#member;
    const { copy } = following.state;
    const isOver = (): boolean =>
      following.isPromoted || following.state.isOutdated || following.state.copy !== copy;
    return this.until(() => following.state.revision >= revision || isOver(), { signal });
  }

  async #proposeEntry(request: FollowRequest, encoded: Buffer): Promise<boolean> {
    const member = this.#member;
    const cost = followCost(request);
    if (!member.quota.allows(cost)) await member.checkQuota(cost);
    return member.propose('follow', request, encoded);
  }
}
