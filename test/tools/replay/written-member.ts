import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { prefixRange } from '../../../src/base/key-range.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { compare, operation } from '../../../src/client/transactions.js';
import { encodeMember } from '../../../src/member/membership/member.js';
import { User } from '../../../src/protocol/proto/gen/authpb/auth.js';
import {
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthUserAddRequest,
  AuthUserGrantRoleRequest,
  CompactionRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  TxnRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Lease } from '../../../src/protocol/proto/gen/leasepb/lease.js';
import { ClusterVersionSetRequest } from '../../../src/protocol/proto/gen/membershippb/membership.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { ConfChange } from '../../../src/protocol/proto/gen/raftpb/raft.js';
import { encodeInternalRequest } from '../../../src/protocol/proto/hot/internal-request.js';
import { BUCKETS, type Row } from '../../../src/storage/backend/backend.js';
import { writeBuckets } from '../../../src/storage/bbolt/stream-file.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { RecordEncoder } from '../../../src/storage/wal/record-encoder.js';
import {
  encodeSnapshotRecord,
  encodeWalIdentity,
  RecordType,
} from '../../../src/storage/wal/record-types.js';
import { segmentName } from '../../../src/storage/wal/segment-name.js';
import { tempDir } from '../../support/temp-dir.js';

/** The entry of the first request. Those before it add the members, or are empty. */
const FIRST = 11;

/**
 * One of `put KEY VALUE [LEASE]`, `del KEY`, `del PREFIX/`, `if MOD KEY VALUE`, `was OLD KEY VALUE`,
 * `delif MOD KEY`, `either OTHER KEY VALUE`, a put in both branches of an inner transaction that tests
 * OTHER, `grant ID`, `revoke ID`, `compact REVISION`, `user NAME HASH`, and `term N`, the first entry of a
 * leader. Only for a log: `version V`, `role NAME`, `give USER ROLE`, `enable`, `garbage`, `v2`, and
 * `nested USER KEY VALUE`, a put in an inner transaction.
 */
type Request = string;

export interface MemberPlan {
  readonly id?: number;
  readonly voters?: number;
  readonly cluster?: number;
  /** The last entry in the database; 0 for no database. Default: the last of all, as for the next two. */
  readonly applied?: number;
  readonly commit?: number;
  readonly logTo?: number;
  /** The first entry that is not purged. */
  readonly logFrom?: number;
  readonly isRestored?: boolean;
  /** Whether the database stores no term, as that of etcd 3.4. */
  readonly lacksTerm?: boolean;
  /** The last entry that the database names, if it has later ones, as with stored changes. */
  readonly storedIndex?: number;
  /** Entries that the database claims to have, but lacks. */
  readonly skipped?: readonly number[];
}

export interface WrittenMember {
  readonly path: string;
  readonly log: string;
  readonly database: string;
}

/** Writes the files of an etcd member by a model of its own, without a server. */
export async function writeMember(
  requests: readonly Request[],
  plan: MemberPlan = {},
): Promise<WrittenMember> {
  const last = FIRST - 1 + requests.length;
  const { id = 1, voters = 1, cluster = 7, applied = last, logFrom = 1, logTo = last } = plan;
  const path = join(await tempDir(), `m${id}`);
  for (const part of ['wal', 'snap']) await mkdir(join(path, 'member', part), { recursive: true });
  const encoder = new RecordEncoder();
  encoder.crcRecord();
  encoder.record(
    RecordType.Metadata,
    encodeWalIdentity({ memberId: BigInt(id), clusterId: BigInt(cluster) }),
  );
  const snapshot = (index: number, term: number) =>
    encoder.record(
      RecordType.Snapshot,
      encodeSnapshotRecord({ index, term, confState: undefined }),
    );
  if (logFrom === 1) snapshot(0, 0);
  const model = new Model();
  for (let index = 1, term = 1; index <= last; index++) {
    const words = requests[index - FIRST]?.split(' ') ?? [];
    if (index > voters) term = words[0] === 'term' ? Number(words[1]) : Math.max(2, term);
    if (index <= applied && !plan.skipped?.includes(index)) model.apply(words, term);
    if (index < logFrom || index > logTo) continue;
    const change = {
      id: 0n,
      type: 0 as const,
      nodeId: BigInt(index),
      context: memberRow(index)[1],
    };
    const data = index > voters ? dataOf(words, index) : ConfChange.encode(change).finish();
    encoder.entry({ type: index > voters ? 0 : 1, index, term, data });
    encoder.state({ term, vote: 1n, commit: Math.min(index, plan.commit ?? index) });
    if (logFrom > 1 ? index === logFrom : plan.isRestored && index === voters)
      snapshot(index, term);
  }
  const log = join(
    path,
    'member',
    'wal',
    (logFrom > 1 ? segmentName(1, logFrom) : segmentName(0, 0)).name,
  );
  await writeFile(log, [...encoder.parts(), Buffer.alloc(2048)]);
  const database = join(path, 'member', 'snap', 'db');
  if (applied > 0)
    await model.write(database, plan.storedIndex ?? applied, voters, !plan.lacksTerm);
  return { path, log, database };
}

/** Changes a file at the first occurrence of a text. */
export async function edit(
  path: string,
  text: string,
  change: (bytes: Buffer, at: number) => Buffer,
): Promise<void> {
  const bytes = await readFile(path);
  if (!bytes.includes(text)) throw new Error(`${path} lacks ${text}`);
  await writeFile(path, change(bytes, bytes.indexOf(text)));
}

export const flip = (path: string, text: string) =>
  edit(path, text, (bytes, at) => bytes.fill('!', at, at + 1));

export const zeroPage = (path: string, text: string) =>
  edit(path, text, (bytes, at) => bytes.fill(0, at - (at % 4096), at - (at % 4096) + 4096));

function memberRow(id: number): Row {
  const urls = { peerUrls: [`http://127.0.0.1:${id}`], clientUrls: [`http://127.0.0.1:1${id}`] };
  return [
    Buffer.from(`${id}`),
    Buffer.from(encodeMember({ id: BigInt(id), name: `m${id}`, isLearner: false, ...urls })),
  ];
}

export function dataOf([verb, a = '', b = '', c = '0']: readonly string[], index: number): Buffer {
  const wrap = (
    kind: Parameters<typeof encodeInternalRequest>[1],
    bytes: { finish(): Uint8Array },
  ) =>
    encodeInternalRequest(
      {
        id: BigInt(index),
        username: verb === 'nested' ? a : '',
        authRevision: verb === 'nested' ? 99 : 0,
      },
      kind,
      bytes.finish(),
    );
  const txn = (write: TxnRequest['success'][number], ...conditions: TxnRequest['compare']) =>
    wrap('txn', TxnRequest.encode({ compare: conditions, success: [write], failure: [] }));
  switch (verb) {
    case 'put':
      return txn(operation.put({ key: a, value: b, lease: BigInt(c) }));
    case 'del':
      return txn(operation.deleteRange(a.endsWith('/') ? prefixRange(Buffer.from(a)) : { key: a }));
    case 'if':
      return txn(operation.put({ key: b, value: c }), compare(b, 'modRevision', '=', Number(a)));
    case 'delif':
      return txn(operation.deleteRange({ key: b }), compare(b, 'modRevision', '=', Number(a)));
    case 'was':
      return txn(operation.put({ key: b, value: c }), compare(b, 'value', '=', a));
    case 'grant':
      return wrap('leaseGrant', LeaseGrantRequest.encode({ ID: BigInt(a), TTL: 600 }));
    case 'revoke':
      return wrap('leaseRevoke', LeaseRevokeRequest.encode({ ID: BigInt(a) }));
    case 'compact':
      return wrap('compaction', CompactionRequest.encode({ revision: Number(a), physical: false }));
    case 'nested':
      return txn(operation.txn({ success: [operation.put({ key: b, value: c })] }));
    case 'either': {
      const [success, failure] = [
        [operation.put({ key: b, value: c })],
        [operation.put({ key: b, value: c })],
      ];
      return txn(operation.txn({ compare: [compare(a, 'version', '=', 1)], success, failure }));
    }
    case 'user':
      return wrap(
        'authUserAdd',
        AuthUserAddRequest.encode(AuthUserAddRequest.create({ name: a, hashedPassword: btoa(b) })),
      );
    case 'role':
      return wrap('authRoleAdd', AuthRoleAddRequest.encode({ name: a }));
    case 'give':
      return wrap('authUserGrantRole', AuthUserGrantRoleRequest.encode({ user: a, role: b }));
    case 'enable':
      return wrap('authEnable', AuthEnableRequest.encode({}));
    case 'version':
      return wrap('clusterVersionSet', ClusterVersionSetRequest.encode({ ver: a }));
    case 'v2':
      return Buffer.from('\x08\x01\x12\x03PUT\x1a\x04/1/k', 'latin1');
    case 'garbage':
      return Buffer.from([0xff]);
    default:
      return Buffer.alloc(0);
  }
}

class Model {
  readonly #keys = new Map<string, KeyValue>();
  readonly #leases = new Set<bigint>();
  readonly #users: Row[] = [];
  #changes: { key: string; revision: number; row: Row }[] = [];
  #revision = 1;
  #compacted = 0;
  #term = 0;

  apply([verb, a = '', b = '', c = '0']: readonly string[], term: number): void {
    this.#term = term;
    if (verb === 'put' && (c === '0' || this.#leases.has(BigInt(c)))) this.#put(a, b, BigInt(c));
    if (verb === 'if' && (this.#keys.get(b)?.modRevision ?? 0) === Number(a)) this.#put(b, c, 0n);
    if (verb === 'was' && this.#keys.get(b)?.value.toString() === a) this.#put(b, c, 0n);
    if (verb === 'either') this.#put(b, c, 0n);
    if (verb === 'del') this.#delete((key) => (a.endsWith('/') ? key.startsWith(a) : key === a));
    if (verb === 'delif')
      this.#delete((key) => key === b && this.#keys.get(b)?.modRevision === Number(a));
    if (verb === 'user')
      this.#users.push([
        Buffer.from(a),
        User.encode(User.create({ name: Buffer.from(a), password: Buffer.from(b) })).finish(),
      ]);
    if (verb === 'grant') this.#leases.add(BigInt(a));
    if (verb === 'revoke' && this.#leases.delete(BigInt(a)))
      this.#delete((key) => this.#keys.get(key)?.lease === BigInt(a));
    if (verb !== 'compact' || Number(a) > this.#revision) return;
    this.#compacted = Number(a);
    const old = this.#changes.filter(({ revision }) => revision <= this.#compacted);
    const kept = old.filter(
      (each) => each.row[0].length === 17 && old.findLast(({ key }) => key === each.key) === each,
    );
    this.#changes = [...kept, ...this.#changes.slice(old.length)];
  }

  async write(path: string, index: number, voters: number, hasTerm: boolean): Promise<void> {
    const number = (value: number | bigint) =>
      Buffer.from(value.toString(16).padStart(16, '0'), 'hex');
    const mark = this.#compacted > 0 ? encodeRevisionKey(this.#compacted, 0) : undefined;
    const meta = {
      consistent_index: number(index),
      finishedCompactRev: mark,
      scheduledCompactRev: mark,
      storageVersion: Buffer.from('3.7.0'),
      term: hasTerm ? number(this.#term) : undefined,
    };
    const rows: Record<string, Row[]> = {
      authUsers: this.#users,
      key: this.#changes.map(({ row }) => row),
      lease: [...this.#leases]
        .sort()
        .map((ID) => [number(ID), Lease.encode({ ID, TTL: 600, RemainingTTL: 0 }).finish()]),
      members: Array.from({ length: voters }, (_, at) => memberRow(at + 1)),
      meta: Object.entries(meta).flatMap(([key, value]): Row[] =>
        value ? [[Buffer.from(key), value]] : [],
      ),
    };
    await writeBuckets(nodeFs, path, async (add) => {
      for (const name of BUCKETS) await add(name, rows[name] ?? []);
    });
  }

  #put(key: string, value: string, lease: bigint): void {
    const revision = ++this.#revision;
    const { createRevision = revision, version = 0 } = this.#keys.get(key) ?? {};
    const stored = {
      key: Buffer.from(key),
      value: Buffer.from(value),
      createRevision,
      modRevision: revision,
      version: version + 1,
      lease,
    };
    this.#keys.set(key, stored);
    this.#changes.push({
      key,
      revision,
      row: [encodeRevisionKey(revision, 0), KeyValue.encode(stored).finish()],
    });
  }

  #delete(isHit: (key: string) => boolean): void {
    const revision = this.#revision + 1;
    for (const [at, key] of [...this.#keys.keys()].filter(isHit).sort().entries()) {
      const tombstone = KeyValue.encode(KeyValue.create({ key: Buffer.from(key) })).finish();
      this.#keys.delete(key);
      this.#changes.push({
        key,
        revision,
        row: [encodeRevisionKey(revision, at, true), tombstone],
      });
      this.#revision = revision;
    }
  }
}
