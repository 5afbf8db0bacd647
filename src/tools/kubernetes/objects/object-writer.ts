import type { CallOptions } from '../../../client/caller.js';
import type { KvClient } from '../../../client/kv-client.js';
import { exceededLimit, Packer, USUAL_LIMITS } from '../../../client/packer.js';
import { compare, operation } from '../../../client/transactions.js';
import type { ConditionalPut } from './allocations.js';
import { WRITTEN_MEANWHILE } from './api-server.js';
import { type Finding, type Overwrite, REPLACED, type RestorePlan } from './object-restore-plan.js';
import { directUpdate } from './object-update.js';
import {
  isSameObject,
  isSameObjectContent,
  NAMESPACES,
  SERVICES,
  SLICES,
  type StoredObject,
  shownObject,
} from './stored-object.js';
import type { Family, Step } from './write-order.js';

const MAX_CONCURRENT_TRANSACTIONS = 16;

/**
 * Objects that are written at one revision. No two are of the same resource, such as two pods. If a
 * controller's watch broke between the two events, it would resume after that revision and never
 * learn of the second.
 */
type Transaction = readonly StoredObject[];

type Predecessors = ReadonlyMap<StoredObject, readonly StoredObject[]>;

/**
 * How often a conditional write is tried while others keep changing its keys: the object's status,
 * or the bitmaps in which API servers record the node ports and addresses that are in use.
 */
const MAX_ATTEMPTS = 20;
/** How often an object is written again after the control plane has deleted it. */
const MAX_REWRITES = 2;
/**
 * If another object has the name of a restored one and is deleted to make room, the writer waits at
 * most this many pauses ({@link WriterOptions.pause}) for its finalizers.
 */
const MAX_DELETION_PAUSES = 15;
const TOO_LARGE = 'it is too large for the --max-request-bytes of the cluster';

export interface WriterOptions {
  readonly kv: Pick<KvClient, 'txn'>;
  readonly callOptions: () => CallOptions;
  readonly wallMillis: () => number;
  /** Gives the control plane time to see what was written. */
  readonly pause: () => Promise<void>;
  /** Is told of each write. Taking these revisions back undoes the restore. */
  readonly onRevision?: (key: Buffer, revision: number) => void;
}

export interface RestoreResult {
  /** The objects that were written, and were still there when all were read again at the end. */
  readonly restored: readonly StoredObject[];
  /** Written, and then replaced by their controllers, which is no loss. */
  readonly replaced: readonly Finding[];
  /** Not written after all, or gone again. */
  readonly failed: readonly Finding[];
}

/**
 * Writes the objects of a restore plan (`object-restore-plan.ts`) to the cluster, step by step.
 * Controllers keep running meanwhile. So every write is conditional, and at the end all objects are
 * read again to see that they have stayed. After an interruption, a new plan finds the written
 * objects present, and so continues where this one has stopped.
 */
export class ObjectWriter {
  readonly #plan: RestorePlan;
  readonly #options: WriterOptions;
  /** The objects that are still to be written, with the mod_revision that their keys must have. */
  readonly #pending: Map<StoredObject, number>;
  /** Only of pending objects, because it gets the values that are read after a conflict. */
  readonly #overwrites: Map<StoredObject, Overwrite>;
  readonly #packer = new Packer();
  readonly #written = new Set<StoredObject>();
  readonly #replaced: Finding[] = [];
  readonly #failed = new Map<StoredObject, string>();

  constructor(plan: RestorePlan, options: WriterOptions) {
    this.#plan = plan;
    this.#options = options;
    this.#pending = new Map(plan.writes);
    this.#overwrites = new Map(plan.overwrites);
  }

  get writtenCount(): number {
    return this.#written.size;
  }

  /** @throws RpcError */
  async run(): Promise<RestoreResult> {
    const { steps } = this.#plan;
    for (const [index, step] of steps.entries()) {
      // Namespaces are written last. Objects that were deleted again are rewritten before that,
      // because no controller can create substitutes for them while their namespace is missing.
      if (step[0]?.[0]?.directory === NAMESPACES) await this.#rewriteLost(steps.slice(0, index));
      await this.#writeStep(step);
    }
    await this.#rewriteLost(steps);
    const current = await this.#readWritten();
    for (const object of [...this.#written]) {
      const loss = current.has(object.path) ? current.get(object.path) : lossOf(object, undefined);
      const reason = loss ?? (await this.#plan.allocations.lossOf(object));
      if (reason !== undefined) this.#fail(object, reason);
    }
    const failed = [...this.#failed].map(([object, reason]) => ({ object, reason }));
    return { restored: [...this.#written], replaced: this.#replaced, failed };
  }

  /**
   * Writes the objects again that have disappeared since we wrote them. The garbage collector
   * deletes restored objects if it is still working through the original deletion, or is far
   * behind.
   */
  async #rewriteLost(steps: readonly Step[]): Promise<void> {
    for (let round = 0; round < MAX_REWRITES; round++) {
      const current = await this.#readWritten();
      // An object that we only updated was not being deleted before the restore. If it is gone now,
      // somebody has just deleted it on purpose, so it is not written again.
      const lost = [...this.#written].filter(
        (object) => !current.has(object.path) && !this.#isUpdateOfLiveObject(object),
      );
      if (lost.length === 0) return;
      for (const object of lost) {
        this.#written.delete(object);
        this.#expect(object, undefined);
      }
      for (const step of steps) await this.#writeStep(step);
    }
  }

  /**
   * Returns the paths of the written objects whose keys exist, each with its {@link lossOf}. No
   * value is held, because a full disk must not stop a restore that has begun.
   *
   * An EndpointSlice that is gone while its Service has a new one counts as replaced, and is not
   * written again. If its UID came back, the controller could take its own cache for stale, and stop
   * updating the Service's slices.
   */
  async #readWritten(): Promise<Map<string, string | undefined>> {
    const objects = new Map([...this.#written].map((object) => [object.path, object]));
    const current = new Map<string, string | undefined>();
    for await (const found of this.#plan.now.each([...objects.keys()]))
      current.set(found.path, lossOf(objects.get(found.path) as StoredObject, found));
    const lost = [...objects.values()].filter(
      ({ directory, path }) => directory === SLICES && !current.has(path),
    );
    if (lost.length === 0) return current;
    const served = new Set<string | undefined>();
    for await (const { path, owners } of this.#plan.now.list(SLICES)) {
      if (!current.has(path)) for (const { uid } of owners) served.add(uid);
    }
    for (const object of lost.filter(({ owners }) => served.has(owners[0]?.uid))) {
      this.#written.delete(object);
      this.#replaced.push({ object, reason: REPLACED });
    }
    return current;
  }

  async #writeStep(step: Step): Promise<void> {
    const before = this.#written.size;
    const families = step.map((family) => family.filter((object) => this.#pending.has(object)));
    for (const group of transactionsOf(families, this.#plan.predecessors)) {
      const outcomes = await Promise.allSettled(group.map((objects) => this.#write(objects)));
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    }
    if (this.#written.size > before) await this.#options.pause();
  }

  /**
   * Writes one transaction. `Packer` splits it into smaller ones if the cluster refuses its size.
   */
  async #write(batch: Transaction): Promise<void> {
    for (const object of batch) {
      if (this.#stillWanted([object]).length > 0) await this.#prepare(object);
    }
    return this.#packer.write(batch, {
      sizeOf: ({ keyValue }) => ({ operations: 1, bytes: keyValue.value.length }),
      send: (objects) => this.#send(objects),
      onRefused: async (object, error) => {
        if (exceededLimit(error) !== 'bytes') throw error;
        this.#fail(object, TOO_LARGE);
      },
    });
  }

  /**
   * Does the part of an overwrite that is not a put to etcd: the whole update, if an API server
   * makes it, or the deletion of another object that has taken the name.
   */
  async #prepare(object: StoredObject): Promise<void> {
    const { now } = this.#plan;
    const { current, kind, apiServer } = this.#overwrites.get(object) ?? {};
    if (current === undefined || (kind !== 'delete' && apiServer === undefined)) return;
    const onRevision = (revision: number) =>
      this.#options.onRevision?.(object.keyValue.key, revision);
    const wanted = kind === 'update' ? object : undefined;
    const refusal = await (apiServer?.write({ now, current, wanted }, onRevision) ??
      this.#delete(current, onRevision));
    if (wanted === undefined) return await this.#awaitFreeKey(object, refusal);
    if (refusal === undefined) this.#succeed(object);
    else this.#fail(object, refusal);
  }

  /**
   * Waits until the finalizers of a deleted object have run, so that `object` can take its key.
   * @param refusal why the API server has refused the deletion, if it has
   */
  async #awaitFreeKey(object: StoredObject, refusal: string | undefined): Promise<void> {
    for (let pauses = 0; ; pauses++) {
      const found = await this.#plan.now.get(object.path);
      if (found === undefined) return this.#expect(object, undefined);
      if (!found.isTerminating) return this.#fail(object, refusal ?? WRITTEN_MEANWHILE);
      if (pauses === MAX_DELETION_PAUSES) {
        return this.#fail(
          object,
          `the present one is still being deleted; when it is gone, repeat the command ("undelete" with --rev ${object.revision})`,
        );
      }
      await this.#options.pause();
    }
  }

  /**
   * Deletes an object in etcd, unless more than its status has changed since the plan judged it.
   */
  async #delete(judged: StoredObject, onRevision: (revision: number) => void): Promise<undefined> {
    const { kv, callOptions } = this.#options;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const found = await this.#plan.now.get(judged.path);
      if (found === undefined || !this.#isAsJudged(found, judged)) return;
      const { key, modRevision } = found.keyValue;
      const request = {
        compare: [compare(key, 'modRevision', '=', modRevision)],
        success: [operation.deleteRange({ key })],
      };
      const { succeeded, header } = await kv.txn(request, callOptions());
      if (succeeded) return void onRevision(header?.revision ?? 0);
    }
  }

  /**
   * Puts the objects, with the reservations of their ports and addresses, in one conditional
   * transaction. If a condition fails, or an object has to be given up, it tries again with the
   * rest.
   */
  async #send(batch: Transaction): Promise<void> {
    const { allocations } = this.#plan;
    const { kv, callOptions, wallMillis } = this.#options;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const objects = this.#stillWanted(batch);
      if (objects.length === 0) return;
      const services = objects.filter(({ directory }) => directory === SERVICES);
      const reservation = await allocations.reserve(services, wallMillis());
      for (const [service, reason] of reservation.refused) this.#fail(service, reason);
      if (reservation.refused.size > 0) continue;
      const own = objects.flatMap((object) => this.#putOf(object) ?? []);
      if (own.length < objects.length) continue;
      const puts = [...own, ...reservation.puts];
      const request = {
        compare: puts.map(({ key, modRevision }) => compare(key, 'modRevision', '=', modRevision)),
        success: puts.map(({ key, value }) => operation.put({ key, value })),
      };
      const { succeeded, header } = await kv.txn(request, { ...callOptions(), expected: 'any' });
      if (succeeded) {
        for (const { key } of own) this.#options.onRevision?.(key, header?.revision ?? 0);
        allocations.written(services, reservation);
        for (const object of objects) this.#succeed(object);
        return;
      }
      await this.#dropChanged(objects);
    }
    for (const object of this.#stillWanted(batch)) {
      this.#fail(object, 'it or the allocations of the cluster kept changing; repeat the command');
    }
  }

  /** Returns the pending objects, and gives up those whose predecessors have failed. */
  #stillWanted(objects: readonly StoredObject[]): StoredObject[] {
    return objects.filter((object) => {
      if (!this.#pending.has(object)) return false;
      const failed = this.#plan.predecessors.get(object)?.find((one) => this.#failed.has(one));
      if (failed) this.#fail(object, `it needs ${shownObject(failed)}, which is not restored`);
      return failed === undefined;
    });
  }

  /**
   * After a failed transaction, finds the objects whose keys another client has written. Each of
   * them is tried again, counted as written, or given up.
   */
  async #dropChanged(objects: readonly StoredObject[]): Promise<void> {
    for (const object of objects) {
      const found = await this.#plan.now.get(object.path);
      const expected = this.#pending.get(object);
      if ((found?.keyValue.modRevision ?? 0) === expected) continue;
      if (this.#isHarmlessChange(object, found)) {
        this.#expect(object, found);
      } else if (expected === 0 && lossOf(object, found) === undefined) {
        // A second restore that runs at the same time has written the same object.
        this.#succeed(object);
      } else {
        this.#fail(object, WRITTEN_MEANWHILE);
      }
    }
  }

  /**
   * Whether a planned overwrite may go ahead although the key has changed since the plan.
   * @param found what the key has now
   */
  #isHarmlessChange(object: StoredObject, found: StoredObject | undefined): boolean {
    const judged = this.#overwrites.get(object)?.current;
    if (judged === undefined) return false;
    if (found !== undefined) return this.#isAsJudged(found, judged);
    // The key is gone. That is expected if its object had an owner: when we delete an owner to make
    // room, the garbage collector deletes what it owned.
    return judged.owners.length > 0 && !this.#isUpdateOfLiveObject(object);
  }

  #isAsJudged(found: StoredObject, judged: StoredObject): boolean {
    return isSameObjectContent(found.keyValue, judged.keyValue, this.#plan.now.options);
  }

  /** Whether the plan found the object itself in the cluster, and not being deleted. */
  #isUpdateOfLiveObject(object: StoredObject): boolean {
    const overwrite = this.#plan.overwrites.get(object);
    return overwrite?.kind === 'update' && !overwrite.current.isTerminating;
  }

  /** Marks an object as still to be written, on condition that its key holds `current`. */
  #expect(object: StoredObject, current: StoredObject | undefined): void {
    const overwrite = this.#overwrites.get(object);
    if (overwrite && current) this.#overwrites.set(object, { ...overwrite, current });
    else this.#overwrites.delete(object);
    this.#pending.set(object, current?.keyValue.modRevision ?? 0);
  }

  /** Returns the put of an object, or gives the object up if no safe value can be made for it. */
  #putOf(object: StoredObject): ConditionalPut | undefined {
    const overwrite = this.#overwrites.get(object);
    const value =
      overwrite?.kind === 'update'
        ? directUpdate(object, overwrite.current, this.#plan.now.options)
        : object.keyValue.value;
    if (typeof value === 'string') return void this.#fail(object, value);
    return { key: object.keyValue.key, value, modRevision: this.#pending.get(object) ?? 0 };
  }

  #succeed(object: StoredObject): void {
    this.#pending.delete(object);
    this.#overwrites.delete(object);
    this.#written.add(object);
  }

  #fail(object: StoredObject, reason: string): void {
    this.#pending.delete(object);
    this.#overwrites.delete(object);
    this.#written.delete(object);
    this.#failed.set(object, reason);
  }
}

/** Returns why a written object cannot count as restored, given what its key has now. */
function lossOf(object: StoredObject, current: StoredObject | undefined): string | undefined {
  if (current === undefined) return 'it was written, but has been deleted again';
  if (current.isTerminating) return 'it was written, but is being deleted again';
  // A value that is not decrypted has no known UID. A key with a version above 1 has been updated
  // since it was created, so it is assumed to hold our object still.
  const isUpdate = object.uid === '' && current.keyValue.version > 1;
  if (isUpdate || isSameObject(object, current)) return undefined;
  return 'it was written, but another object has taken its place';
}

/** Yields the transactions of a step, in groups that may be sent at the same time. */
function* transactionsOf(step: Step, predecessors: Predecessors): Generator<Transaction[]> {
  let group: Transaction[] = [];
  for (const family of step) {
    for (const transaction of split(family, predecessors)) {
      if (group.length > 0 && !mayJoin(group, transaction, predecessors)) {
        yield group;
        group = [];
      }
      group.push(transaction);
    }
  }
  if (group.length > 0) yield group;
}

/**
 * Divides a family (an owner and the dependents that must directly follow it, see `write-order.ts`)
 * into transactions. The owner shares the first one with the first dependent of each resource, as
 * far as they fit. Every other dependent gets a transaction of its own.
 */
function split(family: Family, predecessors: Predecessors): Transaction[] {
  const together: StoredObject[] = [];
  const alone = new Set<StoredObject>();
  let bytes = 0;
  for (const object of family) {
    const size = object.keyValue.value.length;
    const fits =
      bytes + size <= USUAL_LIMITS.bytes &&
      !together.some(({ directory }) => directory === object.directory) &&
      !predecessors.get(object)?.some((predecessor) => alone.has(predecessor));
    if (fits || together.length === 0) {
      together.push(object);
      bytes += size;
    } else {
      alone.add(object);
    }
  }
  return together.length === 0 ? [] : [together, ...[...alone].map((object) => [object])];
}

/** Whether a transaction may be sent at the same time as a group of others. */
function mayJoin(
  group: readonly Transaction[],
  transaction: Transaction,
  predecessors: Predecessors,
): boolean {
  const sent = group.flat();
  return (
    group.length < MAX_CONCURRENT_TRANSACTIONS &&
    sent[0]?.directory === transaction[0]?.directory &&
    // Services are written one at a time, because each changes the same keys, the bitmaps of the
    // node ports and addresses that are in use.
    !transaction.some(({ directory }) => directory === SERVICES) &&
    !transaction.some((object) => predecessors.get(object)?.some((one) => sent.includes(one)))
  );
}
