import { randomBytes } from 'node:crypto';
import { EMPTY_BYTES, startsWith } from '../../base/bytes.js';
import { joinKeys, type KeyPair } from '../../base/key-join.js';
import { runStep } from '../../base/operation.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { Client } from '../../client/client.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../decoding/decode-value.js';
import { valueAt } from '../decoding/object-fields.js';
import { requireSound } from '../sources/completeness.js';
import { LastingState } from '../sources/lasting-state.js';
import { type KeySource, prefixRange } from '../sources/source.js';
import type { ApplyOptions, PlanBatch, WritePlan, Writer } from './apply-plan.js';
import type { KeyOutcome, PlannedWrite } from './write-report.js';

/*
 * Makes the plans of `cp` and `mv`. A rename copies all keys, and then deletes each original that
 * still equals its copy. So at every moment each value is stored under its old key, its new key or
 * both, and an interrupted rename can be repeated.
 */

const BATCH_KEYS = 500;
const BATCH_BYTES = 4 * 1024 * 1024;
/** Number of keys that a refusal names. */
const NAMED_KEYS = 5;
/** The TTL of the lease with which {@link isOneCluster} tests two connections. */
const PROBE_LEASE_SECONDS = 600;
const NOT_DELETED = 'was changed meanwhile, or its copy was, and is not deleted';
const REMOVAL_REASONS = {
  kept: NOT_DELETED,
  newer: NOT_DELETED,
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
  /**
   * Whether the source and the target have an endpoint in common. If so, they are one cluster. A
   * dry run has no other way to find that out, because the test in {@link isOneCluster} grants a
   * lease.
   */
  readonly sharesEndpoint?: boolean | undefined;
  readonly lostLeases: 'skip' | 'drop' | 'grant';
  readonly from: Buffer;
  readonly to: Buffer;
  /** Whether `from` and `to` are prefixes, not single keys. */
  readonly isPrefix: boolean;
  /** Whether to replace keys that have another value or lease. */
  readonly overwrites: boolean;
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
 * Plans to copy keys with their leases. Compares both sides first, so that a refusal comes before
 * any write.
 * @throws ToolError, RpcError
 */
export async function planCopy(options: CopyOptions): Promise<CopyPlan> {
  const { from, to, source, origin, lostLeases } = options;
  const isOverlapping = overlaps(options);
  if (isOverlapping && (!source || options.sharesEndpoint)) throw overlapError(options);
  const pairs = pairsNow(options);
  await requireCopyable(pairs(), options);
  // Different endpoints may still belong to one cluster. The test for that writes, so it comes last,
  // and only for a rename that is not a dry run, because nothing else deletes keys.
  if (isOverlapping && origin && !options.isDryRun && (await isOneCluster(origin, options)))
    throw overlapError(options);
  const copyOf: StepFor = (before, { key, after }) => ({
    key: Buffer.concat([to, key]),
    content: { value: before.value, lease: before.lease },
    notAfter: after?.modRevision ?? 0,
    isChecked: true,
  });
  const done: CopyPlan['done'] = { copied: 0 };
  const remove = async (writer: Writer): Promise<void> => {
    const removalOf: StepFor = ({ modRevision }, { kind, key: rest }) => {
      const key = Buffer.concat([from, rest]);
      if (kind !== 'equal' && !writer.report.isDryRun) return { key, result: 'kept' };
      return { key, content: undefined, notAfter: modRevision, isChecked: true };
    };
    await writer.keys(batchesOf(pairsNow(options)(), removalOf), REMOVAL_REASONS);
  };
  if (source) await requireSound(source);
  return {
    done,
    source,
    takesLeased: true,
    dropsLostLeases: source && lostLeases === 'drop',
    leaseSeconds: source && lostLeases === 'grant' ? (id) => source.leaseSeconds(id) : undefined,
    async write(writer) {
      const { report } = writer;
      await writer.keys(batchesOf(pairs(), copyOf));
      if (writer.isRehearsal) return;
      done.copied = report.count('written', 'unchanged');
      // Originals are deleted only if every key was copied. The exception is a copy within one
      // cluster that failed because its lease has ended: etcd has then deleted the original too.
      const isCopied = report.notWritten.every(({ result }) => !source && result === 'no-lease');
      if (!options.deletesOriginals || !isCopied) return;
      await (origin
        ? writer.elsewhere({ takesLeased: true, write: remove }, origin)
        : remove(writer));
      done.deleted = report.count('written', 'unchanged') - done.copied;
    },
  };
}

/**
 * Compares the originals with the keys that have their new names.
 * @throws ToolError if there is no original, if one is a Kubernetes object, or if a name is taken
 */
async function requireCopyable(
  pairs: AsyncIterable<KeyPair<KeyValue>>,
  options: CopyOptions,
): Promise<void> {
  const { from, to, isPrefix, overwrites, allowsObjects } = options;
  const taken: Buffer[] = [];
  let [originals, conflicts] = [0, 0];
  await runStep('comparing', options, async (report) => {
    for await (const { kind, key, before } of pairs) {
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
    const text = `there is already another value or lease at ${names}${more}`;
    const hint = '--overwrite replaces existing keys';
    requireNoShortfall([{ kind: 'conflict', text, hint }], 'nothing was written');
  }
}

/**
 * Whether the old and the new names overlap. Within one cluster a key could then be its own copy,
 * and a rename would delete it.
 */
function overlaps({ from, to, isPrefix }: CopyOptions): boolean {
  return isPrefix ? startsWith(from, to) || startsWith(to, from) : from.equals(to);
}

function overlapError({ from, to, isPrefix, origin }: CopyOptions): ToolError {
  const detour = isPrefix ? 'use an intermediate prefix that is outside both' : undefined;
  const hint = origin ? 'the source and the target are the same cluster' : detour;
  return new ToolError('invalid-argument', `${shownKey(from)} and ${shownKey(to)} overlap`, {
    hint,
  });
}

/**
 * Whether two connections reach the same cluster: a lease is granted through one, and revoked
 * through the other. Cluster IDs would not tell, because clusters with default settings have the
 * same ID, and a proxy may leave it out.
 */
async function isOneCluster(one: Cluster, other: Cluster): Promise<boolean> {
  const request = { ID: randomBytes(8).readBigUInt64BE() >> 1n, TTL: PROBE_LEASE_SECONDS };
  const { ID } = await other.client.lease.grant(request, other.callOptions?.());
  try {
    await one.client.lease.revoke(ID, { ...one.callOptions?.(), expected: 'LeaseNotFound' });
    return true;
  } catch (error) {
    if (!isEtcdError(error, 'LeaseNotFound')) throw error;
  }
  await other.client.lease.revoke(ID, other.callOptions?.());
  return false;
}

type StepFor = (original: KeyValue, pair: KeyPair<KeyValue>) => PlannedWrite | KeyOutcome;

async function* batchesOf(
  pairs: AsyncIterable<KeyPair<KeyValue>>,
  stepFor: StepFor,
): AsyncGenerator<PlanBatch> {
  let [writes, leftOut, bytes] = [[] as PlannedWrite[], [] as KeyOutcome[], 0];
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

/**
 * Returns a function that pairs each original (`before`) with the key that has its new name
 * (`after`). The `key` of a pair is the part after the prefix. The first call of the function
 * fixes the revisions of both sides, so every call yields the same pairs, or throws.
 */
function pairsNow(options: CopyOptions): () => AsyncIterable<KeyPair<KeyValue>> {
  const { cluster, source, from, to, isPrefix, lostLeases } = options;
  const below = (side: KeySource, key: Buffer, revision?: number) => {
    const range = isPrefix ? prefixRange(key) : { key, rangeEnd: EMPTY_BYTES };
    const state = new LastingState(side, { range, revision });
    return async function* (): AsyncGenerator<KeyValue> {
      for await (const each of state.exactKeys())
        yield { ...each, key: each.key.subarray(key.length) };
    };
  };
  const originals = source ? below(source, from, options.revision) : below(cluster, from);
  const copies = below(cluster, to);
  return async function* () {
    const sides = [originals(), copies()] as const;
    for await (const pair of joinKeys(...sides, 'lease')) {
      // With `--without-leases`, a copy that differs only by having no lease counts as equal to its
      // original.
      const lacksLease = pair.kind === 'changed' && pair.differsIn === 'lease' && !pair.after.lease;
      yield lacksLease && source && lostLeases === 'drop' ? { ...pair, kind: 'equal' } : pair;
    }
  };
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
