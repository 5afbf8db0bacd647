import type { Chronicle } from './chronicle.js';
import type { SimulatedClient } from './client.js';
import { sendOperation } from './connection.js';
import type { SimulatedMember } from './member.js';
import { GOOD_NETWORK, type SimulatedNetwork } from './network.js';
import { Violation } from './violation.js';

const KEY = 'lease/held';
const TTL_SECONDS = 3;
const RENEWAL_MILLIS = 300;
/** The lease may end if this many renewals in a row cannot reach a majority. */
const MOST_MISSED = 3;

export interface LeaseHolderOptions {
  readonly client: SimulatedClient;
  readonly network: SimulatedNetwork;
  readonly chronicle: Chronicle;
  readonly members: () => readonly SimulatedMember[];
}

/**
 * A client that keeps a lease alive at all members whose disks work, and checks that the lease does
 * not end while a majority gets the renewals.
 */
export class LeaseHolder {
  readonly #options: LeaseHolderOptions;
  /** For how long the lease was checked, in virtual ms. */
  heldMillis = 0;

  constructor(options: LeaseHolderOptions) {
    this.#options = options;
  }

  /** @throws Violation */
  async work(until: number): Promise<void> {
    const { network, chronicle, members } = this.#options;
    const { scheduler } = network;
    const lease = await this.#acquire(until);
    if (lease === undefined) return;
    let checked = chronicle.entries.length;
    for (let missed = 0; missed < MOST_MISSED && scheduler.now < until;) {
      const healthy = members().filter(({ isServing, disk }) => isServing && !disk.isHung);
      for (const member of healthy) {
        void sendOperation(network, member, { kind: 'keepAlive', lease }, RENEWAL_MILLIS);
      }
      missed = this.#reachesMajority(healthy) ? 0 : missed + 1;
      await scheduler.sleep(RENEWAL_MILLIS);
      this.heldMillis += RENEWAL_MILLIS;
      for (const { events, time } of chronicle.entries.slice(checked)) {
        if (!events.some(({ key, keyValue }) => key === KEY && keyValue === undefined)) continue;
        throw new Violation(
          'leases',
          `lease ${lease} ended at ${time.toFixed(1)}, although a majority got its renewals`,
        );
      }
      checked = chronicle.entries.length;
    }
  }

  #reachesMajority(healthy: readonly SimulatedMember[]): boolean {
    const { network, members } = this.#options;
    const isLeaderStarting = members().some(({ local, isReady }) => local?.isLeader && !isReady);
    return (
      2 * healthy.length > members().length &&
      !isLeaderStarting &&
      network.conditions.maxDelayMillis === GOOD_NETWORK.maxDelayMillis
    );
  }

  /** Returns a lease with a key, both made within the time between two renewals. */
  async #acquire(until: number): Promise<bigint | undefined> {
    const { client, network, members } = this.#options;
    const { scheduler } = network;
    for (let lease = 1n << 50n; scheduler.now < until; lease++) {
      await scheduler.sleep(RENEWAL_MILLIS);
      const member = members().find(({ isServing }) => isServing);
      if (member === undefined) continue;
      const grant = await client.send({ kind: 'grant', lease, ttlSeconds: TTL_SECONDS }, member);
      if (grant.outcome.kind !== 'answered' || grant.end - grant.start > RENEWAL_MILLIS) continue;
      const put = await client.send({ kind: 'put', key: KEY, value: 'held', lease }, member);
      // A put without an answer may still replace the key later.
      const isHeld = put.outcome.kind === 'answered' && put.end - grant.start <= RENEWAL_MILLIS;
      return isHeld ? lease : undefined;
    }
    return undefined;
  }
}
