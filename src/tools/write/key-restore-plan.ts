import { differenceOf, joinKeys, type KeyPair } from '../../base/key-join.js';
import type { ConditionalWrite } from '../../client/bulk-write.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { BITMAPS } from '../kubernetes/objects/allocation-bitmap.js';
import { RegistryWrites } from '../kubernetes/objects/registry-writes.js';
import { type ObjectRestoreOptions, planRange } from '../kubernetes/objects/restore-objects.js';
import { RangeProbe } from '../sources/range-probe.js';
import { eachKey, type KeySource, keysAt, type SourceRange } from '../sources/source.js';
import type { SourceState } from '../sources/source-diff.js';
import type { PlanBatch, WritePlan, Writer } from './apply-plan.js';
import type { KeyOutcome } from './write-report.js';

/*
 * Plans to bring a range of keys back to an earlier state, for `undelete` and `backup restore --to
 * CLUSTER`. It compares the range in that state with the range in the cluster, key by key. Unlike a
 * revert it needs no history, so the state can come from any snapshot or backup.
 */

/** A batch ends when it has this many keys, or when its values reach this many bytes. */
const BATCH_KEYS = 500;
const BATCH_BYTES = 4 * 1024 * 1024;
/** Maximum number of leases for which it is cached whether the cluster has them. */
const MAX_KNOWN_LEASES = 100_000;

/**
 * How a key in the earlier state (the "stored" key) compares with the same key in the cluster, by
 * value and lease.
 */
export type KeyKind =
  /** The cluster lacks the key. */
  | 'added'
  /**
   * The cluster has an older version, for example because it was restored from an earlier backup.
   */
  | 'changed'
  /** The cluster has another version, possibly a newer one. */
  | 'conflict'
  /** Only the cluster has the key. */
  | 'created'
  | 'unchanged';

export interface PlannedKey {
  readonly kind: KeyKind;
  readonly key: Buffer;
  readonly stored: KeyValue | undefined;
  readonly current: KeyValue | undefined;
  /** Whether the plan writes or deletes the key. */
  readonly isWritten: boolean;
}

export interface KeyRestoreOptions {
  /** The state to bring back. It may be an earlier one of the cluster itself. */
  readonly from: SourceState;
  /** The cluster that gets the keys. */
  readonly into: KeySource;
  readonly range: SourceRange;
  /** Which existing keys are replaced: none (the default), those that are `changed`, or all. */
  readonly replaces?: 'nothing' | 'older' | 'all' | undefined;
  /** Whether to delete the keys that only the cluster has. Default: false. */
  readonly deletesCreated?: boolean | undefined;
  /**
   * What happens to a key whose lease the cluster lacks: it is left out (the default), written
   * without a lease, or the lease is granted again if the source has it.
   */
  readonly lostLeases?: 'skip' | 'drop' | 'grant' | undefined;
  /**
   * Kubernetes objects need the order and the checks of a restore of objects, and are not written
   * like plain keys. A key counts as an object only if its registry has namespaces, and this option
   * says where to look for them: in the earlier state (`source`) or in the cluster (the default). A
   * cluster without namespaces has no running controllers, so it gets all keys as exact copies.
   */
  readonly objectsIfIn?: 'source' | 'cluster' | undefined;
  /** Whether objects with a lease, such as events, count as plain keys. Default: false. */
  readonly keepsLeasedObjects?: boolean | undefined;
  /** How Kubernetes objects are restored. Without these options they are left out. */
  readonly objects?: ObjectRestoreOptions | undefined;
  readonly decoding?: DecodeOptions | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Plans to bring back the keys of a range, against the cluster's current revision.
 * @throws RpcError
 */
export async function planKeyRestore(options: KeyRestoreOptions): Promise<KeyPlan> {
  const { into, range } = options;
  const { revision } = await into.page({ range, limit: 1, keysOnly: true });
  return new KeyPlan(options, revision);
}

/**
 * The plan to restore a range of keys. The range may be larger than memory, so the plan holds no
 * keys. It compares the same two states again whenever its keys are listed or written.
 */
export class KeyPlan implements WritePlan {
  /** The revision of the cluster that was compared. Keys that change after it are left alone. */
  readonly revision: number;
  readonly dropsLostLeases: boolean;
  readonly leaseSeconds: WritePlan['leaseSeconds'];
  readonly takesLeased: boolean;
  readonly source: KeySource;
  readonly #options: KeyRestoreOptions;
  readonly #hasLease = new Map<bigint, boolean>();
  #compacted: number | undefined;

  constructor(options: KeyRestoreOptions, revision: number) {
    const { from, lostLeases, replaces, deletesCreated = false } = options;
    this.#options = options;
    this.revision = revision;
    this.source = from.source;
    this.dropsLostLeases = lostLeases === 'drop';
    this.leaseSeconds = lostLeases === 'grant' ? (id) => from.source.leaseSeconds(id) : undefined;
    this.takesLeased = replaces === 'all' || deletesCreated;
  }

  async write(writer: Writer): Promise<void> {
    const { from, into, range, objects, objectsIfIn, decoding = {} } = this.#options;
    const objectWrites = new RegistryWrites({
      past: from,
      witness: objectsIfIn === 'source' ? from : { source: into, revision: this.revision },
      options: decoding,
      keepsLeased: this.#options.keepsLeasedObjects ?? false,
    });
    await writer.keys(this.#batches(objectWrites));
    for await (const planned of objects ? planRange(objectWrites, range, objects) : [])
      await writer.objects(planned);
  }

  /** Yields every key of the range that either side has, in order. */
  async *keys(): AsyncGenerator<PlannedKey[]> {
    const { from, into, range, signal } = this.#options;
    const stored = eachKey(new RangeProbe(from.source, range), { range, revision: from.revision });
    const current = eachKey(new RangeProbe(into, range), { range, revision: this.revision });
    let [batch, bytes] = [[] as KeyPair<KeyValue>[], 0];
    for await (const pair of joinKeys(stored, current, 'lease')) {
      signal?.throwIfAborted();
      batch.push(pair);
      bytes += (pair.before?.value.length ?? 0) + (pair.after?.value.length ?? 0);
      if (batch.length < BATCH_KEYS && bytes < BATCH_BYTES) continue;
      yield await this.#planned(batch);
      [batch, bytes] = [[], 0];
    }
    yield await this.#planned(batch);
  }

  /**
   * Yields the writes of plain keys. The writes of Kubernetes objects are collected in
   * `objectWrites` for later.
   */
  async *#batches(objectWrites: RegistryWrites): AsyncGenerator<PlanBatch> {
    for await (const keys of this.keys()) {
      const wanted: ConditionalWrite[] = [];
      const leftOut: KeyOutcome[] = [];
      for (const { kind, key, stored, current, isWritten } of keys) {
        const content = stored && { value: stored.value, lease: stored.lease };
        if (isWritten) wanted.push({ key, content, notAfter: current?.modRevision ?? 0 });
        else if (stored && kind !== 'unchanged') leftOut.push({ key, result: 'kept' });
      }
      const writes = new Set(await objectWrites.others(wanted));
      for (const { key } of wanted.filter((write) => !writes.has(write))) {
        // The API server records in bitmaps which addresses and ports its Services use. An old
        // bitmap would lack the newer reservations, so it never replaces the present one.
        const isBitmap = BITMAPS.some((path) => key.toString().endsWith(`/${path}`));
        if (isBitmap) leftOut.push({ key, result: 'bitmap' });
        else if (!this.#options.objects) leftOut.push({ key, result: 'object' });
      }
      yield { writes: [...writes], leftOut };
    }
  }

  #isWritten(kind: KeyKind): boolean {
    const { replaces = 'nothing', deletesCreated = false } = this.#options;
    if (kind === 'changed') return replaces !== 'nothing';
    if (kind === 'conflict') return replaces === 'all';
    return kind === 'created' ? deletesCreated : kind === 'added';
  }

  async #planned(pairs: readonly KeyPair<KeyValue>[]): Promise<PlannedKey[]> {
    const kinds: KeyKind[] = [];
    for (const pair of pairs) kinds.push(await this.#kindOf(pair));
    const older = await this.#storedAmong(
      pairs.flatMap(({ after }, at) => (after && kinds[at] === 'conflict' ? after : [])),
    );
    return pairs.map(({ key, before, after }, at) => {
      const kind = after && older.has(after) ? 'changed' : (kinds[at] as KeyKind);
      return { kind, key, stored: before, current: after, isWritten: this.#isWritten(kind) };
    });
  }

  /** Does not tell `changed` from `conflict`, which takes the source's history. */
  async #kindOf(pair: KeyPair<KeyValue>): Promise<KeyKind> {
    if (pair.kind === 'equal') return 'unchanged';
    if (pair.kind !== 'changed') return pair.kind === 'removed' ? 'added' : 'created';
    const { before, after, differsIn } = pair;
    // With `--without-leases`, a key whose lease has ended is written without a lease. If the
    // cluster has it in that form already, as after an earlier run, nothing is left to do.
    const isDropped = this.dropsLostLeases && differsIn === 'lease' && after.lease === 0n;
    return isDropped && !(await this.#leaseExists(before.lease)) ? 'unchanged' : 'conflict';
  }

  async #leaseExists(lease: bigint): Promise<boolean> {
    const exists =
      this.#hasLease.get(lease) ?? (await this.#options.into.leaseSeconds(lease)) !== undefined;
    if (this.#hasLease.size < MAX_KNOWN_LEASES) this.#hasLease.set(lease, exists);
    return exists;
  }

  /**
   * Returns those of the cluster's keys that are earlier versions in the source's history. Comparing
   * revisions is not enough, because a restored cluster reuses their numbers.
   */
  async #storedAmong(keyValues: readonly KeyValue[]): Promise<Set<KeyValue>> {
    const { source, revision } = this.#options.from;
    const stored = new Set<KeyValue>();
    const candidates = keyValues.filter(({ modRevision }) => modRevision <= revision);
    if (candidates.length === 0) return stored;
    this.#compacted ??= (await source.revisions()).compacted;
    const oldest = this.#compacted;
    const lookups = candidates.map((current) => ({
      key: current.key,
      revision: Math.max(current.modRevision, oldest),
      current,
    }));
    for await (const found of keysAt(source, lookups)) {
      for (const [{ current }, past] of found) {
        if (past?.modRevision === current.modRevision && !differenceOf(past, current, 'lease'))
          stored.add(current);
      }
    }
    return stored;
  }
}
