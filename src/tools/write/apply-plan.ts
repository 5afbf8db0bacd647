import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import {
  bulkWrite,
  type GuardedWrite,
  type WriteOutcome,
  type WriteResult,
} from '../../client/bulk-write.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { Packer } from '../../client/packer.js';
import { operation } from '../../client/transactions.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';

/** The written keys are checked and forgotten when there are this many. */
const MAX_UNCHECKED_KEYS = 250_000;
/** Estimated size of a read without its key. */
const READ_BYTES = 20;

/**
 * What has become of a key, besides the results of a write:
 * - `kept`: it differs, and the plan leaves it as it is;
 * - `object`: it is a Kubernetes object, which needs the order of a restore of objects;
 * - `bitmap`: it records what Kubernetes has allocated, and an old one would free what is in use;
 * - `changed-again`, `deleted-again`: it was `written`, but the check has found it otherwise.
 */
export type KeyResult =
  | WriteResult
  | 'kept'
  | 'object'
  | 'bitmap'
  | 'changed-again'
  | 'deleted-again';

export interface KeyOutcome {
  readonly key: Buffer;
  readonly result: KeyResult;
  /** Only in a dry run, for a key that would be `written`. */
  readonly change?: 'created' | 'replaced' | 'deleted';
}

/** A part of a plan. */
export interface PlanBatch {
  readonly writes: readonly GuardedWrite[];
  /** The keys that differ and are not written. */
  readonly leftOut?: readonly KeyOutcome[];
}

/** What is to be written, from a source of keys or from a file. */
export interface WritePlan {
  /** @param current reads a key of the cluster */
  batches(current: (key: Buffer) => Promise<KeyValue | undefined>): AsyncIterable<PlanBatch>;
  /** Whether a key whose lease the cluster lacks is written without it. Otherwise it is left out. */
  readonly dropsLostLeases: boolean;
  /** Returns the TTL with which a lease that the cluster lacks is granted, if there is one. */
  readonly leaseSeconds?: ((id: bigint) => Promise<number | undefined>) | undefined;
  /** Throws if what was read may be wrong. It is called before the first write. */
  readonly requireSound?: (() => Promise<void>) | undefined;
}

/** The progress counts written keys. Its total is not known, and therefore 0. */
export interface ApplyOptions extends OperationOptions {
  readonly client: {
    readonly kv: Pick<Client['kv'], 'range' | 'txn'>;
    readonly lease: Pick<Client['lease'], 'timeToLive' | 'grant'>;
  };
  /** Whether to find the outcomes without changing anything. Default: false. */
  readonly isDryRun?: boolean | undefined;
  /** Returns the options of a call that starts now. */
  readonly callOptions?: (() => CallOptions) | undefined;
  /** Gets the outcome of every key of the plan, and a second one if the check finds a change. */
  readonly onOutcomes?: ((outcomes: readonly KeyOutcome[]) => void | Promise<void>) | undefined;
}

export interface ApplyResult {
  readonly counts: Record<KeyResult, number>;
  /** Undefined if the plan grants no leases. */
  readonly grantedLeases: number | undefined;
}

/**
 * Carries out a plan, and then checks that the written keys are still there. A key that another
 * client has changed since the plan was made is left alone. An interrupted run can be repeated.
 * @throws RpcError, and the errors of the plan's source
 */
export function applyPlan(plan: WritePlan, options: ApplyOptions): Promise<ApplyResult> {
  return runStep('writing', options, (report) => new Application(plan, options).run(report));
}

function outcomeOf({ write: { key, content }, result, exists }: WriteOutcome): KeyOutcome {
  if (result !== 'written' || exists === undefined) return { key, result };
  return { key, result, change: content ? (exists ? 'replaced' : 'created') : 'deleted' };
}

class Application {
  readonly #plan: WritePlan;
  readonly #options: ApplyOptions;
  readonly #counts: Record<KeyResult, number> = {
    written: 0,
    unchanged: 0,
    newer: 0,
    'no-lease': 0,
    'too-large': 0,
    kept: 0,
    object: 0,
    bitmap: 0,
    'changed-again': 0,
    'deleted-again': 0,
  };
  /** The mod_revision that each written key should have; 0 if it was deleted. */
  readonly #unchecked = new Map<KeyText, number>();
  #grantedLeases = 0;

  constructor(plan: WritePlan, options: ApplyOptions) {
    this.#plan = plan;
    this.#options = options;
  }

  async run(report: (done: number, total: number) => void): Promise<ApplyResult> {
    const { client, isDryRun = false } = this.#options;
    const { dropsLostLeases, leaseSeconds } = this.#plan;
    if (!isDryRun) await this.#plan.requireSound?.();
    const transactions = bulkWrite(this.#writes(), {
      kv: client.kv,
      lease: client.lease,
      isDryRun,
      dropsLostLeases,
      callOptions: () => this.#callOptions(),
      supplyLease: (id) => this.#grant(id),
    });
    for await (const outcomes of transactions) {
      await this.#tell(outcomes.map(outcomeOf));
      for (const { write, result, revision } of isDryRun ? [] : outcomes) {
        if (result === 'written')
          this.#unchecked.set(keyText(write.key), write.content ? revision : 0);
      }
      report(this.#counts.written, 0);
      if (this.#unchecked.size >= MAX_UNCHECKED_KEYS) await this.#check();
    }
    await this.#check();
    return { counts: this.#counts, grantedLeases: leaseSeconds && this.#grantedLeases };
  }

  async *#writes(): AsyncGenerator<readonly GuardedWrite[]> {
    const { kv } = this.#options.client;
    const current = async (key: Buffer) => (await kv.range({ key }, this.#callOptions())).kvs[0];
    for await (const { writes, leftOut = [] } of this.#plan.batches(current)) {
      this.#options.signal?.throwIfAborted();
      await this.#tell(leftOut);
      yield writes;
    }
  }

  /** Finds the written keys that another client, or the end of their lease, has changed since. */
  async #check(): Promise<void> {
    const checks = new Packer().results([[...this.#unchecked]], {
      sizeOf: ([key]) => ({ operations: 1, bytes: READ_BYTES + key.length }),
      send: async (some) => {
        this.#options.signal?.throwIfAborted();
        const success = some.map(([key]) =>
          operation.range({ key: keyBytes(key), keysOnly: true }),
        );
        const options = { ...this.#callOptions(), expected: 'any' } as const;
        const { responses } = await this.#options.client.kv.txn({ success }, options);
        return some.flatMap(([key, expected], index): KeyOutcome[] => {
          const read = responses[index]?.response;
          const found = (read?.$case === 'responseRange' && read.value.kvs[0]?.modRevision) || 0;
          if (found === expected) return [];
          const result = found === 0 ? 'deleted-again' : 'changed-again';
          return [{ key: keyBytes(key), result }];
        });
      },
    });
    for await (const outcomes of checks) await this.#tell(outcomes);
    this.#unchecked.clear();
  }

  /** Grants a lease with its id and whole TTL, as the restore of a snapshot does. */
  async #grant(ID: bigint): Promise<boolean> {
    const { client, isDryRun } = this.#options;
    const TTL = await this.#plan.leaseSeconds?.(ID);
    if (TTL === undefined) return false;
    try {
      const options = { ...this.#callOptions(), expected: 'LeaseExist' } as const;
      if (!isDryRun) await client.lease.grant({ ID, TTL }, options);
    } catch (error) {
      // The client repeats a grant whose answer was lost.
      if (!isEtcdError(error, 'LeaseExist')) throw error;
    }
    this.#grantedLeases++;
    return true;
  }

  async #tell(outcomes: readonly KeyOutcome[]): Promise<void> {
    for (const { result } of outcomes) this.#counts[result]++;
    if (outcomes.length > 0) await this.#options.onOutcomes?.(outcomes);
  }

  #callOptions(): CallOptions {
    return this.#options.callOptions?.() ?? {};
  }
}
