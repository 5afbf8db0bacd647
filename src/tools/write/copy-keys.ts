import { EMPTY_BYTES, startsWith } from '../../base/bytes.js';
import { joinKeys, type KeyPair } from '../../base/key-join.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { GuardedWrite } from '../../client/bulk-write.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../decoding/decode-value.js';
import { valueAt } from '../decoding/object-fields.js';
import { narrowPages } from '../sources/narrow-pages.js';
import { type KeySource, prefixRange, type SourceRange } from '../sources/source.js';
import type { PlanBatch, WritePlan } from './apply-plan.js';
import type { KeyOutcome } from './write-report.js';

/*
 * A rename copies all keys, and then deletes each original that still equals its copy. So at every
 * moment each value has one of its two names, and an interrupted rename can be repeated.
 */

const BATCH_KEYS = 500;
const BATCH_BYTES = 4 * 1024 * 1024;
/** Number of keys that a refusal names. */
const NAMED_KEYS = 5;
const NOT_DELETED = 'was changed meanwhile, or its copy was, and is not deleted';
const REMOVAL_REASONS = {
  kept: NOT_DELETED,
  newer: NOT_DELETED,
  'changed-again': 'was deleted, but another client has written it again',
};

/** The progress counts the keys that were compared. Its total is not known, and therefore 0. */
export interface CopyOptions extends OperationOptions {
  readonly cluster: KeySource;
  readonly from: Buffer;
  readonly to: Buffer;
  /** Whether `from` and `to` are prefixes, not single keys. */
  readonly isPrefix: boolean;
  /** Whether to replace keys that have another value or lease. */
  readonly overwrites: boolean;
  /** Whether to copy Kubernetes objects, which then disagree with their keys. */
  readonly allowsObjects: boolean;
  readonly deletesOriginals: boolean;
}

export interface CopyPlan extends WritePlan {
  /** The numbers of keys, after the run. `deleted` is undefined if that step was not reached. */
  readonly done: { copied: number; deleted?: number };
}

/**
 * Plans to copy keys with their leases. Compares both sides first, so that a refusal comes before
 * any write.
 * @throws ToolError, RpcError
 */
export async function planCopy(options: CopyOptions): Promise<CopyPlan> {
  const { from, to, isPrefix, overwrites, allowsObjects } = options;
  if (from.equals(to) || (isPrefix && (startsWith(from, to) || startsWith(to, from)))) {
    const hint = isPrefix ? 'go by way of a prefix that lies outside both' : undefined;
    throw new ToolError('invalid-argument', `${shownKey(from)} and ${shownKey(to)} overlap`, {
      hint,
    });
  }
  const revision = await currentRevision(options);
  const taken: Buffer[] = [];
  let [originals, conflicts] = [0, 0];
  await runStep('comparing', options, async (report) => {
    for await (const { kind, key, before } of pairsAt(revision, options)) {
      if (before === undefined) continue;
      if (++originals % BATCH_KEYS === 0) report(originals, 0);
      if (!allowsObjects) refuseObject(Buffer.concat([from, key]), before.value);
      if (kind === 'changed' && conflicts++ < NAMED_KEYS) taken.push(Buffer.concat([to, key]));
    }
  });
  if (originals === 0) {
    const hint = isPrefix ? undefined : '--prefix takes all keys that begin with it';
    const message = isPrefix
      ? `no key begins with ${shownKey(from)}`
      : `${shownKey(from)} does not exist`;
    throw new ToolError('failed', message, { hint });
  }
  if (conflicts > 0 && !overwrites) {
    const more = conflicts > NAMED_KEYS ? ` and ${conflicts - NAMED_KEYS} more` : '';
    const names = taken.map((key) => shownKey(key)).join(', ');
    throw new ToolError('failed', `there is already another value or lease at ${names}${more}`, {
      hint: 'nothing was changed; --overwrite replaces existing keys',
    });
  }
  const copyOf: StepFor = (before, { key, after }) => ({
    key: Buffer.concat([to, key]),
    content: { value: before.value, lease: before.lease },
    notAfter: after?.modRevision ?? 0,
  });
  const done: CopyPlan['done'] = { copied: 0 };
  return {
    done,
    takesLeased: true,
    async write(writer) {
      const { report } = writer;
      await writer.keys(batchesOf(pairsAt(revision, options), copyOf));
      done.copied = report.count('written', 'unchanged');
      // The original of a key whose lease has ended is gone too.
      if (!options.deletesOriginals || report.notWritten.length > report.count('no-lease')) return;
      const removalOf: StepFor = ({ modRevision }, { kind, key: rest }) => {
        const key = Buffer.concat([from, rest]);
        if (kind !== 'equal' && !report.isDryRun) return { key, result: 'kept' };
        return { key, content: undefined, notAfter: modRevision };
      };
      const pairs = pairsAt(await currentRevision(options), options);
      await writer.keys(batchesOf(pairs, removalOf), REMOVAL_REASONS);
      done.deleted = report.count('written', 'unchanged') - done.copied;
    },
  };
}

type StepFor = (original: KeyValue, pair: KeyPair<KeyValue>) => GuardedWrite | KeyOutcome;

async function* batchesOf(
  pairs: AsyncIterable<KeyPair<KeyValue>>,
  stepFor: StepFor,
): AsyncGenerator<PlanBatch> {
  let [writes, leftOut, bytes] = [[] as GuardedWrite[], [] as KeyOutcome[], 0];
  for await (const pair of pairs) {
    if (pair.before === undefined) continue;
    const step = stepFor(pair.before, pair);
    if ('result' in step) leftOut.push(step);
    else writes.push(step);
    bytes += pair.before.value.length;
    if (writes.length + leftOut.length < BATCH_KEYS && bytes < BATCH_BYTES) continue;
    yield { writes, leftOut };
    [writes, leftOut, bytes] = [[], [], 0];
  }
  yield { writes, leftOut };
}

/** Joins originals and copies by what follows the prefix, which is the `key` of each pair. */
function pairsAt(revision: number, options: CopyOptions): AsyncIterable<KeyPair<KeyValue>> {
  async function* below(prefix: Buffer): AsyncGenerator<KeyValue> {
    const range = rangeOf(prefix, options);
    for await (const { keyValues } of narrowPages(options.cluster, { range, revision })) {
      for (const each of keyValues) yield { ...each, key: each.key.subarray(prefix.length) };
    }
  }
  return joinKeys(below(options.from), below(options.to), 'lease');
}

function rangeOf(key: Buffer, { isPrefix }: CopyOptions): SourceRange {
  return isPrefix ? prefixRange(key) : { key, rangeEnd: EMPTY_BYTES };
}

async function currentRevision({ cluster, from }: CopyOptions): Promise<number> {
  const range = { key: from, rangeEnd: EMPTY_BYTES };
  return (await cluster.page({ range, limit: 1, keysOnly: true })).revision;
}

function refuseObject(key: Buffer, value: Buffer): void {
  const decoded = decodeValue(key, value);
  if (decoded === undefined) return;
  // Without a UID, it is a manifest that some other program keeps in etcd.
  if (decoded.storage === 'json' && valueAt(decoded.object, 'metadata', 'uid') === undefined)
    return;
  throw new ToolError(
    'failed',
    `${shownKey(key)} is a Kubernetes object, which must agree with its key`,
    {
      hint: 'nothing was changed; --force takes the bytes as they are, but aesgcm decrypts them only under their old key',
    },
  );
}
