import { isSameValue } from '../../base/plain-value.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { possiblePrefixes } from '../decoding/object-key.js';
import { type ApiServer, isServable } from '../kubernetes/objects/api-server.js';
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

/** Maximum number of prefixes of which it is remembered whether they are a registry. */
const MAX_KNOWN_PREFIXES = 10_000;
const NOT_SERVED = 'cannot be written through the API server; --kubeconfig=none writes it to etcd';

/** The part of the write operation that these rules use. */
interface KeyWriter {
  readonly report: WriteReport;
  keys(batches: { writes: PlannedWrite[] }[]): Promise<void>;
  tell(outcomes: readonly KeyOutcome[]): Promise<void>;
}

interface Cluster {
  readonly cluster: KeySource;
  readonly decoding: DecodeOptions;
  readonly apiServer: ApiServer | undefined;
}

/** Applies the rules for existing Kubernetes objects to a plan that knows only keys, such as an import. */
export class ObjectWrites {
  readonly #writer: KeyWriter;
  readonly #options: Cluster;
  readonly #registries = new Map<string, Registry | undefined>();
  readonly #doomed = new Map<Registry, ObjectSet>();
  readonly #checks = new Map<Registry, HarmCheck>();

  constructor(writer: KeyWriter, options: Cluster) {
    this.#writer = writer;
    this.#options = options;
  }

  /** Returns what is left to write to etcd. Deletions wait for {@link finish}. */
  async others(writes: readonly PlannedWrite[]): Promise<PlannedWrite[]> {
    const others: PlannedWrite[] = [];
    for (const write of writes) {
      const prefixes =
        write.notAfter === 0 || write.isChecked ? [] : possiblePrefixes(write.key.toString());
      const now = prefixes.length === 0 ? undefined : await this.#registryAmong(prefixes);
      const step = now === undefined ? write : await this.#stepFor(write, now);
      if (step !== undefined && 'result' in step) await this.#writer.tell([step]);
      else if (step !== undefined) others.push(step);
    }
    return others;
  }

  /** Makes the deletions, now that the written objects no longer use what goes. */
  async finish(): Promise<void> {
    for (const [now, objects] of this.#doomed)
      await deleteObjects(objects.all(), { ...this.#options, now }, this.#writer);
  }

  async #stepFor(
    write: PlannedWrite,
    now: Registry,
  ): Promise<PlannedWrite | KeyOutcome | undefined> {
    const { key, content, notAfter = Infinity, isExact } = write;
    const { apiServer, decoding } = this.#options;
    const current = await now.get(key.toString().slice(now.prefix.length));
    if (current === undefined || current.fault !== undefined || isRemade(current)) return write;
    const { modRevision, value } = current.keyValue;
    // The guard of the write has the last word on these.
    if (
      (isExact ? modRevision !== notAfter : modRevision > notAfter) ||
      content?.value.equals(value)
    )
      return write;
    if (content === undefined) {
      const objects = this.#doomed.get(now) ?? new ObjectSet();
      objects.add(current);
      return void this.#doomed.set(now, objects);
    }
    const wanted = now.objectOf({ ...current.keyValue, ...content }, modRevision);
    const refused = (reason: string): KeyOutcome => ({ key, result: 'refused', reason });
    if (wanted === undefined || wanted.fault !== undefined)
      return apiServer ? refused(NOT_SERVED) : write;
    // An edit of this very revision means every field, also in the status.
    if (isExact && apiServer === undefined) return write;
    if (!isSameObject(wanted, current)) {
      if (await this.#mayReplace(wanted, current, now)) return write;
      return refused(
        `is another object now; if that may go with all that it owns and stores, first run: ${kubectlCommand('delete', current, apiServer?.flags)}`,
      );
    }
    const isSame = isSameObjectContent(wanted.keyValue, current.keyValue, decoding);
    if (
      isExact &&
      (isSame ||
        !isSameValue(contentOf(wanted, decoding).status, contentOf(current, decoding).status))
    )
      return refused(NOT_SERVED);
    if (isSame) return { key, result: 'unchanged', revision: modRevision };
    if (apiServer === undefined) {
      const updated =
        refusalIfImmutable(wanted, current, decoding) ?? directUpdate(wanted, current, decoding);
      if (typeof updated === 'string') return refused(`is not written: ${updated}`);
      return {
        ...write,
        content: { ...content, value: updated },
        notAfter: modRevision,
        isExact: true,
      };
    }
    const change = { now, current, wanted };
    if (!isServable(change)) return refused(NOT_SERVED);
    const { isDryRun } = this.#writer.report;
    let revision: number | undefined;
    let refusal = await apiServer.refusalOf(change);
    if (!isDryRun)
      refusal ??= await apiServer.write(change, (at) => {
        revision = at;
      });
    if (refusal !== undefined) return refused(`is not written: ${refusal}`);
    return { key, result: 'written', revision, ...(isDryRun && { change: 'replaced' }) };
  }

  /** Whether a put is all that it takes to give the key another UID. */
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
 * Deletes the objects that nothing needs any more. Each gets a revision of its own, as Kubernetes
 * requires.
 */
export async function deleteObjects(
  objects: readonly StoredObject[],
  options: DeletionOptions,
  writer: KeyWriter,
): Promise<void> {
  const { now, apiServer } = options;
  const { isDryRun, objects: restores } = writer.report;
  const planned = isDryRun ? restores.flatMap(({ plan }) => [...plan.writes.keys()]) : [];
  const refused = await refusedDeletions(objects, { ...options, planned });
  /** What the objects use that have stayed against the plan. */
  const needed = new Set<string>();
  for (const object of deletionOrder(objects)) {
    const { key } = object.keyValue;
    const leftBefore = writer.report.notWritten.length;
    const change = { now, current: object, wanted: undefined };
    const found = await now.get(object.path);
    const reason =
      refused.get(object) ??
      (needed.has(object.path) ? 'an object that needs it has stayed' : undefined);
    if (found === undefined) await writer.tell([{ key, result: 'unchanged' }]);
    else if (reason !== undefined)
      await writer.tell([{ key, result: 'refused', reason: `is not deleted: ${reason}` }]);
    else if (apiServer !== undefined && isServable(change) && !isDryRun)
      await writer.tell([await deleteThrough(apiServer, object, now)]);
    else {
      // The object's status may have changed since the plan was made.
      const { keyValue } = isSameObjectContent(object.keyValue, found.keyValue, now.options)
        ? found
        : object;
      await writer.keys([
        { writes: [{ key, content: undefined, notAfter: keyValue.modRevision, isChecked: true }] },
      ]);
    }
    if (writer.report.notWritten.length === leftBefore) continue;
    for (const path of [...object.uses, ...containersOf(object)]) needed.add(path);
  }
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
      left && 'is marked for deletion, and goes when Kubernetes has cleaned up after it';
    return { key, result: revision === undefined ? 'unchanged' : 'written', revision, reason };
  }
  if (refusal !== undefined)
    return { key, result: 'refused', reason: `is not deleted: ${refusal}` };
  return { key, result: 'written', revision, reason: 'was deleted, and has been made again' };
}
