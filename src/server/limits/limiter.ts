import type { Clock } from '../../base/platform/time/clock.js';
import type { RangeBounds } from '../../base/range-bounds.js';
import type { WatcherQuota } from '../../member/watch/watch-stream.js';
import type { WatcherOptions } from '../../member/watch/watcher-options.js';
import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext } from '../../protocol/grpc/transport.js';
import { clientHost } from '../../protocol/net/address-set.js';
import { etcdError, GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { type RequestSpan, requestSpans } from './request-keys.js';
import { type Allowance, type Identity, Rule } from './rule.js';
import type { RuleSettings } from './rule-settings.js';
import { Ticket } from './ticket.js';

/** A connection beyond a limit is closed after this time, so that its client sees the refusal. */
export const CLOSE_MILLIS = 1000;

const WATCH = SERVICES.watch.watch.path;

export interface LimiterOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly clients: Iterable<ClientAccount>;
  /** Returns the number of keys that exist now. */
  readonly countKeys: (span: RangeBounds) => number;
}

/** The latest identity on a connection, with the rules that match it. */
interface KnownClient {
  readonly identity: Identity;
  readonly rules: readonly Rule[];
}

interface CountedWatcher {
  readonly identity: Identity;
  allowances: readonly Allowance[];
}

/** Applies the rules of a limits file to the requests, watchers and connections of one member. */
export class Limiter {
  readonly #options: LimiterOptions;
  readonly #watchers = new Map<WatcherOptions, CountedWatcher>();
  /** The connections that are about to be closed. */
  readonly #closing = new WeakSet<ClientAccount>();
  #known = new WeakMap<ClientAccount, KnownClient>();
  #rules: readonly Rule[] = [];
  #needsUser = false;

  constructor(options: LimiterOptions) {
    this.#options = options;
  }

  get rules(): readonly Rule[] {
    return this.#rules;
  }

  /** Whether some rule depends on the user. */
  get needsUser(): boolean {
    return this.#needsUser;
  }

  /**
   * Replaces the rules. A rule that has not changed keeps its state. The connections and watchers
   * that exist count towards a new rule, but stay even if they are too many.
   */
  setRules(settings: readonly RuleSettings[]): void {
    const old = new Map(this.#rules.map((rule) => [rule.settings.fingerprint, rule]));
    this.#rules = settings.map((each) => old.get(each.fingerprint) ?? new Rule(each));
    this.#needsUser = this.#rules.some((rule) => rule.needsUser);
    this.#known = new WeakMap();
    const added = this.#rules.filter((rule) => !old.has(rule.settings.fingerprint));
    for (const rule of added.filter(({ settings }) => Number.isFinite(settings.connections))) {
      for (const account of this.#options.clients) {
        const identity = this.identify(account, account.user);
        if (!rule.matchesClient(identity) || !rule.countsConnection(identity)) continue;
        rule.allowanceOf(identity).addConnection(account);
      }
    }
    if (!added.some(({ settings }) => Number.isFinite(settings.watchers))) return;
    for (const [options, watcher] of this.#watchers) {
      for (const allowance of watcher.allowances) allowance.watchers--;
      watcher.allowances = this.#watchAllowances(watcher.identity, options);
      for (const allowance of watcher.allowances) allowance.watchers++;
    }
  }

  /** Frees the state of clients that have left or are idle. */
  sweep(): void {
    const now = this.#options.clock.monotonicMillis();
    for (const rule of this.#rules) rule.sweep(now);
  }

  identify(account: ClientAccount, user: string): Identity {
    const certificate = account.commonName ?? '';
    const known = this.#known.get(account)?.identity;
    if (known?.user === user && known.certificate === certificate) return known;
    return { account, user, certificate, host: clientHost(account.address) };
  }

  /** Counts a new connection, of which only the address is known. */
  connected(account: ClientAccount): void {
    const identity = this.identify(account, '');
    const rules = this.#rulesOf(identity).filter((rule) => rule.needsOnlyAddress);
    this.#countConnection(identity, rules);
  }

  /** @throws EtcdError RequestTooManyRequests if the client has too many connections */
  requireConnection(identity: Identity): void {
    if (!this.#countConnection(identity, this.#rulesOf(identity))) {
      throw etcdError('RequestTooManyRequests');
    }
  }

  /**
   * Returns the ticket of a request, or undefined if no rule applies to it.
   * @throws RpcError if the client has too many connections, or a range has too many keys
   */
  ticket(identity: Identity, call: CallContext, request: Buffer): Ticket | undefined {
    this.requireConnection(identity);
    const allowances: Allowance[] = [];
    let spans: readonly RequestSpan[] | undefined;
    for (const rule of this.#rulesOf(identity)) {
      if (!rule.matchesMethod(call.method)) continue;
      const { prefixes, rangeKeys } = rule.settings;
      let matching: readonly RequestSpan[] = [];
      if (prefixes !== undefined || Number.isFinite(rangeKeys)) {
        spans ??= requestSpans(call.method, request);
        matching = spans.filter((span) => rule.matchesKeys(span));
        if (prefixes !== undefined && matching.length === 0) continue;
      }
      rule.matched++;
      this.#checkRanges(rule, identity, matching);
      allowances.push(rule.allowanceOf(identity));
    }
    if (allowances.length === 0) return undefined;
    return new Ticket(this.#options.clock, call, allowances, request.length);
  }

  /**
   * Charges a message of a stream.
   * @param spans the keys that the stream's request names
   * @returns how long the stream should pause, in ms
   */
  sent(identity: Identity, path: string, spans: readonly RangeBounds[], bytes: number): number {
    let pause = 0;
    for (const rule of this.#rulesOf(identity)) {
      const { bytesPerSecond, prefixes, onlyCounts, maxWaitMillis } = rule.settings;
      if (!Number.isFinite(bytesPerSecond) || !rule.matchesMethod(path)) continue;
      if (prefixes !== undefined && !spans.some((span) => rule.matchesKeys(span))) continue;
      const now = this.#options.clock.monotonicMillis();
      const allowance = rule.allowanceOf(identity);
      if (onlyCounts && allowance.bytesWaitMillis(now) > maxWaitMillis) {
        rule.delayed++;
        continue;
      }
      allowance.take(0, bytes, now);
      const wait = allowance.bytesWaitMillis(now);
      if (wait > 0) rule.delayed++;
      if (!onlyCounts) pause = Math.max(pause, wait);
    }
    return pause;
  }

  /** Returns the quota of one watch stream. */
  watcherQuota(identify: () => Identity): WatcherQuota {
    return {
      add: (options) => this.#addWatcher(identify(), options),
      remove: (options) => {
        for (const allowance of this.#watchers.get(options)?.allowances ?? []) allowance.watchers--;
        this.#watchers.delete(options);
      },
    };
  }

  /** A new watcher is a request that does not wait: it starts at once if it would start in time. */
  #addWatcher(identity: Identity, options: WatcherOptions): boolean {
    const now = this.#options.clock.monotonicMillis();
    const allowances = this.#watchAllowances(identity, options);
    const exceeded = allowances.filter((allowance) => {
      const { watchers, maxWaitMillis } = allowance.rule.settings;
      return allowance.watchers >= watchers || allowance.rateWaitMillis(now) > maxWaitMillis;
    });
    for (const { rule } of allowances) rule.matched++;
    for (const { rule } of exceeded) rule.refused++;
    if (exceeded.some(({ rule }) => !rule.settings.onlyCounts)) {
      identity.account.refusals++;
      return false;
    }
    for (const allowance of allowances) {
      allowance.watchers++;
      if (!exceeded.includes(allowance)) allowance.take(1, 0, now);
    }
    this.#watchers.set(options, { identity, allowances });
    return true;
  }

  #watchAllowances(identity: Identity, { key, range }: WatcherOptions): Allowance[] {
    const span = { start: key, end: range === 'key' ? `${key}\0` : range.end };
    return this.#rulesOf(identity)
      .filter((rule) => rule.matchesMethod(WATCH) && rule.matchesKeys(span))
      .map((rule) => rule.allowanceOf(identity));
  }

  #rulesOf(identity: Identity): readonly Rule[] {
    const known = this.#known.get(identity.account);
    const { user, certificate } = identity;
    if (known?.identity.user === user && known.identity.certificate === certificate) {
      return known.rules;
    }
    const rules = this.#rules.filter((rule) => rule.matchesClient(identity));
    this.#known.set(identity.account, { identity, rules });
    return rules;
  }

  /** Returns false, and has the connection closed, if it is one too many. */
  #countConnection(identity: Identity, rules: readonly Rule[]): boolean {
    const { account } = identity;
    if (this.#closing.has(account)) return false;
    const counting = rules.filter((rule) => rule.countsConnection(identity));
    if (counting.length === 0) return true;
    const missing = counting
      .map((rule) => rule.allowanceOf(identity))
      .filter((allowance) => !allowance.hasConnection(account));
    const full = missing.filter((allowance) => !allowance.hasRoomForConnection());
    for (const { rule } of full) rule.refused++;
    if (full.every(({ rule }) => rule.settings.onlyCounts)) {
      for (const allowance of missing) allowance.addConnection(account);
      return true;
    }
    account.refusals++;
    this.#closing.add(account);
    this.#options.clock.setTimer(CLOSE_MILLIS, () => {
      if (!account.isGone) account.link.destroy();
    });
    return false;
  }

  /** The error is not "too many requests", because trying again does not help. */
  #checkRanges(rule: Rule, { account }: Identity, spans: readonly RequestSpan[]): void {
    const { name, rangeKeys, onlyCounts } = rule.settings;
    const { countKeys } = this.#options;
    if (!spans.some((span) => span.mostKeys > rangeKeys && countKeys(span) > rangeKeys)) return;
    rule.refused++;
    if (onlyCounts) return;
    account.refusals++;
    throw new RpcError(
      GrpcCode.ResourceExhausted,
      `etcdkit: the rule ${name} allows ${rangeKeys} keys in one range; use a smaller range, or set a limit for a read`,
    );
  }
}
