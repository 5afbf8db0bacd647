import { isAtLeast } from '../../base/release.js';
import type { Backend } from '../../storage/backend/backend.js';
import { clusterVersionRefusal } from './cluster-version.js';
import { decodeDowngrade, encodeDowngrade } from './downgrade.js';
import { decodeMember, encodeMember, formatId, type Member } from './member.js';

const CLUSTER_VERSION_KEY = Buffer.from('clusterVersion');
const DOWNGRADE_KEY = Buffer.from('downgrade');
const REMOVED_VALUE = Buffer.from('removed');

/**
 * The members of the cluster and the cluster version. This is replicated state, kept in memory and
 * in the buckets `members`, `members_removed` and `cluster`. Only applied entries and snapshots
 * from the leader change it (etcd: server/etcdserver/api/membership/cluster.go).
 */
export class Cluster {
  readonly id: bigint;
  readonly localMemberId: bigint;
  readonly #backend: Backend;
  readonly #members = new Map<bigint, Member>();
  readonly #removed = new Set<bigint>();
  #version: string | undefined;
  #downgradeTarget: string | undefined;

  constructor(id: bigint, localMemberId: bigint, backend: Backend) {
    this.id = id;
    this.localMemberId = localMemberId;
    this.#backend = backend;
  }

  /** Loads the state from the backend. */
  restore(): void {
    this.#members.clear();
    this.#removed.clear();
    const all = Buffer.alloc(0);
    for (const [, value] of this.#backend.range('members', all)) {
      const { isPromote: _, ...member } = decodeMember(value.toString());
      this.#members.set(member.id, member);
    }
    for (const [key] of this.#backend.range('members_removed', all)) {
      this.#removed.add(BigInt(`0x${key.toString()}`));
    }
    this.#version = this.#backend.get('cluster', CLUSTER_VERSION_KEY)?.toString();
    const downgrade = this.#backend.get('cluster', DOWNGRADE_KEY)?.toString();
    this.#downgradeTarget = downgrade === undefined ? undefined : decodeDowngrade(downgrade);
  }

  /** `major.minor.patch`; undefined until the members have agreed on a version. */
  get version(): string | undefined {
    return this.#version;
  }

  /** Whether the cluster version is at least `major.minor`. */
  isAtLeast(major: number, minor: number): boolean {
    return isAtLeast(this.#version, `${major}.${minor}`);
  }

  /** The target of the downgrade in progress, `major.minor.0`; undefined outside a downgrade. */
  get downgradeTarget(): string | undefined {
    return this.#downgradeTarget;
  }

  /** This process's member; undefined until a log entry adds it, and again after its removal. */
  get self(): Member | undefined {
    return this.#members.get(this.localMemberId);
  }

  /** Returns all members, sorted by id. */
  members(): Member[] {
    return [...this.#members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  removedIds(): bigint[] {
    return [...this.#removed];
  }

  member(id: bigint): Member | undefined {
    return this.#members.get(id);
  }

  isRemoved(id: bigint): boolean {
    return this.#removed.has(id);
  }

  /** Stores a new or a changed member. */
  put(member: Member): void {
    this.#members.set(member.id, member);
    this.#backend.put('members', idKey(member.id), Buffer.from(encodeMember(member)));
  }

  /** Removes a member permanently: its id can't be used again. */
  remove(id: bigint): void {
    this.#members.delete(id);
    this.#removed.add(id);
    this.#backend.delete('members', idKey(id));
    this.#backend.put('members_removed', idKey(id), REMOVED_VALUE);
  }

  /**
   * Stores the name and client URLs that a member publishes once it has started. Ignores unknown
   * members.
   */
  setAttributes(id: bigint, name: string, clientUrls: readonly string[]): void {
    const member = this.#members.get(id);
    if (member !== undefined) this.put({ ...member, name, clientUrls: [...clientUrls] });
  }

  /** @throws Error if `version` is newer than this release, which therefore can't serve it */
  setVersion(version: string): void {
    const refusal = clusterVersionRefusal(version);
    if (refusal !== undefined) throw new Error(refusal);
    this.#version = version;
    this.#backend.put('cluster', CLUSTER_VERSION_KEY, Buffer.from(version));
  }

  /** @param target the target of the downgrade; undefined ends the downgrade */
  setDowngrade(target: string | undefined): void {
    this.#downgradeTarget = target;
    this.#backend.put('cluster', DOWNGRADE_KEY, Buffer.from(encodeDowngrade(target)));
  }
}

function idKey(id: bigint): Buffer {
  return Buffer.from(formatId(id));
}
