import { createHash } from 'node:crypto';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { ConditionalWrite } from '../../client/bulk-write.js';
import type { PlanBatch, WritePlan, Writer } from './apply-plan.js';
import type { RecordWrite } from './import/record-decoder.js';
import type { WritePolicy } from './write-policy.js';

/*
 * Turns the records of a file into a write plan for `import`. `import/` parses the file, and
 * `apply-plan.ts` writes the plan. This file decides which existing keys a record may replace.
 */

/** Number of keys that are read from the cluster at the same time. */
const MAX_READS = 32;
/** Number of keys that are remembered to find one that occurs twice. */
const MAX_REMEMBERED_KEYS = 2_000_000;

type Batches = AsyncIterable<readonly RecordWrite[]>;

export interface ImportOptions extends Pick<WritePolicy, 'overwrites'> {
  /** Reads the whole file. It is called twice: to check the file (`isCheck`), and to write it. */
  readonly read: (isCheck: boolean) => Batches;
  /**
   * Whether the file comes from this cluster, so that its revisions are meaningful here. A key is
   * then replaced if it has not changed since the revision in its record.
   */
  readonly isSameCluster?: boolean | undefined;
  /** Default: {@link MAX_REMEMBERED_KEYS}. */
  readonly maxRememberedKeys?: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Plans to write the records of a file. Reads it once, to find errors before anything is written.
 * @throws ToolError if a key occurs with different values; the errors of `read`
 */
export async function planImport(options: ImportOptions): Promise<WritePlan> {
  const { read, overwrites, isSameCluster, signal } = options;
  const planOf = (batches: (writer: Writer) => AsyncIterable<PlanBatch>): WritePlan => ({
    write: (writer) => writer.keys(batches(writer), { newer: 'has changed, and stays as it is' }),
  });
  if (overwrites) return planOf(await overwriting(options));
  if (isSameCluster) for await (const _writes of read(true)) signal?.throwIfAborted();
  else await refuseContradictions(read(true), options);
  return planOf(async function* (writer) {
    const records = isSameCluster ? read(false) : withStrictConditions(read(false), writer);
    for await (const writes of records) yield { writes };
  });
}

/**
 * Checks a file whose records replace every key as it is when the plan is first rehearsed. Of
 * several records of one key only the last is written, so that a repeated import changes nothing.
 */
async function overwriting(
  options: ImportOptions,
): Promise<(writer: Writer) => AsyncGenerator<PlanBatch>> {
  const { read, signal, maxRememberedKeys = MAX_REMEMBERED_KEYS } = options;
  const lastRecords = new Map<string, number>();
  let count = 0;
  for await (const writes of read(true)) {
    signal?.throwIfAborted();
    for (const name of writes.map(({ key }) => digest(key))) {
      count++;
      if (lastRecords.size < maxRememberedKeys || lastRecords.has(name))
        lastRecords.set(name, count);
    }
  }
  let notAfter: number | undefined;
  return async function* (writer) {
    let at = 0;
    const isLast = ({ key }: RecordWrite): boolean => ++at >= (lastRecords.get(digest(key)) ?? 0);
    for await (const writes of read(false)) {
      notAfter ??= writes[0] && (await writer.read(writes[0].key)).revision;
      yield {
        writes: writes.filter(isLast).map((each) => ({ ...each, notAfter, isExact: false })),
      };
    }
  };
}

function digest(bytes: Buffer): string {
  return createHash('sha1').update(bytes).digest('binary');
}

/**
 * Sets the conditions for the writes of a file that may come from another cluster, whose revisions
 * say nothing about this one. Even equal revisions prove nothing, because two clusters that were
 * filled by the same script have the same revisions.
 * - A record that was exported from a cluster (`isCopy`) is written only if the key does not exist
 *   (`notAfter: 0`).
 * - A record with only a `mod_revision` states a condition: it replaces exactly that revision.
 * - A difference from `diff` applies only to the revision and the value that it names.
 */
async function* withStrictConditions(
  batches: Batches,
  writer: Writer,
): AsyncGenerator<ConditionalWrite[]> {
  const withCondition = async (write: RecordWrite): Promise<ConditionalWrite> => {
    if (write.isCopy || write.notAfter === 0) return { ...write, notAfter: 0 };
    const { keyValue: now } = await writer.read(write.key);
    if (now === undefined) return write.isExact ? write : { ...write, notAfter: 0 };
    const isMeant = now.modRevision === write.notAfter && (write.before?.equals(now.value) ?? true);
    return isMeant ? write : { ...write, notAfter: 0 };
  };
  for await (const writes of batches) {
    for (let at = 0; at < writes.length; at += MAX_READS) {
      yield await Promise.all(writes.slice(at, at + MAX_READS).map(withCondition));
    }
  }
}

/**
 * Refuses a file that has two different values for one key. The first value would be written, and
 * the second, which is usually the newer one, would then be skipped because the key exists. Only
 * hashes are kept in memory.
 */
async function refuseContradictions(batches: Batches, options: ImportOptions): Promise<void> {
  const { signal, maxRememberedKeys = MAX_REMEMBERED_KEYS } = options;
  const values = new Map<string, string>();
  for await (const writes of batches) {
    signal?.throwIfAborted();
    for (const { key, content, isExact } of writes) {
      if (isExact || content === undefined) continue;
      const name = digest(key);
      const value = digest(content.value);
      if ((values.get(name) ?? value) !== value) {
        throw new ToolError(
          'invalid-input',
          `the key ${shownKey(key)} occurs with different values`,
          { hint: 'remove all but one; with "import --overwrite", the last one counts' },
        );
      }
      if (values.size < maxRememberedKeys) values.set(name, value);
    }
  }
}
