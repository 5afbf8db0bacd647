import { EMPTY_BYTES, keyText, startsWith } from '../../base/bytes.js';
import { joinKeys } from '../../base/key-join.js';
import { runStep } from '../../base/operation.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { Client } from '../../client/client.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../decoding/decode-value.js';
import { valueAt } from '../decoding/object-fields.js';
import { requireSound } from '../sources/completeness.js';
import { LastingState } from '../sources/lasting-state.js';
import { showSameKeys } from '../sources/shared-keys.js';
import { type KeySource, prefixRange, type SourceRange } from '../sources/source.js';
import type { ApplyOptions, WritePlan, Writer } from './apply-plan.js';
import { isSameCluster } from './same-cluster.js';
import { inBatches, isAsWanted, type StatePair, type Step, stepToState } from './state-steps.js';

/*
 * Makes the plans of `cp` and `mv`. A rename copies all keys, and then deletes each original that
 * still equals its copy, on the condition that neither has changed. So each value is stored under its
 * old key, its new key or both, and an interrupted rename can be repeated.
 */

/** The progress of the comparison is reported after this many keys. */
const REPORTED_KEYS = 500;
const REMOVAL_REASONS = {
  kept: 'has no equal copy, and is not deleted',
  newer: 'stays, because it or its copy was changed meanwhile',
  'changed-again': 'was deleted, but another client has written it again',
};

interface Cluster extends ApplyOptions {
  readonly client: Client;
}

/**
 * What to copy or rename, and where to. The progress listener gets the number of keys compared so
 * far, and a total of 0 because the total is not known.
 */
export interface CopyOptions extends Cluster {
  /** The cluster into which the keys are copied. */
  readonly cluster: KeySource;
  /** Where the originals are read, if they are not the present keys of `cluster`. */
  readonly source?: KeySource | undefined;
  /** Default: the current revision of `source`. */
  readonly revision?: number | undefined;
  /**
   * The connection to `source`, for a rename that has to delete the originals in another cluster.
   */
  readonly origin?: Cluster | undefined;
  readonly from: Buffer;
  readonly to: Buffer;
  /** Whether `from` and `to` are prefixes, not single keys. */
  readonly isPrefix: boolean;
  /**
   * Whether to copy Kubernetes objects, although the name inside each will not match its new key.
   */
  readonly allowsObjects: boolean;
  readonly deletesOriginals: boolean;
}

export interface CopyPlan extends WritePlan {
  /**
   * How many keys were copied and deleted. `deleted` stays undefined if the run did not get that
   * far.
   */
  readonly done: { copied: number; deleted?: number };
}

/**
 * Plans to copy keys with their leases. Reads the originals first, so that a refusal comes before
 * any write.
 * @throws ToolError, RpcError
 */
export async function planCopy(options: CopyOptions): Promise<CopyPlan> {
  const { from, to, source, origin, isDryRun } = options;
  if (overlaps(options) && !source) throw overlapError(options);
  const pairs = pairsNow(options);
  await requireCopyable(pairs(), options);
  // This test may write, so it comes last, and only for a rename, because nothing else deletes keys.
  const unchecked = origin && source && (await requireOtherKeys({ ...options, origin, source }));
  if (source) await requireSound(source);

  const copy = (writer: Writer): Promise<void> => {
    const copyOf = async (pair: StatePair): Promise<Step | undefined> => {
      const step = pair.before && (await stepToState(Buffer.concat([to, pair.key]), pair, writer));
      return step && { ...step, isChecked: true };
    };
    return writer.keys(inBatches(pairs(), copyOf));
  };
  /** @param copier the writer of the copies */
  const remove = (writer: Writer, copier: Writer): Promise<void> => {
    const notCopied = new Set(copier.report.notWritten.map(({ key }) => keyText(key)));
    const removalOf = async (pair: StatePair): Promise<Step | undefined> => {
      const key = Buffer.concat([from, pair.key]);
      const gone = {
        key,
        result: 'kept',
        reason: 'was deleted meanwhile, and its copy stays',
      } as const;
      if (pair.before === undefined)
        return pair.after && copier.hasWritten(pair.after.modRevision) ? gone : undefined;
      const copyKey = Buffer.concat([to, pair.key]);
      const wouldBeCopied = isDryRun && !notCopied.has(keyText(copyKey));
      if (!wouldBeCopied && !(await isAsWanted(pair, copier))) return { key, result: 'kept' };
      const { value, lease, modRevision } = pair.before;
      return {
        key,
        content: undefined,
        notAfter: modRevision,
        requires: { key: copyKey, modRevision: pair.after?.modRevision ?? 0 },
        original: { value, lease },
        isChecked: true,
        isMove: true,
        // The end of a lease takes the copy too.
        ifGone: lease === 0n ? gone : undefined,
      };
    };
    return writer.keys(inBatches(pairsNow(options)(), removalOf), REMOVAL_REASONS);
  };
  const done: CopyPlan['done'] = { copied: 0 };
  return {
    done,
    source,
    async write(writer) {
      const { report } = writer;
      if (unchecked) report.unchecked.add(unchecked);
      await copy(writer);
      if (writer.isRehearsal) return;
      done.copied = report.count('written', 'unchanged');
      // Originals are deleted only if every key was copied, or the policy has let it stay behind.
      if (!options.deletesOriginals || report.shortfalls.length > 0) return;
      await (origin
        ? writer.elsewhere({ write: (other) => remove(other, writer) }, origin)
        : remove(writer, writer));
      done.deleted = report.count('written', 'unchanged') - done.copied;
    },
  };
}

/** @throws ToolError if there is no original, or if one is a Kubernetes object */
async function requireCopyable(
  pairs: AsyncIterable<StatePair>,
  options: CopyOptions,
): Promise<void> {
  const { from, isPrefix, allowsObjects } = options;
  let originals = 0;
  await runStep('comparing', options, async (report) => {
    for await (const { key, before } of pairs) {
      if (before === undefined) continue;
      if (++originals % REPORTED_KEYS === 0) report(originals, 0);
      if (!allowsObjects) refuseObject(Buffer.concat([from, key]), before.value);
    }
  });
  if (originals > 0) return;
  const hint = isPrefix ? undefined : '--prefix takes all keys that begin with it';
  const message = isPrefix
    ? `no key begins with ${shownKey(from)}`
    : `${shownKey(from)} does not exist`;
  throw new ToolError('failed', message, { hint });
}

/**
 * Whether the old and the new names overlap. Within one cluster a key could then be its own copy,
 * and a rename would delete it.
 */
function overlaps({ from, to, isPrefix }: CopyOptions): boolean {
  return isPrefix ? startsWith(from, to) || startsWith(to, from) : from.equals(to);
}

/**
 * Different addresses may be of one cluster, and may show its keys under different names.
 * @returns the question that a dry run has to leave open, if there is one
 * @throws ToolError if the old and the new keys are the same, or some of them
 */
async function requireOtherKeys(
  options: CopyOptions & { readonly origin: Cluster; readonly source: KeySource },
): Promise<string | undefined> {
  const { from, to, source, cluster, origin, isDryRun } = options;
  const isOneCluster = () =>
    isSameCluster({ source: origin, target: options, mayWrite: !isDryRun });
  const originals = { source, range: rangeOf(from, options) };
  // Names that overlap do so only if the target shows the originals under their own names.
  const hasSameNames = () =>
    showSameKeys(originals, { ...originals, source: cluster }).catch((error: unknown) => {
      if (!isEtcdError(error, 'PermissionDenied')) throw error;
      return true;
    });
  if (overlaps(options) && (await hasSameNames()) && (await isOneCluster()))
    throw overlapError(options);
  if (!(await showSameKeys(originals, { source: cluster, range: rangeOf(to, options) })))
    return undefined;
  const claim = `${shownKey(to)} at the target has the very keys of ${shownKey(from)}`;
  if (!(await isOneCluster())) return isDryRun ? `whether ${claim}` : undefined;
  throw new ToolError('invalid-argument', `${claim}. Nothing was changed.`, {
    hint: 'both addresses are of one cluster, and one of them shows its keys under other names, as a proxy with --namespace does',
  });
}

function rangeOf(key: Buffer, { isPrefix }: CopyOptions): SourceRange {
  return isPrefix ? prefixRange(key) : { key, rangeEnd: EMPTY_BYTES };
}

function overlapError({ from, to, isPrefix, origin }: CopyOptions): ToolError {
  const detour = isPrefix ? 'use an intermediate prefix that is outside both' : undefined;
  const hint = origin ? 'the source and the target are the same cluster' : detour;
  return new ToolError('invalid-argument', `${shownKey(from)} and ${shownKey(to)} overlap`, {
    hint,
  });
}

/**
 * Returns a function that pairs each original (`before`) with the key that has its new name
 * (`after`). The `key` of a pair is the part after the prefix. The first call of the function
 * fixes the revisions of both sides, so every call yields the same pairs, or throws.
 */
function pairsNow(options: CopyOptions): () => AsyncIterable<StatePair> {
  const { cluster, source, from, to } = options;
  const below = (side: KeySource, key: Buffer, revision?: number) => {
    const state = new LastingState(side, { range: rangeOf(key, options), revision });
    return async function* (): AsyncGenerator<KeyValue> {
      for await (const each of state.exactKeys())
        yield { ...each, key: each.key.subarray(key.length) };
    };
  };
  const originals = source ? below(source, from, options.revision) : below(cluster, from);
  const copies = below(cluster, to);
  return () => joinKeys(originals(), copies(), 'lease');
}

function refuseObject(key: Buffer, value: Buffer): void {
  const decoded = decodeValue(key, value);
  if (decoded === undefined) return;
  // An API server gives each object a UID. JSON without one is only a manifest that some other
  // program keeps in etcd, and may be copied.
  if (decoded.storage === 'json' && valueAt(decoded.object, 'metadata', 'uid') === undefined)
    return;
  throw new ToolError(
    'failed',
    `${shownKey(key)} is a Kubernetes object, which must agree with its key`,
    {
      hint: 'nothing was changed; "undelete --from" restores objects; --force takes the bytes as they are, but aesgcm decrypts them only under their old key',
    },
  );
}
