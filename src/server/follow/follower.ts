import { doublingMillis } from '../../base/backoff.js';
import { errorMessage } from '../../base/errors.js';
import type { Timer } from '../../base/platform/time/clock.js';
import { pause } from '../../base/platform/time/pause.js';
import type { RpcCaller } from '../../client/caller.js';
import type { BackgroundJob } from '../../member/background-job.js';
import type { FollowStore } from '../../member/follow/follow-store.js';
import type { CallContext, RpcMethod } from '../../protocol/grpc/transport.js';
import { FOLLOW_METHODS } from '../../protocol/proto/follow-methods.js';
import type { FollowStatus } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { Callers } from '../services/callers.js';
import type { Following } from '../services/following.js';
import { unaryMethod } from '../services/methods.js';
import { copyCompaction, keepCopy } from './copier.js';
import { deleteAtSource } from './delete-at-source.js';
import { notCopied } from './follow-errors.js';
import { FollowLog } from './follow-log.js';
import type { FollowParts } from './follow-parts.js';
import { FollowedKeys } from './followed-keys.js';
import { FollowingMethods } from './following-methods.js';
import { Forwarder } from './forwarder.js';
import { Lag } from './lag.js';
import { LateRenewals } from './late-renewals.js';
import { LateWrites } from './late-writes.js';
import { promote } from './promotion.js';
import { SavedCopies } from './saved-copies.js';
import { Source } from './source.js';
import { removeSourceSnapshots } from './source-snapshot.js';
import { copyUsers } from './source-users.js';
import { WriteGate } from './write-gate.js';

const { auth, health, maintenance } = SERVICES;

/** The status says why there is no copy, and a client with a password logs in before it asks. */
const ALWAYS_SERVED: ReadonlySet<string> = new Set(
  [maintenance.status, auth.authenticate, health.check, health.watch].map(({ path }) => path),
);

/** Interval at which a member checks whether it has become the leader, in ms. */
const ROLE_MILLIS = 50;
/** Pauses between the rounds of the repeated tasks, in ms. */
const COPY_MILLIS = 50;
const LAG_MILLIS = 250;
const USERS_MILLIS = 2000;
const COMPACTION_MILLIS = 5000;
const LATE_WRITES_MILLIS = 1000;
const LATE_RENEWALS_MILLIS = 250;
const SAVED_COPIES_MILLIS = 2000;
/** Longest pause after failures in a row. A full copy that keeps failing loads the source. */
const MAX_RETRY_MILLIS = 5000;

type Role = 'leader' | 'member' | 'promoted leader' | 'promoted member';

export interface FollowerOptions extends Omit<FollowParts, 'log' | 'source' | 'keys'> {
  readonly caller: RpcCaller;
  readonly endpoints: readonly string[];
  readonly prefixes: readonly Buffer[];
  readonly callers: Callers;
  readonly maxRequestBytes: number;
}

/** What a member does in addition while it runs with `--follow`. */
export class Follower implements BackgroundJob, Following {
  readonly #parts: FollowParts;
  readonly #callers: Callers;
  readonly #gate: WriteGate;
  readonly #forwarder: Forwarder;
  readonly #methods: FollowingMethods;
  readonly #lag: Lag;
  readonly #late: LateWrites;
  readonly #saved: SavedCopies;
  #renewals: LateRenewals | undefined;
  /** Why each task failed last, unless it has worked since. */
  readonly #problems = new Map<string, string>();
  readonly #tasks = new Set<Promise<void>>();
  #role: Role | undefined;
  #endRole = new AbortController();
  #timer: Timer | undefined;
  #tidied: Promise<void> | undefined;

  constructor(options: FollowerOptions) {
    const { member, random, caller, endpoints, callers } = options;
    const parts: FollowParts = {
      ...options,
      log: new FollowLog(member, random, options.maxRequestBytes),
      source: new Source(caller, endpoints, member.requestTimeoutMillis),
      keys: new FollowedKeys(options.prefixes),
    };
    this.#parts = parts;
    this.#callers = callers;
    this.#gate = new WriteGate(parts);
    this.#forwarder = new Forwarder(parts, this.#gate);
    this.#methods = new FollowingMethods(parts, this.#forwarder, callers);
    this.#lag = new Lag(parts);
    this.#late = new LateWrites(parts);
    this.#saved = new SavedCopies(parts);
  }

  start(): void {
    const { clock, logger } = this.#parts;
    this.#tidied = removeSourceSnapshots(this.#parts).catch((error: unknown) => {
      logger.warn('failed to remove old snapshots of the source', { error: errorMessage(error) });
    });
    this.#gate.start();
    this.#timer = clock.setPeriodic(ROLE_MILLIS, () => this.#takeRole());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#gate.stop();
    this.#endRole.abort();
    this.#parts.source.caller.transport.close();
    await Promise.all([this.#tidied, ...this.#tasks]);
  }

  wrap(methods: readonly RpcMethod[]): RpcMethod[] {
    const asAdmin = async (context: CallContext): Promise<AbortSignal> => {
      this.#forwarder.requireCopy();
      await this.#callers.admin(context);
      return context.signal;
    };
    return this.guard([
      ...this.#methods.wrap(methods),
      unaryMethod(FOLLOW_METHODS.promote, async (request, context) =>
        promote(this.#parts, this.#forwarder, request, await asAdmin(context)),
      ),
      unaryMethod(FOLLOW_METHODS.deleteAtSource, async (request, context) =>
        deleteAtSource(this.#parts, request, await asAdmin(context)),
      ),
    ]);
  }

  guard(methods: readonly RpcMethod[]): RpcMethod[] {
    return guardUntilUsers(methods, this.#parts.member.following);
  }

  renew(id: bigint, context: CallContext): Promise<number | undefined> {
    return this.#methods.renew(id, context);
  }

  catchUp(signal: AbortSignal): Promise<void> {
    return this.#forwarder.catchUp(signal);
  }

  get status(): FollowStatus {
    const { member, source, keys } = this.#parts;
    const { isPromoted, hasCopy, state } = member.following;
    return {
      phase: isPromoted ? 'promoted' : hasCopy && !state.isOutdated ? 'following' : 'copying',
      endpoints: [...source.endpoints],
      prefixes: [...keys.prefixes],
      lagRevisions: this.#lag.revisions,
      lagMillis: this.#lag.millis,
      lateWrites: this.#late.count + (this.#renewals?.count ?? 0),
      savedCopies: [...this.#saved.paths],
    };
  }

  get errors(): string[] {
    if (!this.#parts.member.following.isPromoted) return [...new Set(this.#problems.values())];
    // A promoted cluster does not need its source, which may have been shut down.
    const renewals = this.#renewals?.count ? [this.#renewals.text] : [];
    return [...this.#late.problems, ...renewals].map((text) => `etcdkit: ${text}`);
  }

  #takeRole(): void {
    const { following, isLeader } = this.#parts.member;
    const role: Role = `${following.isPromoted ? 'promoted ' : ''}${isLeader ? 'leader' : 'member'}`;
    if (role === this.#role) return;
    this.#role = role;
    this.#endRole.abort();
    this.#endRole = new AbortController();
    this.#problems.clear();
    this.#renewals = undefined;
    this.#late.forgetSource();
    const { signal } = this.#endRole;
    const parts = this.#parts;
    const withCopy = (work: () => Promise<void>) => async (): Promise<void> => {
      if (following.hasCopy && !following.state.isOutdated) await work();
    };
    this.#repeat('list the saved copies', SAVED_COPIES_MILLIS, async () => {
      await this.#saved.look();
    });
    if (!following.isPromoted)
      this.#repeat('reach the source', LAG_MILLIS, () => this.#lag.sample());
    if (role === 'leader') {
      this.#repeat('copy the keys', COPY_MILLIS, (works) =>
        keepCopy(parts, this.#saved, signal, works),
      );
      this.#repeat(
        'copy the users',
        USERS_MILLIS,
        withCopy(() => copyUsers(parts, signal)),
      );
      this.#repeat(
        'compact the copy',
        COMPACTION_MILLIS,
        withCopy(() => copyCompaction(parts)),
      );
    }
    if (role === 'promoted leader') {
      const renewals = new LateRenewals(parts);
      this.#renewals = renewals;
      this.#repeat('reach the source', LAG_MILLIS, () => this.#late.reach());
      this.#repeat('watch the leases', LATE_RENEWALS_MILLIS, () => renewals.round(signal));
      this.#repeat('watch the source', LATE_WRITES_MILLIS, (works) =>
        this.#late.watch(signal, works),
      );
    }
  }

  /** @param work calls its argument to show that it works, if it does not return for long */
  #repeat(what: string, pauseMillis: number, work: (works: () => void) => Promise<void>): void {
    const { clock, logger } = this.#parts;
    const { signal } = this.#endRole;
    let failures = 0;
    const works = (): void => {
      if (signal.aborted || !this.#problems.delete(what)) return;
      logger.info(`can ${what} again`);
    };
    const run = async (): Promise<void> => {
      await this.#tidied;
      while (!signal.aborted) {
        const started = clock.monotonicMillis();
        try {
          await work(works);
          works();
          failures = 0;
        } catch (error) {
          if (signal.aborted) return;
          const text = errorMessage(error);
          if (text !== this.#problems.get(what)) logger.warn(`failed to ${what}`, { error: text });
          this.#problems.set(what, text);
          failures = clock.monotonicMillis() - started > MAX_RETRY_MILLIS ? 1 : failures + 1;
        }
        await pause(doublingMillis(pauseMillis, MAX_RETRY_MILLIS, failures), { clock, signal });
      }
    };
    const task = run().finally(() => this.#tasks.delete(task));
    this.#tasks.add(task);
  }
}

/** Makes methods refuse their calls until it is known which users the source has, if any. */
function guardUntilUsers(methods: readonly RpcMethod[], following: FollowStore): RpcMethod[] {
  const requireUsers = (): void => {
    if (!following.hasUsers) throw notCopied();
  };
  return methods.map((method): RpcMethod => {
    if (ALWAYS_SERVED.has(method.path)) return method;
    if (method.kind === 'unary') {
      const handle: typeof method.handle = (request, context) => {
        requireUsers();
        return method.handle(request, context);
      };
      return { ...method, handle };
    }
    const handle: typeof method.handle = (stream) => {
      requireUsers();
      method.handle(stream);
    };
    return { ...method, handle };
  });
}
