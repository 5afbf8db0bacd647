/**
 * Finds locks and elections for `holders`, with who holds each and who waits. etcd has no list of
 * them, so they are recognised by their keys, in three forms:
 * - etcd's own recipes, as in `etcdctl lock`: each contender writes the key `NAME/LEASE`, with the
 *   id of its lease, and the contender with the oldest key is the holder.
 * - one fixed key with the holder's lease, such as Patroni's `/service/main/leader`.
 * - a Lease object of Kubernetes, which names its holder.
 */

import { EMPTY_BYTES, type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import { ToolError } from '../../base/tool-error.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodedValue, type DecodeOptions, decodeValue } from '../decoding/decode-value.js';
import { textAt, valueAt } from '../decoding/object-fields.js';
import { markedValue, SecretValue } from '../decoding/secret-value.js';
import { narrowPages } from '../sources/narrow-pages.js';
import {
  eachKey,
  type KeySource,
  prefixRange,
  type SourceRange,
  withValues,
} from '../sources/source.js';

/** A contender's key is the name, a slash and its own lease, in hexadecimal or in decimal. */
const CONTENDER = /\/-?(?:[0-9a-f]{1,16}|\d{17,19})$/;
/** The Lease objects of Kubernetes, except for the heartbeats of nodes. */
const LEASE_OBJECT = /\/leases\/(?!kube-node-lease\/)[^/]+\/[^/]+$/;
/** Matches the name of a lock that is one fixed key with the holder's lease, as Patroni uses it. */
const FIXED_NAME = /(^|[/_.:-])(leader|lock|master|primary)$/i;
/**
 * If no lock is found, at most this many keys are read again, to find one with a lease.
 */
const MAX_OTHER_KEYS = 2_000;
const MAX_NAMES = 10_000;
/** Number of contenders of one name that are returned. */
const MAX_CONTENDERS = 1_000;
const MAX_VALUE_BYTES = 1_000;
/** Number of leases that are asked for at the same time. */
const CONCURRENT_LEASES = 16;

interface Contender {
  readonly key: Buffer;
  /** What a candidate proclaims, or the identity in a Kubernetes Lease. A long one is cut. */
  readonly value: Buffer;
  readonly lease: bigint;
  readonly createRevision: number;
  /**
   * Whether this key is no contender, but just lies below `NAME/`. The recipes wait for every older
   * key there, so it blocks the waiters all the same.
   */
  readonly isForeign: boolean;
}

/** A lock or an election; their keys look alike. */
export interface Contest {
  readonly name: Buffer;
  /** The holder, then the waiters in their order. */
  readonly contenders: readonly Contender[];
  /** Number of further waiters. */
  readonly more: number;
  /** Only for a Lease object of Kubernetes. */
  readonly renewal?: { readonly time: string; readonly seconds: number } | undefined;
}

/** Says where to search. Progress is reported in keys. */
export interface ContestOptions extends OperationOptions {
  readonly prefix: Buffer;
  readonly revision?: number | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

export interface FoundContests {
  readonly contests: readonly Contest[];
  /** Number of Lease objects whose holder is not known, because they were not decrypted. */
  readonly encrypted: number;
  /**
   * Set only if no lock was found: some key that has a lease, and so may be a lock of a form that
   * is not recognised. It is `unknown` if there were too many keys to check them all.
   */
  readonly leased: Buffer | 'unknown' | undefined;
}

/**
 * Finds the locks and elections whose keys begin with a prefix, sorted by name.
 * @throws ToolError if there are too many, and the errors of the source
 */
export function findContests(source: KeySource, options: ContestOptions): Promise<FoundContests> {
  return runStep('searching', options, async (report) => {
    const found: Findings = { recipeNames: new Set(), contests: [], encrypted: 0 };
    const { recipeNames, contests } = found;
    let { revision } = options;
    let done = 0;
    const range = prefixRange(options.prefix);
    for await (const page of narrowPages(source, { range, revision, keysOnly: true })) {
      revision = page.revision;
      for await (const keyValue of candidatesIn(source, page.keyValues, revision))
        classify(keyValue, found, options.decoding);
      if (recipeNames.size + contests.length > MAX_NAMES) {
        const message = `there are more than ${MAX_NAMES} locks and elections`;
        throw new ToolError('failed', message, { hint: 'give a prefix of their names' });
      }
      done += page.keyValues.length;
      report(done, page.total);
    }
    for (const name of recipeNames) contests.push(await contestOf(source, name, revision));
    contests.sort((a, b) => a.name.compare(b.name));
    const leased = contests.length > 0 ? undefined : await leasedKey(source, range, revision);
    return { contests, encrypted: found.encrypted, leased };
  });
}

/** What the search has found so far. */
interface Findings {
  /** The names of locks and elections by etcd's recipes. Their contenders are read at the end. */
  readonly recipeNames: Set<KeyText>;
  /**
   * The locks that consist of one key: a fixed key with a lease, or a Lease object of Kubernetes.
   */
  readonly contests: Contest[];
  encrypted: number;
}

/** Adds a key to the findings if it has one of the three forms. */
function classify(keyValue: KeyValue, found: Findings, decoding: DecodeOptions | undefined): void {
  const key = keyText(keyValue.key);
  const parent = key.slice(0, key.lastIndexOf('/'));
  if (isContender(keyValue, parent)) {
    found.recipeNames.add(parent);
  } else if (LEASE_OBJECT.test(key)) {
    const decoded = decodeValue(keyValue.key, keyValue.value, decoding);
    if (decoded?.storage === 'encrypted') found.encrypted++;
    else if (decoded !== undefined) found.contests.push(...leaseObject(keyValue, decoded));
  } else if (keyValue.lease !== 0n && FIXED_NAME.test(key)) {
    const name = Buffer.from(keyValue.key);
    found.contests.push({ name, contenders: [contenderOf(keyValue, false)], more: 0 });
  }
}

/** A contender with its role, and the TTL of its lease. */
export interface Participant extends Contender, LeaseTimes {
  readonly contest: Contest;
  readonly role: 'holder' | 'waiter';
}

/**
 * The TTL with which a lease was granted, and what is left of it, in seconds. Only a running
 * cluster knows what is left.
 */
export interface LeaseTimes {
  readonly granted: number | undefined;
  readonly left?: number;
}

/**
 * Lists the contenders of all contests, each holder before its waiters.
 * @param timesOf looks up the TTL of a lease of etcd. It is not called for a Lease object of
 *   Kubernetes, which has its duration in its own fields
 */
export async function participantsOf(
  contests: readonly Contest[],
  timesOf: (lease: bigint) => Promise<LeaseTimes>,
): Promise<Participant[]> {
  const all = contests.flatMap((contest) =>
    contest.contenders.map(
      (each, at) => ({ ...each, contest, role: at === 0 ? 'holder' : 'waiter' }) as const,
    ),
  );
  const participants: Participant[] = [];
  for (let at = 0; at < all.length; at += CONCURRENT_LEASES) {
    const some = all.slice(at, at + CONCURRENT_LEASES).map(async (each) => {
      const { lease, contest } = each;
      const hasEtcdLease = lease !== 0n && contest.renewal === undefined;
      const times = hasEtcdLease ? await timesOf(lease) : { granted: contest.renewal?.seconds };
      return { ...each, ...times };
    });
    participants.push(...(await Promise.all(some)));
  }
  return participants;
}

/**
 * Returns any key with a lease, so that the user learns of locks of a form that is not recognised.
 */
async function leasedKey(
  source: KeySource,
  range: SourceRange,
  revision?: number,
): Promise<FoundContests['leased']> {
  let count = 0;
  const keysOnly = source.kind === 'database';
  for await (const { key, lease } of eachKey(source, { range, revision, keysOnly })) {
    if (lease !== 0n) return Buffer.from(key);
    if (++count > MAX_OTHER_KEYS) return 'unknown';
  }
  return undefined;
}

function contenderOf(
  { key, value, lease, createRevision }: KeyValue,
  isForeign: boolean,
): Contender {
  const open = isForeign ? EMPTY_BYTES : markedValue(key, value);
  const shown = Buffer.from(
    open instanceof SecretValue ? open.placeholder : open.subarray(0, MAX_VALUE_BYTES),
  );
  return { key: Buffer.from(key), value: shown, lease, createRevision, isForeign };
}

/**
 * Reads the keys of a page that look like locks again, with their values. Of a cluster, the whole part
 * of the page between them is read: etcd 3.7 leaves out the leases together with the values.
 */
async function* candidatesIn(
  source: KeySource,
  keyValues: readonly KeyValue[],
  revision: number,
): AsyncGenerator<KeyValue> {
  const hasLeases = source.kind === 'database';
  const candidates = keyValues.filter(({ key, lease }) => {
    const text = keyText(key);
    if (LEASE_OBJECT.test(text)) return true;
    return (lease !== 0n || !hasLeases) && (CONTENDER.test(text) || FIXED_NAME.test(text));
  });
  if (hasLeases) {
    for await (const found of withValues(source, candidates, revision)) yield* found;
    return;
  }
  const [first, last] = [candidates[0], candidates.at(-1)];
  if (first === undefined || last === undefined) return;
  const range = { key: first.key, rangeEnd: Buffer.concat([last.key, Buffer.of(0)]) };
  for await (const page of narrowPages(source, { range, revision })) yield* page.keyValues;
}

function isContender({ key, lease }: KeyValue, name: KeyText): boolean {
  if (lease === 0n) return false;
  // As etcd's recipes write the id, as `lease grant` prints it, and as Vitess writes it.
  const ids = [lease.toString(16), lease.toString(16).padStart(16, '0'), lease.toString()];
  return ids.some((id) => keyText(key) === `${name}/${id}`);
}

/**
 * Reads the contenders of one name, the oldest first. etcd's recipes wait for every older key below
 * `NAME/`, even for one that is no lock, so such foreign keys are listed too.
 */
async function contestOf(source: KeySource, name: KeyText, revision?: number): Promise<Contest> {
  let [oldest, count] = [[] as Contender[], 0];
  const range = prefixRange(keyBytes(`${name}/`));
  for await (const { keyValues } of narrowPages(source, { range, revision })) {
    count += keyValues.length;
    const contenders = keyValues.map((each) => contenderOf(each, !isContender(each, name)));
    oldest = [...oldest, ...contenders]
      .sort((a, b) => a.createRevision - b.createRevision)
      .slice(0, MAX_CONTENDERS);
  }
  return { name: keyBytes(name), contenders: oldest, more: count - oldest.length };
}

function leaseObject(
  { key, lease, createRevision }: KeyValue,
  { kind, object }: DecodedValue,
): Contest[] {
  const holder = textAt(object, 'spec', 'holderIdentity');
  if (kind !== 'Lease' || !holder) return [];
  const name = Buffer.from(key);
  const renewal = {
    time: textAt(object, 'spec', 'renewTime') ?? '',
    seconds: Number(valueAt(object, 'spec', 'leaseDurationSeconds') ?? 0),
  };
  const contender = {
    key: name,
    value: Buffer.from(holder),
    lease,
    createRevision,
    isForeign: false,
  };
  return [{ name, contenders: [contender], more: 0, renewal }];
}
