import type { Random } from '../../src/base/platform/random/random.js';
import { sendOperation } from './connection.js';
import type { SimulatedMember } from './member.js';
import type { SimulatedNetwork } from './network.js';
import type { Operation, OperationRecord, Step } from './operations.js';
import type { Profile } from './profile.js';

/** How long a client waits for a response, in ms. */
const TIMEOUT_MILLIS = 2500;
/** One operation in this many is large, if the profile has large operations. */
const LARGE_IN = 20;
/** Time to live of a lease that does not expire during any run. */
export const LONG_TTL_SECONDS = 100_000;

export interface ClientOptions {
  readonly name: string;
  readonly profile: Profile;
  readonly network: SimulatedNetwork;
  readonly random: Random;
  readonly members: () => readonly SimulatedMember[];
  readonly records: OperationRecord[];
}

/** A client that sends one operation after another, each to a member of its choice. */
export class SimulatedClient {
  readonly #options: ClientOptions;
  /** The values that the client believes the keys have. */
  readonly #known = new Map<string, string>();
  readonly #leases: bigint[] = [];
  #member: SimulatedMember | undefined;
  #count = 0;
  #revision = 1;

  constructor(options: ClientOptions) {
    this.#options = options;
  }

  /** Sends operations until the given virtual time. */
  async work(until: number): Promise<void> {
    const { profile, network, random } = this.#options;
    while (network.scheduler.now < until) {
      await network.scheduler.sleep(random.float() * profile.thinkMillis);
      await this.send(this.#next(), this.#choose());
    }
  }

  /** Sends one operation and records its outcome. */
  async send(
    operation: Operation,
    member: SimulatedMember,
    timeoutMillis = TIMEOUT_MILLIS,
  ): Promise<OperationRecord> {
    const { name, network, records } = this.#options;
    const { scheduler } = network;
    const record: OperationRecord = {
      client: name,
      operation,
      start: scheduler.now,
      end: Number.POSITIVE_INFINITY,
      outcome: { kind: 'unknown' },
    };
    records.push(record);
    record.outcome = await sendOperation(network, member, operation, timeoutMillis);
    record.end = scheduler.now;
    this.#learn(record);
    return record;
  }

  /**
   * Chooses a member. Usually keeps the previous member. Otherwise picks a random member,
   * preferring those that serve clients.
   */
  #choose(): SimulatedMember {
    const { random, members } = this.#options;
    const all = members();
    if (this.#member?.isServing && random.integer(4) > 0) return this.#member;
    const serving = all.filter(({ isServing }) => isServing);
    const from = serving.length > 0 && random.integer(8) > 0 ? serving : all;
    this.#member = from[random.integer(from.length)] as SimulatedMember;
    return this.#member;
  }

  #learn({ operation, outcome }: OperationRecord): void {
    if (operation.kind === 'put' && outcome.kind === 'answered') {
      this.#known.set(operation.key, operation.value);
    }
    if (operation.kind === 'range' && operation.end === '' && outcome.kind === 'answered') {
      const value = /=(.*)\(/.exec(outcome.answer.content)?.[1];
      if (value === undefined) this.#known.delete(operation.key);
      else this.#known.set(operation.key, value);
    }
    if (operation.kind === 'grant') this.#leases.push(operation.lease);
    if (outcome.kind === 'answered') {
      this.#revision = Math.max(this.#revision, outcome.answer.revision);
    }
  }

  #next(): Operation {
    const { random, profile } = this.#options;
    if (profile.keysAtOnce > 0 && random.integer(LARGE_IN) === 0) return this.#large();
    if (random.integer(100) < profile.readShare) return this.#read();
    const roll = random.integer(100);
    if (profile.usesLeases && roll < 30) return this.#leaseOperation();
    if (profile.usesCompaction && roll < 36) {
      return { kind: 'compact', revision: Math.max(1, this.#revision - random.integer(10)) };
    }
    if (roll < 65) return this.#put(this.#key(), 0n);
    if (roll < 75) {
      const key = this.#key();
      return { kind: 'delete', key, end: random.integer(4) === 0 ? 'k~' : '' };
    }
    return roll < 88 ? this.#swap() : this.#move();
  }

  /** Returns an operation so large that members need many turns of the event loop to apply it. */
  #large(): Operation {
    const { random, profile } = this.#options;
    if (random.integer(2) === 0) return { kind: 'delete', key: 'l/', end: 'l0' };
    const lease = random.integer(2) === 0 ? (this.#leases.at(-1) ?? 0n) : 0n;
    // Keys below `lease/all/` are deleted only when their lease ends, so their deletion shows when
    // the lease ended.
    const prefix = lease === 0n ? 'l/' : 'lease/all/';
    const success = Array.from({ length: profile.keysAtOnce }, (_, at) =>
      this.#put(prefix + at, lease),
    );
    return { kind: 'txn', conditions: [], success, failure: [] };
  }

  #read(): Operation {
    const { random } = this.#options;
    const isAll = random.integer(4) === 0;
    return {
      kind: 'range',
      key: isAll ? 'k' : this.#key(),
      end: isAll ? 'm' : '',
      isSerializable: random.integer(5) === 0,
      revision: random.integer(10) === 0 ? Math.max(1, this.#revision - random.integer(5)) : 0,
    };
  }

  #put(key: string, lease: bigint): Extract<Operation, { kind: 'put' }> {
    return { kind: 'put', key, value: this.#value(), lease };
  }

  /** Returns a compare-and-swap of one key. */
  #swap(): Operation {
    const key = this.#key();
    return {
      kind: 'txn',
      conditions: [{ key, value: this.#known.get(key) }],
      success: [this.#put(key, 0n)],
      failure: [{ kind: 'range', key, end: '' }],
    };
  }

  /** Returns a transaction on several keys. */
  #move(): Operation {
    const { random } = this.#options;
    const [from, to] = [this.#key(), this.#key()];
    const success: Step[] = [{ kind: 'range', key: from, end: '' }, this.#put(to, 0n)];
    if (from !== to) success.push({ kind: 'delete', key: from });
    success.push({ kind: 'range', key: 'k', end: 'l' });
    return {
      kind: 'txn',
      conditions: [{ key: from, value: this.#known.get(from) }],
      success,
      failure: random.integer(2) === 0 ? [this.#put(this.#key(), 0n)] : [],
    };
  }

  #leaseOperation(): Operation {
    const { random } = this.#options;
    const lease = this.#leases[random.integer(this.#leases.length)];
    const roll = random.integer(10);
    if (lease === undefined || roll < 2) {
      const ttlSeconds = random.integer(2) === 0 ? LONG_TTL_SECONDS : 1 + random.integer(3);
      return { kind: 'grant', lease: BigInt(1 + random.integer(2 ** 40)), ttlSeconds };
    }
    // Keep leases in this list for a while after they have ended, so that some puts use a lease
    // that no longer exists.
    if (this.#leases.length > 4) this.#leases.shift();
    if (roll < 7) return this.#put(`lease/${random.integer(4)}`, lease);
    return roll < 8 ? { kind: 'revoke', lease } : { kind: 'keepAlive', lease };
  }

  #key(): string {
    const { random, profile } = this.#options;
    return `k${random.integer(profile.keys)}`;
  }

  #value(): string {
    return `${this.#options.name}.${this.#count++}`.padEnd(this.#options.profile.valueBytes, '_');
  }
}
