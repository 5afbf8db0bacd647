import { EMPTY_BYTES } from '../../base/bytes.js';
import type { OperationOptions } from '../../base/operation.js';
import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import { ToolError } from '../../base/tool-error.js';
import { unknownOptions } from '../../base/unknown-options.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { revealed } from '../decoding/secret-value.js';
import { revealedChange } from '../read/change-facts.js';
import { diffQuestion } from '../read/diff-question.js';
import { historyQuestion } from '../read/history-question.js';
import { read } from '../read/read.js';
import { isJoined } from '../sources/abilities.js';
import { Completeness, requireLastChanges } from '../sources/completeness.js';
import { spanText } from '../sources/gaps.js';
import { openSource } from '../sources/open/open-source.js';
import type { SourceRange } from '../sources/source.js';
import { applyPlan } from '../write/apply-plan.js';
import { planState, type StatePlan } from '../write/state-plan.js';
import { WriteCheck } from '../write/write-check.js';
import { policyOf, type Remedies, type WritePolicy } from '../write/write-policy.js';
import { exportedError } from './access.js';
import { partsOf, requireCurrent, type Source, type SourceParts } from './source.js';

/*
 * The functions of the public API `etcdkit/tools` that work on the keys of opened sources
 * (`source.ts`): listing changes, comparing two states, and restoring keys into a cluster.
 */

export interface HistoryOptions extends OperationOptions {
  /** Default: all keys of the source. */
  readonly key?: string | Uint8Array | undefined;
  /** The first revision. Default: the oldest one. */
  readonly from?: number | undefined;
  /**
   * Whether to yield the net difference across a gap, which is a range of revisions whose single
   * changes no source has. Default: only with `key`.
   */
  readonly netChanges?: boolean | undefined;
  /**
   * Called at the end for each range of revisions whose changes a compaction has removed. Without
   * it, such a range after the first revision is an error.
   */
  readonly onGap?: ((from: number, to: number) => void) | undefined;
}

/** A key before and after a change, or in two states. Undefined where it does not exist. */
export interface KeyDifference {
  readonly key: Buffer;
  readonly before: KeyValue | undefined;
  readonly after: KeyValue | undefined;
}

/** One change of a key. `before` is also undefined if a compaction has removed that version. */
export interface KeyChange extends KeyDifference {
  readonly revision: number;
  /** Set for the net difference across these revisions, whose single changes no source has. */
  readonly gap?: { readonly from: number; readonly to: number };
}

/**
 * Yields the changes up to the source's revision, oldest first. Of a directory or bucket, it reads
 * as many backups as it needs.
 * @throws ToolError, at the end if the changes may be wrong or incomplete; RpcError
 */
export async function* history(
  source: Source,
  options: HistoryOptions = {},
): AsyncGenerator<KeyChange> {
  const { from = 0, signal, onProgress, onGap, netChanges = options.key !== undefined } = options;
  const { source: keys, revision, prefix, opened, request, range: all } = partsOf(source);
  const range = options.key === undefined ? all : rangeOfKey(options.key, prefix);
  let store: Awaited<ReturnType<typeof openSource>> | undefined;
  try {
    // A source that was opened on a store of backups holds just one state. To read the changes
    // before that state, the store is opened again.
    if (opened.backup?.isChosen)
      store = await openSource({ ...request, signal, onProgress, readsChanges: true });
    const whole = (await store?.keys({ scope: range })) ?? keys;
    const reading = read(
      [whole],
      historyQuestion({ range, from, to: revision, signal, onProgress }),
    );
    for await (const { changes } of reading) {
      for (const { isDelete, keyValue, previous: before, gap } of changes.map(revealedChange)) {
        if (gap !== undefined && !netChanges) continue;
        const { key, modRevision } = keyValue;
        const after = isDelete ? undefined : keyValue;
        yield { key, revision: modRevision, before, after, ...(gap && { gap }) };
      }
    }
    const { summary, completeness } = await reading.result();
    completeness.refuse('damaged-file');
    const { compacted, gaps } = summary;
    const start = Math.max(1, from);
    const before = compacted >= start ? [{ from: start, to: compacted }] : [];
    for (const gap of [...before, ...gaps]) onGap?.(gap.from, gap.to);
    // Nothing can prove that a history goes on across a gap, so that doubt is a part of the gap.
    const doubts = gaps.length > 0 && isJoined(whole) ? whole.joinDoubts() : [];
    const isOfGap = ({ kind, text }: Shortfall): boolean =>
      kind === 'lost-changes' || doubts.some((doubt) => doubt.text === text);
    requireCurrent(new Completeness(completeness.shortfalls.filter((each) => !isOfGap(each))));
    // Without `from`, the caller has asked for the history from its oldest revision on.
    const unaccepted = onGap ? [] : [...(from > 0 ? before : []), ...gaps];
    requireNoShortfall(
      unaccepted.map(
        (gap): Shortfall => ({
          kind: 'lost-changes',
          text: `the changes of ${spanText(gap)} are not known`,
          hint: 'the option onGap accepts that',
        }),
      ),
    );
  } catch (error) {
    throw exportedError(opened.named(error), signal);
  } finally {
    await store?.close();
  }
}

/** @throws ToolError if the key is outside the prefix with which its source was opened */
function rangeOfKey(text: string | Uint8Array, prefix: Buffer): SourceRange {
  const key = Buffer.from(text);
  if (key.length === 0 || !prefix.equals(key.subarray(0, prefix.length))) {
    throw new ToolError('invalid-argument', 'the key is empty, or lacks the prefix of the source');
  }
  return { key, rangeEnd: EMPTY_BYTES };
}

/**
 * Yields the keys whose value or lease differs between two sources with the same prefix, in order.
 * @throws ToolError, at the end if the result may be wrong or incomplete; RpcError
 */
export async function* diff(
  before: Source,
  after: Source,
  { signal, onProgress }: OperationOptions = {},
): AsyncGenerator<KeyDifference> {
  const [left, right] = pairOf(before, after);
  try {
    const question = diffQuestion({
      scope: left.range,
      prefix: left.prefix,
      before: { state: { revision: left.revision } },
      after: { state: { revision: right.revision } },
      signal,
      onProgress,
    });
    const reading = read([left.source, right.source], question);
    for await (const batch of reading)
      yield* batch.map(({ key, before, after }) => ({
        key,
        before: before && revealed(before),
        after: after && revealed(after),
      }));
    requireCurrent((await reading.result()).completeness);
  } catch (error) {
    throw exportedError(left.opened.named(right.opened.named(error)), signal);
  }
}

export interface RestoreOptions {
  /** Whether keys that exist with another content are replaced. Default: false. */
  readonly overwrite?: boolean | undefined;
  /** Whether keys that exist with another content may stay as they are. Default: false. */
  readonly keepExisting?: boolean | undefined;
  /** Whether a source that may lack keys is restored all the same. Default: false. */
  readonly allowIncomplete?: boolean | undefined;
  /** Whether keys that only the cluster has are deleted. Default: false. */
  readonly deleteCreated?: boolean | undefined;
  /**
   * What to do with a key whose lease no longer exists in the cluster: `skip` the key, `drop` the
   * lease and write the key without one, or `grant` the lease again. Default: it is granted if the
   * source is of another cluster, and otherwise nothing is written.
   */
  readonly lostLeases?: 'skip' | 'drop' | 'grant' | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The result of {@link planRestore}. It can be applied as long as both of its sources are open. */
export interface RestorePlan {
  /** The revision of the cluster that was compared. Keys that change later are left alone. */
  readonly revision: number;
}

const APPLY_OPTIONS: readonly (keyof ApplyOptions)[] = [
  'dryRun',
  'onKey',
  'onTaken',
  'signal',
  'onProgress',
];

export interface ApplyOptions extends OperationOptions {
  /** Whether to report the outcomes without changing anything. Default: false. */
  readonly dryRun?: boolean | undefined;
  /**
   * Gets each key that differs. The outcome is `written` (or deleted), or says why the key is not
   * restored; see docs/reference/tools.md.
   */
  readonly onKey?: ((key: Buffer, outcome: string) => void) | undefined;
  /**
   * Is called for each key that is attached to a live lease in the cluster, and that `overwrite` or
   * `deleteCreated` replaces or deletes all the same. A running program may depend on such a key.
   */
  readonly onTaken?: ((key: Buffer, lease: bigint) => void) | undefined;
}

export interface RestoreResult {
  readonly written: number;
  /** The number of the source's keys that still differ, because an option has accepted that. */
  readonly notRestored: number;
  /** What a dry run could not find out, such as whether the user may write, if anything. */
  readonly unchecked?: readonly string[];
}

/** The internal plan behind each exported one, which callers cannot reach and so cannot rely on. */
const plans = new WeakMap<
  RestorePlan,
  { plan: StatePlan; from: Source; into: Source; policy: WritePolicy }
>();

const REMEDIES: Remedies = {
  conflict: 'the option overwrite replaces them, and keepExisting leaves them as they are',
  lostLease: 'the option lostLeases says what becomes of those keys',
  incomplete: 'the option allowIncomplete writes what the source has',
};

/**
 * Plans to bring the keys of a source back into a cluster, which is opened with the same prefix.
 * @throws ToolError, RpcError
 */
export async function planRestore(
  from: Source,
  into: Source,
  options: RestoreOptions = {},
): Promise<RestorePlan> {
  const { signal } = options;
  const policy = policyOf(options);
  const [stored, cluster] = pairOf(from, into);
  if (cluster.client === undefined)
    throw new ToolError('invalid-argument', `${into.name} is not a cluster`);
  await requireLastChanges(stored.source);
  const wanted = { from: stored, into: cluster.source, range: stored.range, signal };
  const plan = await planState(wanted).catch((error: unknown) => {
    throw exportedError(error, signal);
  });
  const exported = { revision: plan.revision };
  plans.set(exported, { plan, from, into, policy });
  return exported;
}

/**
 * Writes the keys of a plan, and checks them. After an interruption, plan and apply again.
 * @throws ShortfallError if a key is not restored. A conflict, a lost lease and a source that is
 *   damaged or incomplete are found before the first write. Also ToolError, RpcError
 */
export async function applyRestore(
  plan: RestorePlan,
  options: ApplyOptions = {},
): Promise<RestoreResult> {
  // `dryrun` or `dry_run` would be taken for a real run.
  const [unknown] = unknownOptions('applyRestore has no option', options, APPLY_OPTIONS);
  if (unknown !== undefined) throw new TypeError(unknown);
  const { dryRun, onKey, signal, onProgress } = options;
  const known = plans.get(plan);
  const [stored, cluster] = known ? pairOf(known.from, known.into) : [];
  if (known === undefined || stored === undefined || cluster?.client === undefined) {
    throw new ToolError('invalid-argument', 'the plan is not from planRestore');
  }
  const result = { written: 0, notRestored: 0 };
  try {
    const report = await applyPlan(known.plan, {
      ...known.policy,
      remedies: REMEDIES,
      client: cluster.client,
      cluster: cluster.source,
      callOptions: cluster.request.callOptions,
      isDryRun: dryRun,
      check: dryRun ? new WriteCheck(cluster.client, cluster.request.callOptions) : undefined,
      signal,
      onProgress,
      onOutcomes(outcomes) {
        for (const { key, result: outcome, takenFrom } of outcomes) {
          if (takenFrom !== undefined) options.onTaken?.(key, takenFrom);
          if (outcome === 'unchanged') continue;
          result[outcome === 'written' ? 'written' : 'notRestored']++;
          onKey?.(key, outcome);
        }
      },
    });
    report.requireComplete();
    return report.unchecked.size > 0 ? { ...result, unchecked: [...report.unchecked] } : result;
  } catch (error) {
    throw exportedError(stored.opened.named(error), signal);
  }
}

/**
 * Returns the internals of two sources, which must have the same prefix. Otherwise one of them
 * would seem to lack the keys outside its prefix.
 */
function pairOf(one: Source, other: Source): [SourceParts, SourceParts] {
  const pair: [SourceParts, SourceParts] = [partsOf(one), partsOf(other)];
  if (pair[0].prefix.equals(pair[1].prefix)) return pair;
  throw new ToolError('invalid-argument', 'both sources must be opened with the same prefix');
}
