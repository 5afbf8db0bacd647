import { counted } from '../../base/counted.js';
import { requireNoShortfall, type Shortfall, type ShortfallKind } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import type { WriteResult } from '../../client/bulk-write.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { RestorePlan } from '../kubernetes/objects/object-restore-plan.js';
import type { RestoreResult } from '../kubernetes/objects/object-writer.js';
import type { Removal } from './remote-copies.js';
import { type Remedies, stopsPlan, type WritePolicy, withRemedy } from './write-policy.js';

/*
 * What can become of a key in a write, and the report in which `apply-plan.ts` collects that. The
 * commands print the report, and then call its `requireComplete`.
 */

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
  denied: 'may not be written by this user',
  object: 'is a Kubernetes object, which must be restored in dependency order',
  bitmap: 'stays as it is, because it records the addresses and ports that are in use now',
  'changed-again': 'was written, but another client has changed it again',
  'deleted-again': 'was written, but has been deleted again',
};

export type KeyResult = WriteResult | keyof typeof REASONS;
export type Reasons = Readonly<Partial<Record<KeyResult, string>>>;

/** The ways in which a source may lack keys, although what it has is not damaged. */
const INCOMPLETE: readonly ShortfallKind[] = [
  'missing-in-log',
  'lost-changes',
  'unread',
  'unconfirmed',
];

const CONFLICTS: readonly KeyResult[] = ['kept', 'newer', 'held', 'changed-again'];

export interface PlannedWrite extends Removal {
  /**
   * Whether the write skips the checks for Kubernetes objects in `object-writes.ts`, because the
   * plan has made its own checks or the user has waived them.
   */
  readonly isChecked?: boolean | undefined;
  /** Whether the key is deleted because a copy has taken its place, also in its lease. */
  readonly isMove?: boolean | undefined;
  /** For a deletion: the outcome if the key is gone already, where that is not as good. */
  readonly ifGone?: KeyOutcome | undefined;
  /** The key as wanted and as it is now, from which a dry run can show the changed fields. */
  readonly sides?: Readonly<Record<'wanted' | 'current', KeyValue | undefined>> | undefined;
}

export interface KeyOutcome extends Pick<PlannedWrite, 'key' | 'sides'> {
  readonly result: KeyResult;
  /**
   * Why the key is not as wanted. If a plan gives no reason, the one in {@link REASONS} is used.
   */
  readonly reason?: string | undefined;
  /** The revision at which the key was found `written` or `unchanged`. */
  readonly revision?: number | undefined;
  /** Only in a dry run, for a key that would be `written`. */
  readonly change?: 'created' | 'replaced' | 'deleted' | undefined;
  /** The live lease to which the key belonged, if the write has detached the key from it. */
  readonly takenFrom?: bigint | undefined;
}

/** A planned restore of Kubernetes objects. */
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
  /** Undefined if none were asked for or granted. */
  grantedLeases: number | undefined;
  /** The shortfalls that are not the outcome of one key: those of the source, and of objects. */
  readonly found: Shortfall[] = [];
  /** The questions that a dry run has left open, each of which begins with "whether". */
  readonly unchecked = new Set<string>();
  /** Whether the plan was not begun, because it had a shortfall that the user has to decide on. */
  isStopped = false;
  /** Whether a write has failed in a way that leaves open whether it was applied. */
  hasLostAnswer = false;
  /** The command line that takes the writes back. */
  undo: string | undefined;
  readonly #counts = new Map<KeyResult, number>();
  readonly #policy: WritePolicy;
  readonly #remedies: Remedies;

  constructor(isDryRun: boolean, policy: WritePolicy, remedies: Remedies) {
    this.isDryRun = isDryRun;
    this.#policy = policy;
    this.#remedies = remedies;
  }

  /** The number of keys and objects that were written or deleted. */
  get written(): number {
    return this.count('written') + this.writtenObjects;
  }

  /** Whether everything is as the plan wanted. */
  get isComplete(): boolean {
    return this.notWritten.length === 0 && this.found.length === 0;
  }

  /** What is left undone, without what the user has accepted. */
  get shortfalls(): Shortfall[] {
    return writeShortfalls(this, this.#policy, this.#remedies);
  }

  /** For the report of a dry run: whether a real run would not begin. */
  get wouldStop(): boolean {
    return this.shortfalls.some((each) => stopsPlan(each, this.#policy));
  }

  /** @throws ShortfallError if there is a shortfall */
  requireComplete(): void {
    const wouldBe = this.isDryRun && this.wouldStop ? 'nothing would be written' : undefined;
    requireNoShortfall(this.shortfalls, this.isStopped ? 'nothing was written' : wouldBe);
  }

  /** Turns the report of a dry run into that of a real run that has not begun. */
  stopped(): WriteReport {
    const report = new WriteReport(false, this.#policy, this.#remedies);
    report.isStopped = true;
    report.grantedLeases = this.grantedLeases && 0;
    report.found.push(...this.found);
    report.notWritten.push(...this.notWritten);
    for (const [result, count] of this.#counts)
      if (result !== 'written') report.#counts.set(result, count);
    const result = { restored: [], replaced: [], failed: [] };
    report.objects.push(...this.objects.map((each) => ({ ...each, result, isComplete: false })));
    return report;
  }

  /** Counts the keys with one of these results. The restores in `objects` are not included. */
  count(...results: readonly KeyResult[]): number {
    return results.reduce((sum, result) => sum + (this.#counts.get(result) ?? 0), 0);
  }

  add(outcome: KeyOutcome): void {
    this.#counts.set(outcome.result, this.count(outcome.result) + 1);
    if (outcome.result in REASONS) this.addNotWritten(outcome);
  }

  /** Lists a key as not written, without counting it. */
  addNotWritten({ key, result, reason }: KeyOutcome): void {
    // The key is copied, because as a slice of a large response it would keep all of that in
    // memory.
    if (this.notWritten.length < MAX_NAMED_KEYS)
      this.notWritten.push({ key: Buffer.from(key), result, reason });
  }
}

/** Returns the shortfalls of a report that the policy does not settle. */
function writeShortfalls(
  report: WriteReport,
  policy: WritePolicy,
  remedies: Remedies,
): Shortfall[] {
  const found: Shortfall[] = [];
  const add = (kind: ShortfallKind, results: readonly KeyResult[], what: string, hint?: string) => {
    const count = report.count(...results);
    if (count === 0) return;
    const first = report.notWritten.find(({ result }) => results.includes(result));
    const example = first ? ` (${shownKey(first.key)}${count > 1 ? ', ...' : ''})` : '';
    found.push({ kind, text: `${what}: ${counted(count, 'key')}${example}`, hint });
  };
  const remedy = policy.overwrites
    ? 'a client has changed them meanwhile; stop that, and repeat the command'
    : remedies.conflict;
  if (!policy.keepsExisting) add('conflict', CONFLICTS, 'in conflict', remedy);
  if (policy.lostLeases !== 'skip')
    add('lost-lease', ['no-lease'], 'the lease is gone', remedies.lostLease);
  add(
    'not-written',
    ['too-large'],
    'too large to be written',
    "raise the server's --max-request-bytes and, above 2 MiB, that of this command; then repeat it",
  );
  add(
    'not-written',
    ['deleted-again'],
    'deleted again',
    'a client is still deleting keys, or their lease has ended; stop that, and repeat the command',
  );
  add(
    'not-written',
    ['denied'],
    'not permitted to this user',
    'a real run would fail when it comes to such a key',
  );
  add('not-written', ['refused', 'object'], 'not written');
  for (const each of report.found) {
    if (each.kind === 'conflict') {
      if (!policy.keepsExisting) found.push(withRemedy(each, remedies.conflict));
    } else if (!INCOMPLETE.includes(each.kind)) found.push(each);
    else if (!policy.allowsIncomplete) found.push(withRemedy(each, remedies.incomplete));
  }
  return found;
}
