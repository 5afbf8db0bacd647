import { doublingMillis } from '../../../base/backoff.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { pause } from '../../../base/platform/time/pause.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { isEtcdError, RpcError } from '../../../protocol/proto/errors.js';
import {
  type RangeRequest,
  type RangeResponse,
  ResponseHeader,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  type KeyPage,
  type PageRequest,
  pageOfResponse,
  rangeRequestOf,
} from '../../sources/source.js';
import { SideError, type SideName } from './errors.js';

/** The pause before a call is repeated doubles from the first value to the second. */
const MIN_PAUSE_MILLIS = 50;
const MAX_PAUSE_MILLIS = 2000;
/**
 * The time limit of a repeated call doubles up to this multiple, because the call may simply need
 * longer, as when it reads many keys.
 */
const MAX_TIMEOUT_FACTOR = 16;
/**
 * Without `waitsForever`, a failed call is no longer repeated once this multiple of `timeoutMillis`
 * has passed since its first attempt.
 */
const PATIENT_CALLS = 2;
/** Number of calls that {@link eachOf} makes at the same time. */
const OPEN_CALLS = 32;

export interface SideOptions {
  readonly clock: Clock;
  /** Time limit of the first attempt of a call. */
  readonly timeoutMillis: number;
  /** Whether a call is repeated for as long as the cluster does not answer. */
  readonly waitsForever: boolean;
  /** Ends all calls, which then throw its reason. */
  readonly signal: AbortSignal;
  readonly notify: (line: string) => void;
}

/**
 * One of the two clusters of `make-mirror`: its source or its destination. Calls through this class
 * are repeated during an outage, and their errors say which of the two clusters has failed.
 */
export class Side {
  readonly name: SideName;
  readonly client: Client;
  readonly options: SideOptions;
  #isOutageTold = false;

  constructor(name: SideName, client: Client, options: SideOptions) {
    this.name = name;
    this.client = client;
    this.options = options;
  }

  /**
   * Makes a call, and repeats it while no answer arrives. An attempt without an answer may have had
   * its effect.
   * @throws SideError
   */
  async call<T>(work: (client: Client, options: CallOptions) => Promise<T>): Promise<T> {
    const { clock, timeoutMillis: first, waitsForever, signal } = this.options;
    const end = clock.monotonicMillis() + PATIENT_CALLS * first;
    for (let failures = 0; ; failures++) {
      const timeoutMillis = doublingMillis(first, MAX_TIMEOUT_FACTOR * first, failures);
      try {
        const result = await work(this.client, { timeoutMillis, signal, expected: 'any' });
        this.#isOutageTold = false;
        return result;
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof RpcError)) throw error;
        const mayPass = isUnanswered(error) || isEtcdError(error, 'RequestTooManyRequests');
        const isPatient = waitsForever || clock.monotonicMillis() < end;
        if (!mayPass || !isPatient) throw new SideError(this.name, error);
        await this.waitAfter(error, failures);
      }
    }
  }

  /** Pauses after a failure that may pass. Tells the user once for each outage. */
  async waitAfter(error: unknown, earlierFailures: number): Promise<void> {
    if (!this.#isOutageTold)
      this.options.notify(`waiting for the ${this.name}: ${errorText(error)}`);
    this.#isOutageTold = true;
    await pause(doublingMillis(MIN_PAUSE_MILLIS, MAX_PAUSE_MILLIS, earlierFailures), this.options);
  }

  range(request: Partial<RangeRequest>): Promise<RangeResponse> {
    return this.call(({ kv }, options) => kv.range(request, options));
  }

  async page(request: PageRequest): Promise<KeyPage> {
    return pageOfResponse(request, await this.range(rangeRequestOf(request)));
  }

  /**
   * Returns the cluster's id and its current revision.
   * @param key any key that the user may read
   */
  async header(key: Buffer): Promise<ResponseHeader> {
    return (await this.range({ key, countOnly: true })).header ?? ResponseHeader.create();
  }

  /** Returns the TTL that a lease was granted with, or undefined if there is no such lease. */
  async leaseSeconds(ID: bigint): Promise<number | undefined> {
    const answer = await this.call(({ lease }, options) => lease.timeToLive({ ID }, options));
    return answer.grantedTTL > 0 ? answer.grantedTTL : undefined;
  }

  /** Returns the keys of a lease, or undefined if there is no such lease. */
  async leaseKeys(ID: bigint): Promise<Buffer[] | undefined> {
    const request = { ID, keys: true };
    const answer = await this.call(({ lease }, options) => lease.timeToLive(request, options));
    return answer.grantedTTL > 0 ? answer.keys : undefined;
  }
}

/** Runs `work` for each item, several at a time. After a failure it starts no more of them. */
export async function eachOf<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const rest = items.values();
  const failures: unknown[] = [];
  const workOnRest = async (): Promise<void> => {
    for (const item of rest) {
      if (failures.length > 0) return;
      await work(item).catch((error: unknown) => failures.push(error));
    }
  };
  await Promise.all(Array.from({ length: Math.min(OPEN_CALLS, items.length) }, workOnRest));
  if (failures.length > 0) throw failures[0];
}
