import type { RpcCaller } from '../../../src/client/caller.js';
import { keepAliveOnce } from '../../../src/client/lease-keep-alive.js';
import { operation } from '../../../src/client/transactions.js';
import {
  Compare,
  Compare_CompareTarget,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import type { Scheduler } from '../scheduler.js';
import { Violation } from '../violation.js';
import { CALL } from './changing-source.js';
import { attempt } from './steps.js';

const { kv, lease } = SERVICES;
const LOCK = Buffer.from('k-lock');
const IS_FREE = Compare.create({
  key: LOCK,
  target: Compare_CompareTarget.CREATE,
  targetUnion: { $case: 'createRevision', value: 0 },
});
/** A holder relies on this many ms of each second of its TTL, because clocks drift. */
const TRUSTED_MILLIS = 900;

/** Clients that take one lock. No two may believe at the same time that they hold it. */
export class LockHolders {
  readonly #scheduler: Scheduler;
  readonly #heldUntil = new Map<string, number>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Returns the lease that holds the lock, or undefined if the client did not get it. */
  async take(name: string, caller: RpcCaller, TTL: number): Promise<bigint | undefined> {
    const asked = this.#scheduler.now;
    const granted = await attempt(caller.call(lease.leaseGrant, { TTL }, CALL));
    if (granted === undefined) return undefined;
    const success = [operation.put({ key: LOCK, lease: granted.ID })];
    const taken = await attempt(caller.call(kv.txn, { compare: [IS_FREE], success }, CALL));
    if (taken?.succeeded !== true) return undefined;
    this.#hold(name, asked + TRUSTED_MILLIS * TTL);
    return granted.ID;
  }

  /** Renews the lease as etcd's clients do, until the given time. */
  async keep(name: string, caller: RpcCaller, id: bigint, TTL: number, end: number): Promise<void> {
    while (this.#scheduler.now < end) {
      await this.#scheduler.sleep((1000 * TTL) / 3);
      const asked = this.#scheduler.now;
      const renewed = await attempt(keepAliveOnce(caller, id, CALL));
      if (renewed !== undefined) this.#hold(name, asked + TRUSTED_MILLIS * TTL);
    }
  }

  #hold(name: string, until: number): void {
    const { now } = this.#scheduler;
    this.#heldUntil.set(name, until);
    const holders = [...this.#heldUntil].filter(([, end]) => end > now).map(([each]) => each);
    if (holders.length > 1) throw new Violation('one holder of a lock', holders.join(' and '));
  }
}
