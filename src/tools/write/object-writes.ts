import { isSameValue } from '../../base/plain-value.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { possiblePrefixes } from '../decoding/object-key.js';
import { type ApiServer, canAskApiServer } from '../kubernetes/objects/api-server.js';
import {
  type DeletionOptions,
  deletionOrder,
  refusedDeletions,
} from '../kubernetes/objects/deletion-check.js';
import { HarmCheck } from '../kubernetes/objects/harm-check.js';
import { ObjectSet } from '../kubernetes/objects/object-set.js';
import { directUpdate, refusalIfImmutable } from '../kubernetes/objects/object-update.js';
import { Registry } from '../kubernetes/objects/registry.js';
import {
  containersOf,
  contentOf,
  isRemade,
  isSameObject,
  isSameObjectContent,
  kubectlCommand,
  type StoredObject,
} from '../kubernetes/objects/stored-object.js';
import type { KeySource } from '../sources/source.js';
import { registryAbove } from './touched-keys.js';
import type { KeyOutcome, PlannedWrite, WriteReport } from './write-report.js';

/*
 * Commands such as `import` and `edit` know only keys, but some keys are Kubernetes objects, and a
 * plain put or deletion of an object can do harm in a running cluster. `apply-plan.ts` passes the
 * writes of existing keys through this file, which sends a change of an object through the API
 * server if there is one, and otherwise checks that writing it to etcd is safe.
 */

/**
 * Maximum number of key prefixes for which it is cached whether an API server stores objects there.
 */
const MAX_KNOWN_PREFIXES = 10_000;
const NOT_SERVED = 'cannot be written through the API server; --kubeconfig=none writes it to etcd';

/** The part of the `Writer` of `apply-plan.ts` that these rules use. */
interface KeyWriter {
  readonly report: WriteReport;
  keys(batches: { writes: PlannedWrite[] }[]): Promise<void>;
  record(outcomes: readonly KeyOutcome[]): Promise<void>;
}

interface Cluster {
  readonly cluster: KeySource;
  readonly decoding: DecodeOptions;
  readonly apiServer: ApiServer | undefined;
}

type Put = PlannedWrite & { readonly content: NonNullable<PlannedWrite['content']> };
/** A write that is left for etcd, or the outcome of one that has been dealt with. */
type Step = PlannedWrite | KeyOutcome;

function refused(key: Buffer, reason: string): KeyOutcome {
  return { key, result: 'refused', reason };
}

/** Sorts out the writes of one plan that would change or delete existing Kubernetes objects. */
export class ObjectWrites {
  readonly #writer: KeyWriter;
  readonly #options: Cluster;
  readonly #registries = new Map<string, Registry | undefined>();
  readonly #toDelete = new Map<Registry, ObjectSet>();
  readonly #checks = new Map<Registry, HarmCheck>();

  constructor(writer: KeyWriter, options: Cluster) {
    this.#writer = writer;
    this.#options = options;
  }

  /**
   * Returns the writes that go to etcd directly. The others have been made through the API server
   * or refused, except for deletions, which wait for {@link finish}.
   */
  async others(writes: readonly PlannedWrite[]): Promise<PlannedWrite[]> {
    const others: PlannedWrite[] = [];
    for (const write of writes) {
      const prefixes =
        write.notAfter === 0 || write.isChecked ? [] : possiblePrefixes(write.key.toString());
      const now = prefixes.length === 0 ? undefined : await this.#registryAmong(prefixes);
      const step = now === undefined ? write : await this.#stepFor(write, now);
      if (step !== undefined && 'result' in step) await this.#writer.record([step]);
      else if (step !== undefined) others.push(step);
    }
    return others;
  }

  /**
   * Carries out the deletions that were put off. They come last, because other objects may refer to
   * the deleted ones until the plan has updated them.
   */
  async finish(): Promise<void> {
    for (const [now, objects] of this.#toDelete)
      await deleteObjects(objects.all(), { ...this.#options, now }, this.#writer);
  }

  /** Returns undefined for a deletion, which is put off until {@link finish}. */
  async #stepFor(write: PlannedWrite, now: Registry): Promise<Step | undefined> {
    const { key, content, notAfter = Infinity, isExact } = write;
    const current = await now.get(now.pathOf(key));
    // An unreadable value cannot be checked. An object that Kubernetes creates again by itself,
    // such as an Event or a Lease, needs no check.
    if (current === undefined || current.fault !== undefined || isRemade(current)) return write;
    const { modRevision, value } = current.keyValue;
    // If the key has changed since the plan saw it, or has the wanted value already, the
    // conditional write is passed on unchecked. It reports such a key as `newer` or `unchanged`.
    const isNewer = isExact ? modRevision !== notAfter : modRevision > notAfter;
    if (isNewer || content?.value.equals(value)) return write;
    if (content !== undefined) return this.#stepForUpdate({ ...write, content }, current, now);
    const objects = this.#toDelete.get(now) ?? new ObjectSet();
    objects.add(now.hold(current));
    this.#toDelete.set(now, objects);
    return undefined;
  }

  async #stepForUpdate(write: Put, current: StoredObject, now: Registry): Promise<Step> {
    const { key, content, isExact } = write;
    const { apiServer, decoding } = this.#options;
    const { modRevision } = current.keyValue;
    const wanted = now.objectOf({ ...current.keyValue, ...content }, modRevision);
    if (wanted === undefined || wanted.fault !== undefined)
      return apiServer ? refused(key, NOT_SERVED) : write;
    // A write with `isExact`, as from `edit`, was derived from the present version of the object.
    // Every difference is then intended, even in the status, so the value goes to etcd as it is.
    if (isExact && apiServer === undefined) return write;
    if (!isSameObject(wanted, current)) {
      if (await this.#mayReplace(wanted, current, now)) return write;
      return refused(
        key,
        `is a different object now; if it is safe to delete, with all that it owns and stores, first run: ${kubectlCommand('delete', current, apiServer?.flags)}`,
      );
    }
    const isSame = isSameObjectContent(wanted.keyValue, current.keyValue, decoding);
    // The API server would silently ignore an edit of the status, or of the fields that it sets
    // itself, so such an edit is refused.
    const statusOf = (object: StoredObject) => contentOf(object, decoding).status;
    if (isExact && (isSame || !isSameValue(statusOf(wanted), statusOf(current))))
      return refused(key, NOT_SERVED);
    if (isSame) return { key, result: 'unchanged', revision: modRevision };
    if (apiServer !== undefined) return this.#updateThrough(apiServer, { now, current, wanted });
    // Both functions return a text if they refuse the change.
    const updated =
      refusalIfImmutable(wanted, current, decoding) ?? directUpdate(wanted, current, decoding);
    if (typeof updated === 'string') return refused(key, `is not written: ${updated}`);
    return {
      ...write,
      content: { ...content, value: updated },
      notAfter: modRevision,
      isExact: true,
    };
  }

  async #updateThrough(
    apiServer: ApiServer,
    change: { now: Registry; current: StoredObject; wanted: StoredObject },
  ): Promise<KeyOutcome> {
    const { key } = change.current.keyValue;
    if (!canAskApiServer(change)) return refused(key, NOT_SERVED);
    const { isDryRun } = this.#writer.report;
    let revision: number | undefined;
    let refusal = await apiServer.refusalOf(change);
    if (!isDryRun)
      refusal ??= await apiServer.write(change, (at) => {
        revision = at;
      });
    if (refusal !== undefined) return refused(key, `is not written: ${refusal}`);
    return { key, result: 'written', revision, ...(isDryRun && { change: 'replaced' }) };
  }

  /**
   * Whether an object may be replaced by one with another UID in a single put. That is not so if
   * the present object must be deleted first, or if its loss would do harm.
   */
  async #mayReplace(wanted: StoredObject, current: StoredObject, now: Registry): Promise<boolean> {
    const check =
      this.#checks.get(now) ??
      new HarmCheck({
        past: now,
        now,
        apiServer: undefined,
        currentAt: (path) => now.get(path),
        plannedAt: () => undefined,
      });
    this.#checks.set(now, check);
    const verdicts = await check.judge(wanted, new Set([current.uid]));
    return !verdicts.some(({ refusal, deletesFirst }) => refusal !== undefined || deletesFirst);
  }

  /** Returns the objects below the first of these prefixes that an API server uses, if any. */
  async #registryAmong(prefixes: readonly string[]): Promise<Registry | undefined> {
    const { cluster, decoding } = this.#options;
    for (const prefix of prefixes) {
      if (!this.#registries.has(prefix)) {
        if (this.#registries.size >= MAX_KNOWN_PREFIXES) this.#registries.clear();
        const isRegistry = (await registryAbove(cluster, prefix)) === prefix;
        this.#registries.set(
          prefix,
          isRegistry ? new Registry(cluster, prefix, decoding) : undefined,
        );
      }
      const registry = this.#registries.get(prefix);
      if (registry !== undefined) return registry;
    }
    return undefined;
  }
}

/**
 * Deletes objects, except those that are still needed. Each deletion gets a revision of its own,
 * because the watches of Kubernetes expect that of every change.
 */
export async function deleteObjects(
  objects: readonly StoredObject[],
  options: DeletionOptions,
  writer: KeyWriter,
): Promise<void> {
  const { isDryRun, objects: restores } = writer.report;
  // A dry run has not written the restored objects, so the check must be told about them.
  const planned = isDryRun ? restores.flatMap(({ plan }) => [...plan.writes.keys()]) : [];
  const refusals = await refusedDeletions(objects, { ...options, planned });
  /**
   * When the deletion of an object fails, the objects that it uses or that contain it must stay
   * too. These are their paths.
   */
  const needed = new Set<string>();
  for (const object of deletionOrder(objects)) {
    const failuresBefore = writer.report.notWritten.length;
    const refusal =
      refusals.get(object) ??
      (needed.has(object.path) ? 'an object that needs it still exists' : undefined);
    await deleteObject(object, refusal, options, writer);
    if (writer.report.notWritten.length === failuresBefore) continue;
    for (const path of [...object.uses, ...containersOf(object)]) needed.add(path);
  }
}

/** @param refusal the reason why the object must stay, if there is one */
async function deleteObject(
  object: StoredObject,
  refusal: string | undefined,
  { now, apiServer }: DeletionOptions,
  writer: KeyWriter,
): Promise<void> {
  const { key } = object.keyValue;
  const found = await now.get(object.path);
  if (found === undefined) return writer.record([{ key, result: 'unchanged' }]);
  if (refusal !== undefined) return writer.record([refused(key, `is not deleted: ${refusal}`)]);
  const change = { now, current: object, wanted: undefined };
  if (apiServer !== undefined && canAskApiServer(change) && !writer.report.isDryRun)
    return writer.record([await deleteThrough(apiServer, object, now)]);
  // A new status since the plan was made does not stop the deletion, whereas any other change does.
  const isSame = isSameObjectContent(object.keyValue, found.keyValue, now.options);
  const notAfter = (isSame ? found : object).keyValue.modRevision;
  return writer.keys([{ writes: [{ key, content: undefined, notAfter, isChecked: true }] }]);
}

async function deleteThrough(
  apiServer: ApiServer,
  current: StoredObject,
  now: Registry,
): Promise<KeyOutcome> {
  const { key } = current.keyValue;
  let revision: number | undefined;
  const refusal = await apiServer.write({ now, current, wanted: undefined }, (at) => {
    revision = at;
  });
  const left = await now.get(current.path);
  if (left === undefined || left.isTerminating) {
    const reason =
      left && 'is marked for deletion, and is removed when Kubernetes has cleaned up after it';
    return { key, result: revision === undefined ? 'unchanged' : 'written', revision, reason };
  }
  if (refusal !== undefined) return refused(key, `is not deleted: ${refusal}`);
  return { key, result: 'written', revision, reason: 'was deleted, and has been recreated' };
}
