import { setTimeout as sleep } from 'node:timers/promises';
import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { prefixRange } from '../../base/key-range.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Shortfall } from '../../base/shortfall.js';
import { ToolError } from '../../base/tool-error.js';
import { bulkWrite, type KeyVersion, type WriteOutcome } from '../../client/bulk-write.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { Packer } from '../../client/packer.js';
import { compare, operation } from '../../client/transactions.js';
import { GrpcCode, isEtcdError, RpcError } from '../../protocol/proto/errors.js';
import type { TxnRequest, TxnResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { suitsDryRun } from '../../protocol/proto/read-requests.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { ApiServer } from '../kubernetes/objects/api-server.js';
import { isJoined } from '../sources/abilities.js';
import { Completeness } from '../sources/completeness.js';
import type { KeySource } from '../sources/source.js';
import type { ObjectWrites } from './object-writes.js';
import { PlanLeases } from './plan-leases.js';
import { type BulkWrite, deleteWhileCopied, type FindChanged } from './remote-copies.js';
import { Undo } from './undo.js';
import type { CheckedWrite, WriteCheck } from './write-check.js';
import { FLAG_REMEDIES, type Remedies, type WritePolicy } from './write-policy.js';
import {
  type KeyOutcome,
  type ObjectPlan,
  type ObjectReport,
  type PlannedWrite,
  REASONS,
  type Reasons,
  WriteReport,
} from './write-report.js';

/*
 * Carries out the plan of any command that changes many keys: `import`, `undelete`, `revert`, `cp`,
 * `mv` and others. A plan only says which keys should have which content. The rules that make
 * writing safe are all here, so that they hold for every command:
 * - The plan is first rehearsed, which only reads. If that finds a conflict, a lost lease or an
 *   incomplete source, and the policy does not settle it, nothing is written.
 * - A key that is attached to a lease, such as a lock, is not detached from it, unless the policy
 *   allows that.
 * - A key is written only if nobody has changed it since the plan saw it, nor the key that the write
 *   depends on, such as the copy of an original that is deleted.
 * - A key is read again afterwards, to notice a client that overwrites or deletes it again.
 *
 * The revisions of all writes are collected into a `revert` command that undoes them.
 */

/**
 * Written keys are remembered in order to read them again. To limit memory, they are read as soon
 * as there are this many, and not only at the end.
 */
const MAX_UNCHECKED_KEYS = 250_000;
/** Estimated size of one read in a transaction, without its key. */
const READ_BYTES = 40;

export interface PlanBatch {
  readonly writes: readonly PlannedWrite[];
  /** The keys that the plan does not write, each with the reason, for the report. */
  readonly leftOut?: readonly KeyOutcome[];
}

type Batches = AsyncIterable<PlanBatch> | Iterable<PlanBatch>;

/** The changes that a command wants. */
export interface WritePlan {
  /**
   * Passes the changes to the writer, in the order in which they are made. A dry run calls it too,
   * and a real run calls it twice: the first time is the rehearsal.
   */
  write(writer: Writer): Promise<void>;
  /** What the plan reads its keys and their leases from. Its shortfalls become those of the report. */
  readonly source?: KeySource | undefined;
  /** What the planning has found out that the plan lacks. */
  readonly shortfalls?: readonly Shortfall[] | undefined;
}

/**
 * Where and how a plan is carried out. The progress listener gets the number of keys written so
 * far, and a total of 0 because the total is not known.
 */
export interface ApplyOptions extends OperationOptions, WritePolicy {
  readonly client: {
    readonly kv: Pick<Client['kv'], 'range' | 'txn'>;
    readonly lease: Pick<Client['lease'], 'timeToLive' | 'grant'>;
  };
  /** The cluster of `client`, as a source. Without it, Kubernetes objects get no special checks. */
  readonly cluster?: KeySource | undefined;
  readonly decoding?: DecodeOptions | undefined;
  readonly apiServer?: ApiServer | undefined;
  /** Whether to find the outcomes without changing anything. Default: false. */
  readonly isDryRun?: boolean | undefined;
  /** Finds the writes of a dry run that `client` would be refused. A real run just tries them. */
  readonly check?: WriteCheck | undefined;
  /** The report of a dry run that was just made of the same plan. It saves the rehearsal. */
  readonly rehearsal?: WriteReport | undefined;
  /** Replaces hints of {@link FLAG_REMEDIES}. */
  readonly remedies?: Partial<Remedies> | undefined;
  /** Returns the options of a call that starts now. */
  readonly callOptions?: (() => CallOptions) | undefined;
  /** How long a restore of objects pauses after a step, so that Kubernetes can react to it. */
  readonly settleMillis?: number | undefined;
  /** The connection flags that the printed undo command needs. */
  readonly connection?: readonly string[] | undefined;
  /**
   * Returns the flag that ties the undo command to the cluster's timeline, and never rejects. That
   * reads a backup store, so it is called after the write, and only if the undo will be shown.
   */
  readonly undoTimeline?: (() => Promise<readonly string[]>) | undefined;
  /** Whether the undo is shown after a success too, and not only after a failure. */
  readonly showsUndo?: boolean | undefined;
  /**
   * Gets the outcome of every key of the plan. A key that turns out to have changed again when it
   * is read back gets a second outcome.
   */
  readonly onOutcomes?: ((outcomes: readonly KeyOutcome[]) => void | Promise<void>) | undefined;
  readonly beforeObjects?: ((planned: ObjectPlan, soFar: WriteReport) => Promise<void>) | undefined;
  readonly afterObjects?: ((report: ObjectReport) => Promise<void>) | undefined;
  /** Gets what was done before an error. */
  readonly onFailure?: ((soFar: WriteReport) => void) | undefined;
}

/**
 * Carries out a plan, or finds its outcomes in a dry run. An interrupted run can be repeated. The
 * caller shows the report, and then calls its `requireComplete`.
 * @throws RpcError, and the errors of the plan
 */
export function applyPlan(plan: WritePlan, options: ApplyOptions): Promise<WriteReport> {
  return runStep('writing', options, async (progress) => {
    const { isDryRun = false } = options;
    const rehearsal = isDryRun ? undefined : (options.rehearsal ?? (await rehearse(plan, options)));
    if (rehearsal?.wouldStop) return stop(rehearsal, options);
    const writer = new Writer(plan, options, progress, newReport(isDryRun, options));
    await writer.run().catch((error: unknown) => {
      options.onFailure?.(writer.report);
      throw error;
    });
    return writer.report;
  });
}

function newReport(isDryRun: boolean, options: ApplyOptions): WriteReport {
  return new WriteReport(isDryRun, options, { ...FLAG_REMEDIES, ...options.remedies });
}

/** Finds the outcomes of a plan by reads alone, and tells no listener of them. */
async function rehearse(plan: WritePlan, options: ApplyOptions): Promise<WriteReport> {
  const silent = { onOutcomes: undefined, beforeObjects: undefined, afterObjects: undefined };
  const reading = { ...options, ...silent };
  const writer = new Writer(plan, reading, () => {}, newReport(true, options));
  writer.isRehearsal = true;
  await writer.run();
  return writer.report;
}

/** Tells the listeners what has stopped a plan. */
async function stop(rehearsal: WriteReport, options: ApplyOptions): Promise<WriteReport> {
  const report = rehearsal.stopped();
  // The plan of a restore of objects names its refusals by itself.
  const ofObjects = new Set(
    report.objects.flatMap(({ plan }) =>
      plan.refused.map(({ object }) => keyText(object.keyValue.key)),
    ),
  );
  await options.onOutcomes?.(report.notWritten.filter(({ key }) => !ofObjects.has(keyText(key))));
  for (const planned of report.objects) await options.beforeObjects?.(planned, report);
  return report;
}

/**
 * Returns the client of a dry run. The connection itself cannot have the guard, because a rehearsal
 * shares it with the real run.
 */
function readingOnly({ kv, lease }: ApplyOptions['client']): ApplyOptions['client'] {
  const refuse = () => Promise.reject(new ToolError('failed', 'a dry run only reads'));
  return {
    kv: {
      range: (request, options) => kv.range(request, options),
      txn: (request, options) => (suitsDryRun(request) ? kv.txn(request, options) : refuse()),
    },
    lease: { timeToLive: (request, options) => lease.timeToLive(request, options), grant: refuse },
  };
}

/** With any other status, the server has refused a request. */
const UNANSWERED: readonly number[] = [
  GrpcCode.Canceled,
  GrpcCode.Unknown,
  GrpcCode.DeadlineExceeded,
  GrpcCode.Internal,
  GrpcCode.Unavailable,
];

/** Returns the client of a real run, which tells the report of a write whose outcome is unknown. */
function notingLostAnswers(
  { kv, lease }: ApplyOptions['client'],
  report: WriteReport,
): ApplyOptions['client'] {
  const txn: typeof kv.txn = (request, options) =>
    kv.txn(request, options).catch((error: unknown) => {
      const isRefused = error instanceof RpcError && !UNANSWERED.includes(error.code);
      if (!isRefused && !suitsDryRun(request)) report.hasLostAnswer = true;
      throw error;
    });
  return { kv: { range: (request, options) => kv.range(request, options), txn }, lease };
}

type Progress = (done: number, total: number) => void;

interface JudgedWrite extends PlannedWrite {
  /** The lease that the key has now. */
  readonly holder: bigint | undefined;
}

/**
 * The object to which a plan passes its writes. It applies the rules at the top of this file, and
 * keeps the report and the undo command.
 */
export class Writer {
  readonly report: WriteReport;
  /** Whether this is the dry run that precedes a real one. */
  isRehearsal = false;
  readonly #plan: WritePlan;
  readonly #options: ApplyOptions;
  readonly #progress: Progress;
  readonly #reads = new Packer();
  readonly #undo = new Undo((prefix) => this.#mayRead(prefix));
  readonly #leases: PlanLeases;
  #objectWrites: ObjectWrites | undefined;
  /** Set if the keys that the writes require are in another cluster. */
  #findChangedElsewhere: FindChanged | undefined;

  constructor(plan: WritePlan, options: ApplyOptions, progress: Progress, report: WriteReport) {
    this.#plan = plan;
    const { client } = options;
    this.#options = {
      ...options,
      client: report.isDryRun ? readingOnly(client) : notingLostAnswers(client, report),
    };
    this.#progress = progress;
    this.report = report;
    this.#leases = new PlanLeases(plan.source, this.#options, report);
  }

  get policy(): WritePolicy {
    return this.#options;
  }

  /** Whether the keys of a lease are written without it, because it is gone. */
  dropsLease(id: bigint): Promise<boolean> {
    return this.#leases.drops(id);
  }

  /** Whether this run has made a revision. */
  hasWritten(revision: number): boolean {
    return this.#undo.has(revision);
  }

  async run(): Promise<void> {
    const { source, shortfalls = [] } = this.#plan;
    const write = async (): Promise<void> => {
      await this.#plan.write(this);
      await this.#objectWrites?.finish();
      // Damage is noticed only by reading, so the source is asked last.
      this.report.found.push(...shortfalls, ...(source ? await sourceShortfalls(source) : []));
    };
    if (this.report.isDryRun) return write();
    await write().catch(async (error: unknown) => {
      await this.#reportUndo({ isShown: true });
      throw error;
    });
    await this.#reportUndo({ isShown: this.#options.showsUndo ?? false });
  }

  async #reportUndo({ isShown }: { readonly isShown: boolean }): Promise<void> {
    const { connection = [], undoTimeline } = this.#options;
    if (this.#undo.command() === undefined) return;
    const timeline = isShown && undoTimeline ? await undoTimeline() : [];
    const command = this.#undo.command([...connection, ...timeline]);
    this.report.undo = [this.report.undo, command].filter(Boolean).join(' && ');
  }

  /**
   * Carries out a further plan in another cluster, with the same report, as `mv` between clusters
   * does. The keys that its writes require are those of this writer's cluster.
   */
  elsewhere(plan: WritePlan, cluster: ApplyOptions): Promise<void> {
    const writer = new Writer(plan, { ...this.#options, ...cluster }, this.#progress, this.report);
    writer.#findChangedElsewhere = (versions) => this.#findChanged(versions);
    return writer.run();
  }

  /** Reads a key, and the revision of the cluster. */
  async read(key: Buffer): Promise<{ keyValue: KeyValue | undefined; revision: number }> {
    const { kvs, header } = await this.#options.client.kv.range({ key }, this.#callOptions());
    return { keyValue: kvs[0], revision: header?.revision ?? 0 };
  }

  /**
   * Writes keys, and then checks that they are still there.
   * @param reasons texts for the report that replace those of `REASONS`
   */
  async keys(batches: Batches, reasons?: Reasons): Promise<void> {
    const { kv, lease } = this.#options.client;
    const { isDryRun } = this.report;
    /** The mod_revision that each written key should have; 0 if it was deleted. */
    const unchecked = new Map<KeyText, number>();
    const write: BulkWrite = (writes) =>
      bulkWrite(writes, {
        kv,
        lease,
        isDryRun,
        dropsLostLeases: this.policy.lostLeases === 'drop',
        callOptions: () => this.#callOptions(),
        supplyLease: (id, key) => this.#leases.grant(id, key),
        isAnotherLease: (id, seconds) => this.#leases.isAnother(id, seconds),
      });
    const allowed = this.#allowed(batches, reasons);
    const transactions =
      this.#findChangedElsewhere && !isDryRun
        ? deleteWhileCopied(allowed, write, this.#findChangedElsewhere)
        : write(allowed);
    for await (const outcomes of transactions) {
      if (!isDryRun) this.#noteWritten(outcomes, unchecked);
      await this.record(
        isDryRun ? await this.#foreseen(outcomes) : outcomes.map((each) => this.#outcomeOf(each)),
        reasons,
      );
      this.#progress(this.report.written, 0);
      if (unchecked.size >= MAX_UNCHECKED_KEYS) await this.#readBack(unchecked, reasons);
    }
    await this.#readBack(unchecked, reasons);
  }

  #outcomeOf({ write, result, revision, exists }: WriteOutcome<JudgedWrite>): KeyOutcome {
    const { key, content, sides, isMove, ifGone } = write;
    if (result === 'unchanged' && ifGone) return ifGone;
    if (result === 'no-lease' && content)
      return { key, result, revision, reason: this.#leases.reasonFor(content.lease) };
    if (result !== 'written') return { key, result, revision };
    const putChange = exists ? 'replaced' : 'created';
    const change = content ? putChange : 'deleted';
    // Only a dry run finds out whether the key exists.
    const preview = exists === undefined ? {} : ({ change, sides } as const);
    const takenFrom = isMove ? undefined : detachedLease(write);
    return { key, result, revision, takenFrom, ...preview };
  }

  /** Returns the outcomes of a dry run, with the refusals that a real run would get. */
  async #foreseen(outcomes: readonly WriteOutcome<JudgedWrite>[]): Promise<KeyOutcome[]> {
    const foreseen: KeyOutcome[] = [];
    for (const each of outcomes) {
      const refusal = each.result === 'written' ? await this.#refusalOf(each.write) : undefined;
      foreseen.push(refusal ?? this.#outcomeOf(each));
    }
    return foreseen;
  }

  async #refusalOf(write: CheckedWrite): Promise<KeyOutcome | undefined> {
    const { check } = this.#options;
    const result = await check?.refusalOf(write);
    for (const question of check?.unchecked ?? []) this.report.unchecked.add(question);
    if (result === undefined) return undefined;
    const reason = result === 'too-large' ? 'is larger than this client may send' : undefined;
    return { key: write.key, result, reason };
  }

  #noteWritten(
    outcomes: readonly WriteOutcome<JudgedWrite>[],
    unchecked: Map<KeyText, number>,
  ): void {
    for (const { write, result, revision } of outcomes) {
      if (result !== 'written') continue;
      const { key, content, holder } = write;
      unchecked.set(keyText(key), content ? revision : 0);
      if (content?.lease && content.lease !== holder) this.#undo.takesLeased = true;
    }
  }

  /** Restores Kubernetes objects, in an order that running controllers accept. */
  async objects({ source, plan }: ObjectPlan): Promise<void> {
    const { restoreShortfalls } = await import('../kubernetes/objects/restore-shortfalls.js');
    const { report } = this;
    await this.#options.beforeObjects?.({ source, plan }, report);
    for (const { keyValue } of report.isDryRun ? plan.writes.keys() : []) {
      const { key, value } = keyValue;
      const refusal = await this.#refusalOf({ key, content: { value, lease: 0n } });
      if (refusal === undefined) report.writtenObjects++;
      else await this.record([refusal]);
    }
    const result = report.isDryRun ? undefined : await this.#restore(plan);
    for (const { object, reason } of [...plan.refused, ...(result?.failed ?? [])])
      report.addNotWritten({ key: object.keyValue.key, result: 'refused', reason });
    const shortfalls = restoreShortfalls(plan, result);
    report.found.push(...shortfalls);
    const done = { source, plan, result, isComplete: shortfalls.length === 0 };
    report.objects.push(done);
    await this.#options.afterObjects?.(done);
  }

  /** Records outcomes, also those of keys that the plan refuses or has written by other means. */
  async record(outcomes: readonly KeyOutcome[], reasons?: Reasons): Promise<void> {
    const texts: Reasons = { ...REASONS, ...reasons };
    const withReasons = outcomes.map((each) => ({
      ...each,
      reason: each.reason ?? texts[each.result],
    }));
    for (const outcome of withReasons) this.report.add(outcome);
    const written = withReasons.filter(({ result }) => result === 'written');
    if (!this.isRehearsal) await this.#undo.prepare(written);
    for (const { key, revision } of written) if (revision) this.#undo.add(key, revision);
    if (withReasons.length > 0) await this.#options.onOutcomes?.(withReasons);
  }

  async #restore(plan: ObjectPlan['plan']): Promise<ObjectReport['result']> {
    const { ObjectWriter } = await import('../kubernetes/objects/object-writer.js');
    await this.#undo.prepare([...plan.writes.keys()].map(({ keyValue }) => keyValue));
    const writer = new ObjectWriter(plan, {
      kv: { txn: (request) => this.#txn(request) },
      onRevision: (key, revision) => this.#undo.add(key, revision),
      callOptions: () => this.#callOptions(),
      wallMillis: () => nodeClock.wallMillis(),
      pause: () => sleep(this.#options.settleMillis),
    });
    return writer.run().finally(() => {
      this.report.writtenObjects += writer.writtenCount;
    });
  }

  /** Yields the writes that no rule forbids. */
  async *#allowed(batches: Batches, reasons?: Reasons): AsyncGenerator<JudgedWrite[]> {
    for await (const { writes, leftOut = [] } of batches) {
      this.#options.signal?.throwIfAborted();
      if (!this.isRehearsal) await this.#undo.prepare(writes);
      const holders = await this.#holdersOf(writes);
      const [allowed, refused] = [[] as JudgedWrite[], [...leftOut]];
      for (const each of await this.#withoutObjects(writes)) {
        const write = { ...each, holder: holders.get(keyText(each.key)) };
        const mayDetach = this.policy.takesLeased || write.isMove;
        if (mayDetach || detachedLease(write) === undefined) allowed.push(write);
        else refused.push({ key: write.key, result: 'held' });
      }
      await this.record(refused, reasons);
      yield allowed;
    }
  }

  /**
   * Hands the writes that would change existing Kubernetes objects to `ObjectWrites`, and returns
   * what is left to write to etcd directly.
   */
  async #withoutObjects(writes: readonly PlannedWrite[]): Promise<readonly PlannedWrite[]> {
    const { cluster, decoding = {}, apiServer } = this.#options;
    // These checks find nothing that stops a plan, and may ask an API server.
    if (!cluster || this.isRehearsal) return writes;
    if (writes.every(({ notAfter, isChecked }) => notAfter === 0 || isChecked)) return writes;
    const { ObjectWrites } = await import('./object-writes.js');
    this.#objectWrites ??= new ObjectWrites(this, { cluster, decoding, apiServer });
    return this.#objectWrites.others(writes);
  }

  /**
   * Returns the leases of the existing keys that the writes may replace. These leases are all live,
   * because etcd deletes a key when its lease ends.
   */
  async #holdersOf(writes: readonly PlannedWrite[]): Promise<Map<KeyText, bigint>> {
    const existing = writes.filter(({ notAfter }) => notAfter !== 0).map(({ key }) => key);
    // A read with `keysOnly` may not show the lease, so the keys are read whole. To avoid fetching
    // the values of most keys, the transaction reads them only if its comparison finds that one has
    // a lease.
    const found = this.#readAll(existing, (keys) => ({
      compare: keys.map((key) => compare(key, 'lease', '=', 0n)),
      failure: keys.map((key) => operation.range({ key })),
    }));
    const holders = new Map<KeyText, bigint>();
    for await (const some of found) {
      for (const [key, now] of some) if (now?.lease) holders.set(keyText(key), now.lease);
    }
    return holders;
  }

  /** Finds the written keys that another client, or the end of their lease, has changed since. */
  async #readBack(unchecked: Map<KeyText, number>, reasons?: Reasons): Promise<void> {
    for await (const some of this.#readAll([...unchecked.keys()].map(keyBytes), withoutValues)) {
      const outcomes = some
        .filter(([key, now]) => (now?.modRevision ?? 0) !== unchecked.get(keyText(key)))
        .map(
          ([key, now]): KeyOutcome => ({ key, result: now ? 'changed-again' : 'deleted-again' }),
        );
      await this.record(outcomes, reasons);
    }
    unchecked.clear();
  }

  async #findChanged(versions: readonly KeyVersion[]): Promise<Set<KeyVersion>> {
    const keys = versions.map(({ key }) => key);
    const found = (await Array.fromAsync(this.#readAll(keys, withoutValues))).flat();
    return new Set(
      versions.filter(({ modRevision }, at) => modRevision !== (found[at]?.[1]?.modRevision ?? 0)),
    );
  }

  /** Reads keys in as few transactions as the server's limits allow. */
  #readAll(
    keys: readonly Buffer[],
    requestFor: (keys: readonly Buffer[]) => Partial<TxnRequest>,
  ): AsyncGenerator<[Buffer, KeyValue | undefined][]> {
    return this.#reads.results([keys], {
      sizeOf: (key) => ({ operations: 1, bytes: READ_BYTES + 2 * key.length }),
      send: async (some) => {
        const { responses } = await this.#txn(requestFor(some));
        return some.map((key, index): [Buffer, KeyValue | undefined] => {
          const read = responses[index]?.response;
          return [key, read?.$case === 'responseRange' ? read.value.kvs[0] : undefined];
        });
      },
    });
  }

  /**
   * Whether the user may read all keys with a prefix. The read stands in the branch of a
   * transaction that never runs: the server checks its permissions all the same, but reads no key.
   */
  async #mayRead(prefix: Buffer): Promise<boolean> {
    try {
      await this.#txn({ failure: [operation.range(prefixRange(prefix))] });
      return true;
    } catch (error) {
      if (isEtcdError(error, 'PermissionDenied')) return false;
      throw error;
    }
  }

  #txn(request: Partial<TxnRequest>): Promise<TxnResponse> {
    this.#options.signal?.throwIfAborted();
    return this.#options.client.kv.txn(request, { ...this.#callOptions(), expected: 'any' });
  }

  #callOptions(): CallOptions {
    return this.#options.callOptions?.() ?? {};
  }
}

/**
 * Returns the reasons for which the keys that were read from a source may be wrong or too few. These
 * are no such reason:
 * - An unusable backup. The states that are read past it are right, and its revisions show as a gap.
 * - A database that may be out of date. `requireLastChanges` has refused it, unless the user has
 *   named a revision that it has.
 * - That nothing proves a backup to be continued by the later history. That is usual after a
 *   compaction, and the keys are those of the backup all the same. `planRevert` has the doubt if
 *   the changes to take back are themselves unproven.
 */
async function sourceShortfalls(source: KeySource): Promise<Shortfall[]> {
  const { shortfalls } = await Completeness.of(source);
  const doubts = isJoined(source) ? source.joinDoubts().map(({ text }) => text) : [];
  return shortfalls.filter(
    ({ kind, text }) =>
      kind !== 'unusable-backup' && kind !== 'stale-database' && !doubts.includes(text),
  );
}

function withoutValues(keys: readonly Buffer[]): Partial<TxnRequest> {
  return { success: keys.map((key) => operation.range({ key, keysOnly: true })) };
}

/** Returns the live lease from which a write would detach its key, if there is one. */
function detachedLease({ holder, content }: JudgedWrite): bigint | undefined {
  return holder === content?.lease ? undefined : holder;
}
