import type { Timer } from '../../base/platform/time/clock.js';
import { overlap, type RangeBounds } from '../../base/range-bounds.js';
import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { RuleSettings } from './rule-settings.js';
import { TokenBucket } from './token-bucket.js';

/** Weight of the latest response in the expected size of the next. */
const LATEST_WEIGHT = 1 / 2;

/** Who makes a call. A name is empty if there is none. */
export interface Identity {
  readonly account: ClientAccount;
  readonly user: string;
  readonly certificate: string;
  readonly host: string;
}

/** A request that waits for its turn. */
export interface Waiter {
  /** Takes the request out of the queue, and starts it or puts it into another queue. */
  proceed(): void;
}

function bucketOf(perSecond: number): TokenBucket | undefined {
  return Number.isFinite(perSecond) ? new TokenBucket(perSecond) : undefined;
}

/** What a rule allows the clients who share its limits, and what they use of it. */
export class Allowance {
  readonly rule: Rule;
  /** The oldest first. */
  readonly queue = new Set<Waiter>();
  /** Set while the queue waits for tokens. */
  timer: Timer | undefined;
  /** Requests that hold or wait for this allowance, in whichever queue. */
  references = 0;
  watchers = 0;
  readonly #requests: TokenBucket | undefined;
  readonly #bytes: TokenBucket | undefined;
  readonly #connections = new Set<ClientAccount>();
  #openRequests = 0;
  #responseBytes: number | undefined;

  constructor(rule: Rule) {
    this.rule = rule;
    this.#requests = bucketOf(rule.settings.requestsPerSecond);
    this.#bytes = bucketOf(rule.settings.bytesPerSecond);
  }

  /** Returns the time until the rates allow a request, in ms. */
  rateWaitMillis(now: number): number {
    return Math.max(this.#requests?.waitMillis(now) ?? 0, this.bytesWaitMillis(now));
  }

  bytesWaitMillis(now: number): number {
    return this.#bytes?.waitMillis(now) ?? 0;
  }

  /** Like {@link rateWaitMillis}, but infinite if another request has to end first. */
  waitMillis(now: number): number {
    return this.#openRequests < this.rule.settings.concurrentRequests
      ? this.rateWaitMillis(now)
      : Number.POSITIVE_INFINITY;
  }

  take(requests: number, bytes: number, now: number): void {
    if (requests > 0) this.#requests?.take(requests, now);
    this.#bytes?.take(bytes, now);
  }

  /**
   * Starts a request. Its response is charged in advance, with the size of the latest ones.
   * Otherwise any number of large reads could start before the first has been answered.
   * @returns the advance, for {@link end}
   */
  begin(requestBytes: number, now: number): number {
    const advance = this.#responseBytes ?? this.#bytes?.capacity ?? 0;
    this.#openRequests++;
    this.take(1, requestBytes + advance, now);
    return advance;
  }

  end(advance: number, responseBytes: number, now: number): void {
    this.#openRequests--;
    this.take(0, responseBytes - advance, now);
    const before = this.#responseBytes ?? responseBytes;
    this.#responseBytes = before + LATEST_WEIGHT * (responseBytes - before);
  }

  hasConnection(account: ClientAccount): boolean {
    return this.#connections.has(account);
  }

  hasRoomForConnection(): boolean {
    const { connections } = this.rule.settings;
    if (this.#connections.size >= connections) this.#forgetClosed();
    return this.#connections.size < connections;
  }

  addConnection(account: ClientAccount): void {
    this.#connections.add(account);
  }

  /** Whether a new allowance would behave the same. */
  isUnused(now: number): boolean {
    this.#forgetClosed();
    if (this.references + this.watchers + this.#connections.size > 0) return false;
    return this.#requests?.isFull(now) !== false && this.#bytes?.isFull(now) !== false;
  }

  #forgetClosed(): void {
    for (const account of this.#connections) if (account.isGone) this.#connections.delete(account);
  }
}

/** A rule that is in force, with its allowances and counters. */
export class Rule {
  readonly settings: RuleSettings;
  /** Requests and new watchers to which the rule applied. */
  matched = 0;
  delayed = 0;
  /** If the rule only counts: what it would have refused. */
  refused = 0;
  readonly #allowances = new Map<string | number, Allowance>();

  constructor(settings: RuleSettings) {
    this.settings = settings;
  }

  get needsUser(): boolean {
    return this.settings.users !== undefined || this.settings.per === 'user';
  }

  /** Whether the address of a connection is enough to apply the rule. */
  get needsOnlyAddress(): boolean {
    const { certificates, per } = this.settings;
    return !this.needsUser && certificates === undefined && per !== 'certificate';
  }

  matchesClient({ user, certificate, host }: Identity): boolean {
    const { users, certificates, addresses } = this.settings;
    return (
      users?.has(user) !== false &&
      certificates?.has(certificate) !== false &&
      addresses?.has(host) !== false
    );
  }

  /** Every connection begins without a user, so those that have none yet must not share a limit. */
  countsConnection({ user }: Identity): boolean {
    const { connections, per } = this.settings;
    return Number.isFinite(connections) && (per !== 'user' || user !== '');
  }

  matchesMethod(path: string): boolean {
    return this.settings.methods?.has(path) !== false;
  }

  matchesKeys(span: RangeBounds): boolean {
    return this.settings.prefixes?.some((prefix) => overlap(prefix, span)) !== false;
  }

  allowanceOf(identity: Identity): Allowance {
    const key = this.#keyOf(identity);
    let allowance = this.#allowances.get(key);
    if (allowance === undefined) {
      allowance = new Allowance(this);
      this.#allowances.set(key, allowance);
    }
    return allowance;
  }

  /** Frees the allowances of clients that have left or are idle. */
  sweep(now: number): void {
    for (const [key, allowance] of this.#allowances) {
      if (allowance.isUnused(now)) this.#allowances.delete(key);
    }
  }

  #keyOf(identity: Identity): string | number {
    const { per } = this.settings;
    if (per === 'rule') return '';
    if (per === 'connection') return identity.account.id;
    return per === 'address' ? identity.host : identity[per];
  }
}
