import type { ConditionalWrite, WriteResult } from '../../client/bulk-write.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { RestorePlan } from '../kubernetes/objects/object-restore-plan.js';
import type { RestoreResult } from '../kubernetes/objects/object-writer.js';

/** A report names at most this many of the keys that are not as wanted. */
export const MAX_NAMED_KEYS = 10_000;

/** Why a key is not as wanted, as the rest of a sentence that begins with the key. */
export const REASONS = {
  kept: 'has another value or lease, and stays as it is',
  newer: 'was changed meanwhile',
  held: 'belongs to a live lease, and stays with it',
  refused: 'cannot be written safely',
  'no-lease': 'had a lease that has ended',
  'too-large': 'is too large for the server',
  object: 'is a Kubernetes object, which needs the order of a restore of objects',
  bitmap: 'stays as it is, because it records the addresses and ports that are in use now',
  'changed-again': 'was written, but another client has changed it again',
  'deleted-again': 'was written, but has been deleted again',
};

export type KeyResult = WriteResult | keyof typeof REASONS;
export type Reasons = Readonly<Partial<Record<KeyResult, string>>>;

export interface PlannedWrite extends ConditionalWrite {
  /** Whether the rules for Kubernetes objects have been applied, or the user has waived them. */
  readonly isChecked?: boolean | undefined;
  /** Lets a printer describe the change. */
  readonly sides?: Readonly<Record<'wanted' | 'current', KeyValue | undefined>> | undefined;
}

export interface KeyOutcome extends Pick<PlannedWrite, 'key' | 'sides'> {
  readonly result: KeyResult;
  /** The operation gives one to every key that is not as wanted. */
  readonly reason?: string | undefined;
  /** The revision at which the key was found `written` or `unchanged`. */
  readonly revision?: number | undefined;
  /** Only in a dry run, for a key that would be `written`. */
  readonly change?: 'created' | 'replaced' | 'deleted' | undefined;
  /** The live lease that has lost the key. */
  readonly takenFrom?: bigint | undefined;
}

export interface ObjectPlan {
  /** The name of the source. */
  readonly source: string;
  readonly plan: RestorePlan;
}

export interface ObjectReport extends ObjectPlan {
  /** Undefined for a dry run. */
  readonly result: RestoreResult | undefined;
  readonly isComplete: boolean;
}

/** What a write operation has done so far, or would do. */
export class WriteReport {
  readonly isDryRun: boolean;
  readonly notWritten: KeyOutcome[] = [];
  readonly objects: ObjectReport[] = [];
  writtenObjects = 0;
  /** Undefined if the plan grants no leases. */
  grantedLeases: number | undefined;
  /** Whether keys may be missing from the plan, because its source does not show them. */
  mayLackKeys = false;
  /** The command line that takes the writes back. */
  undo: string | undefined;
  readonly #counts = new Map<KeyResult, number>();

  constructor(isDryRun: boolean) {
    this.isDryRun = isDryRun;
  }

  /** The number of keys and objects that were written or deleted. */
  get written(): number {
    return this.count('written') + this.writtenObjects;
  }

  /** Whether everything is as the plan wanted. */
  get isComplete(): boolean {
    const lacksObjects = this.objects.some(({ isComplete }) => !isComplete);
    return this.notWritten.length === 0 && !lacksObjects && !this.mayLackKeys;
  }

  /** Counts the keys with one of these results, without the `objects`. */
  count(...results: readonly KeyResult[]): number {
    return results.reduce((sum, result) => sum + (this.#counts.get(result) ?? 0), 0);
  }

  add(outcome: KeyOutcome): void {
    this.#counts.set(outcome.result, this.count(outcome.result) + 1);
    if (outcome.result in REASONS) this.name(outcome);
  }

  name({ key, result, reason }: KeyOutcome): void {
    // The key may be a slice of a large response.
    if (this.notWritten.length < MAX_NAMED_KEYS)
      this.notWritten.push({ key: Buffer.from(key), result, reason });
  }
}
