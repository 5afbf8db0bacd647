import type { Socket } from 'node:net';
import type { Logger } from '../../../base/logger.js';
import { memoryLimit } from '../../../base/platform/process/memory-limit.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { remoteAddressOf } from '../../net/address.js';
import { verifiedCommonName } from '../../tls/server/verified-common-name.js';
import { ClientAccount, type ClientLink } from './client-account.js';
import { MemoryBudget } from './memory-budget.js';

/** Fraction of the machine's or container's memory that clients and caches may use together. */
const BUDGET_SHARE = 1 / 2;
/** However large the caches are, this fraction of the memory remains for clients. */
const MIN_CLIENTS_SHARE = 1 / 4;

/** Above this fraction of the budget, the clients are checked for whether they read. */
const WATCHED_LEVEL = 1 / 16;
/** Above this fraction, clients that do not read are cut off. */
const SHORT_LEVEL = 3 / 4;
/** Above this fraction, the clients with the most buffered data are cut off, even if they read. */
const EMERGENCY_LEVEL = 5 / 4;
/** Interval between two checks, ms. */
export const CHECK_MILLIS = 1000;
/** A client is stalled if, at its current pace, it needs more checks than this to catch up. */
const CHECKS_TO_CATCH_UP = 60;
/** A client does not read if it was stalled at this many checks in a row. */
export const STALLED_CHECKS = 2;
/** After this many checks, a stalled client is cut off even if it holds up only its own calls. */
export const SELF_BLOCKED_CHECKS = 30;
/** Clients that hold less are never cut off. */
const MIN_CUT_OFF_BYTES = 128 * 1024;

export interface ClientsOptions {
  readonly clock: Pick<Clock, 'defer' | 'setTimer'>;
  /** The memory for all clients together, in bytes; see {@link clientMemory}. Default: no limit. */
  readonly capacity?: number;
  readonly logger?: Logger;
}

/** What the previous check saw of a client. */
interface Progress {
  unreadBytes: number;
  movedBytes: number;
  stalledChecks: number;
}

/** Returns the part of the process's memory budget that its caches leave for clients, in bytes. */
export function clientMemory(cacheBytes: number, memoryBytes: number = memoryLimit()): number {
  const rest = BUDGET_SHARE * memoryBytes - cacheBytes;
  return Math.floor(Math.max(rest, MIN_CLIENTS_SHARE * memoryBytes));
}

/**
 * The connected clients of a server, and the memory that they share. When the memory is short,
 * clients that do not read are cut off, so that no other client has to be refused.
 */
export class Clients implements Iterable<ClientAccount> {
  readonly budget: MemoryBudget<ClientAccount>;
  /** Number of clients that were cut off. */
  cutOffs = 0;
  /** Called with each new client. */
  onOpen: ((account: ClientAccount) => void) | undefined;
  readonly #options: ClientsOptions;
  readonly #accounts = new Map<ClientAccount, Progress>();
  readonly #bySocket = new WeakMap<Socket, ClientAccount>();
  #lastId = 0;
  #formerRefusals = 0;
  #isChecking = false;
  #isReclaiming = false;

  constructor(options: ClientsOptions) {
    const { clock, capacity = Number.POSITIVE_INFINITY } = options;
    this.#options = options;
    this.budget = new MemoryBudget(clock, capacity, () => this.#onAlarm());
    this.#setAlarm();
  }

  [Symbol.iterator](): Iterator<ClientAccount> {
    return this.#accounts.keys();
  }

  get size(): number {
    return this.#accounts.size;
  }

  /** The refusals of all clients, including those that have left. */
  get refusals(): number {
    let sum = this.#formerRefusals;
    for (const account of this) sum += account.refusals;
    return sum;
  }

  /** Adds a client. Call {@link close} when its connection has ended. */
  open(link: ClientLink, id: number = ++this.#lastId): ClientAccount {
    const account = new ClientAccount(id, link, this.budget);
    this.#accounts.set(account, { unreadBytes: 0, movedBytes: 0, stalledChecks: 0 });
    this.onOpen?.(account);
    return account;
  }

  /** Removes a client. Its memory counts until those who hold it have released it. */
  close(account: ClientAccount): void {
    account.isGone = true;
    if (this.#accounts.delete(account)) this.#formerRefusals += account.refusals;
  }

  /** Returns the account of a socket, and opens it if necessary. It is closed with the socket. */
  of(socket: Socket, id?: number): ClientAccount {
    const known = this.#bySocket.get(socket);
    if (known !== undefined) return known;
    const link: ClientLink = {
      address: remoteAddressOf(socket),
      // Streams that only imitate a socket lack these counters.
      movedBytes: () => (socket.bytesRead ?? 0) + (socket.bytesWritten ?? 0),
      destroy: () => socket.destroy(),
    };
    const account = this.open(link, id);
    account.commonName = verifiedCommonName(socket);
    this.#bySocket.set(socket, account);
    if (socket.destroyed) this.close(account);
    else socket.once('close', () => this.close(account));
    return account;
  }

  #setAlarm(): void {
    const level = this.#isChecking ? EMERGENCY_LEVEL : WATCHED_LEVEL;
    this.budget.alarmBytes = this.#isReclaiming
      ? Number.POSITIVE_INFINITY
      : level * this.budget.capacity;
  }

  #onAlarm(): void {
    const { clock } = this.#options;
    if (!this.#isChecking) {
      this.#isChecking = true;
      clock.setTimer(CHECK_MILLIS, () => this.#check());
    }
    if (!this.#isReclaiming && this.budget.usedBytes > EMERGENCY_LEVEL * this.budget.capacity) {
      this.#isReclaiming = true;
      // Not now: the caller may be in the middle of serving the client that is cut off.
      clock.defer(() => {
        this.#isReclaiming = false;
        this.#reclaim();
        this.#setAlarm();
      });
    }
    this.#setAlarm();
  }

  #check(): void {
    const { budget } = this;
    const isWatched = budget.usedBytes > WATCHED_LEVEL * budget.capacity || budget.waiters.size > 0;
    for (const [account, progress] of this.#accounts) {
      const unreadBytes = isWatched ? account.unreadBytes : 0;
      const movedBytes = unreadBytes < MIN_CUT_OFF_BYTES ? 0 : account.movedBytes;
      const waitingBytes = Math.min(unreadBytes, progress.unreadBytes);
      const isStalled =
        waitingBytes >= MIN_CUT_OFF_BYTES &&
        (movedBytes - progress.movedBytes) * CHECKS_TO_CATCH_UP < waitingBytes;
      progress.stalledChecks = isStalled ? progress.stalledChecks + 1 : 0;
      progress.unreadBytes = unreadBytes;
      progress.movedBytes = movedBytes;
    }
    this.#reclaim();
    this.#isChecking = false;
    if (isWatched) this.#onAlarm();
    else this.#setAlarm();
  }

  /** Cuts off as few clients as possible, those with the most memory first. */
  #reclaim(): void {
    const { capacity } = this.budget;
    let usedBytes = this.budget.usedBytes;
    const holders: ClientAccount[] = [];
    for (const account of this.#accounts.keys()) {
      // The memory of a client that was cut off is about to be freed.
      if (account.isGone) usedBytes -= account.unreadBytes;
      else if (account.unreadBytes >= MIN_CUT_OFF_BYTES) holders.push(account);
    }
    const blocked = new Set<ClientAccount>();
    for (const [waiter, account] of this.budget.waiters) {
      if (!account.isGone && !waiter.hasRoom()) blocked.add(account);
    }
    let modest = Number.POSITIVE_INFINITY;
    for (const { unreadBytes } of blocked) modest = Math.min(modest, unreadBytes);
    for (const account of holders.sort((a, b) => b.unreadBytes - a.unreadBytes)) {
      const checks = this.#accounts.get(account)?.stalledChecks ?? 0;
      const isInTheWay =
        usedBytes > SHORT_LEVEL * capacity ||
        account.unreadBytes > modest ||
        (checks >= SELF_BLOCKED_CHECKS && blocked.has(account));
      if (checks < STALLED_CHECKS || !isInTheWay) continue;
      usedBytes -= account.unreadBytes;
      this.#cutOff(account, 'it does not read its responses or finish its requests');
      // The next check shows whether others still have to wait.
      modest = Number.POSITIVE_INFINITY;
    }
    for (const account of holders.sort((a, b) => b.bufferedBytes - a.bufferedBytes)) {
      if (usedBytes <= EMERGENCY_LEVEL * capacity) return;
      if (account.isGone || account.bufferedBytes < MIN_CUT_OFF_BYTES) continue;
      usedBytes -= account.unreadBytes;
      this.#cutOff(account, 'it has the most buffered data, and the memory is used up');
    }
  }

  #cutOff(account: ClientAccount, reason: string): void {
    this.cutOffs++;
    account.isGone = true;
    this.#options.logger?.warn('closed the connection of a client to free memory', {
      'remote-addr': account.address,
      reason,
      'held-bytes': account.heldBytes,
      'used-bytes': this.budget.usedBytes,
      'budget-bytes': this.budget.capacity,
    });
    account.link.destroy();
  }
}
