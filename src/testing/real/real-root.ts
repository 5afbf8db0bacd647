import { keyText } from '../../base/bytes.js';
import { quoteGo } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isAtLeast } from '../../base/release.js';
import { ToolError } from '../../base/tool-error.js';
import type { Client } from '../../client/client.js';
import { scanKeys } from '../../client/key-scan.js';
import type { RequestOf } from '../../member/apply/requests.js';
import { decodeLease } from '../../member/lease/lease-row.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { User } from '../../protocol/proto/gen/authpb/auth.js';
import type { AlarmMember } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type RpcDefinition, SERVICES } from '../../protocol/proto/services.js';
import { BUCKETS, type Bucket, type RowBatch } from '../../storage/backend/backend.js';
import { downloadSnapshot } from '../../tools/files/snapshots/snapshot-download.js';
import { SnapshotFile } from '../../tools/files/snapshots/snapshot-save.js';
import { authStateIn } from '../auth-state.js';
import {
  type AuthState,
  type Checkpoint,
  type KeyChanges,
  liveRows,
  NO_AUTH,
  ROOT_METHODS,
  type RootAccess,
  type RootRequest,
} from '../root-access.js';
import { backendOf, readBuckets } from './etcd-files.js';

/** Selects all keys when it is used as both key and range end. */
const ALL_KEYS = Buffer.alloc(1);
const AUTH_BUCKETS: readonly Bucket[] = ['auth', 'authRoles', 'authUsers'];

/** Acts on a real etcd through its API. What that does not tell is read from a snapshot. */
export class RealRoot implements RootAccess {
  readonly #client: Client;
  readonly #version: string;
  readonly #snapshotPath: string;

  /** @param snapshotPath a private place for a temporary file */
  constructor(client: Client, version: string, snapshotPath: string) {
    this.#client = client;
    this.#version = version;
    this.#snapshotPath = snapshotPath;
  }

  request<Kind extends RootRequest>(kind: Kind, request: RequestOf<Kind>): Promise<unknown> {
    const method = ROOT_METHODS[kind] as unknown as RpcDefinition<
      RequestOf<Kind>,
      unknown,
      'unary'
    >;
    return this.#client.call(method, request);
  }

  async inOrder(requests: readonly (() => Promise<unknown>)[]): Promise<void> {
    for (const request of requests) await request();
  }

  async catchUp(): Promise<void> {
    await this.revision();
  }

  async revision(): Promise<number> {
    return (await this.#client.kv.range({ key: ALL_KEYS, countOnly: true })).header?.revision ?? 0;
  }

  async has(key: Buffer): Promise<boolean> {
    return (await this.#client.kv.range({ key, countOnly: true })).count > 0;
  }

  async alarms(): Promise<readonly AlarmMember[]> {
    return (await this.#client.maintenance.alarmList()).alarms;
  }

  async leases(): Promise<readonly bigint[]> {
    return (await this.#client.lease.list()).leases.map(({ ID }) => ID);
  }

  async renew(lease: bigint): Promise<boolean> {
    try {
      await this.#client.lease.keepAliveOnce(lease);
      return true;
    } catch (error) {
      if (isEtcdError(error, 'LeaseNotFound')) return false;
      throw error;
    }
  }

  async authState(): Promise<AuthState> {
    const [{ users }, { roles }] = await Promise.all([
      this.#client.call(SERVICES.auth.userList, {}),
      this.#client.call(SERVICES.auth.roleList, {}),
    ]);
    if (users.length + roles.length === 0) return NO_AUTH;
    // Only a snapshot has the hashes of the passwords.
    return authStateOf(await this.#rowsOf(AUTH_BUCKETS));
  }

  prepareUser(user: User, password: string | undefined): () => Promise<unknown> {
    const name = String(user.name);
    const add = (first: string) =>
      this.#client.call(SERVICES.auth.userAdd, { name, password: first, options: user.options });
    if (user.options?.noPassword) return () => add('');
    if (password !== undefined) return () => add(password);
    if (!isAtLeast(this.#version, '3.5')) {
      const message = `etcd ${this.#version} cannot be given the earlier password of the user ${quoteGo(name)}; "restore" brings it back`;
      throw new ToolError('failed', message);
    }
    // etcd takes a hash only in a change of the password. Authentication is off in between.
    const hashedPassword = user.password.toString('base64');
    return () =>
      add(hashedPassword.slice(-32)).then(() =>
        this.#client.call(SERVICES.auth.userChangePassword, { name, hashedPassword }),
      );
  }

  async usedBytes(): Promise<number> {
    return (await this.#client.maintenance.status()).dbSizeInUse;
  }

  async checkpoint(): Promise<Checkpoint> {
    // If a client writes meanwhile, this is too low, and a rollback compares the keys.
    const revision = await this.revision();
    const batches = await this.#rowsOf(BUCKETS);
    const leaseRows = batches.flatMap(({ bucket, rows }) => (bucket === 'lease' ? rows : []));
    const leases = leaseRows.map(([, row]) => decodeLease(row));
    return {
      revision,
      rows: () => batches,
      leases: new Map(leases.map(({ id, ttlSeconds }) => [id, ttlSeconds])),
      auth: await authStateOf(batches),
    };
  }

  async changesSince(checkpoint: Checkpoint): Promise<KeyChanges> {
    const revision = await this.revision();
    if (revision === checkpoint.revision) return { current: [], earlier: [] };
    const earlier = liveRows(checkpoint.rows());
    const current: Buffer[] = [];
    const all = { key: ALL_KEYS, rangeEnd: ALL_KEYS, revision };
    for await (const page of scanKeys((request) => this.#client.kv.range(request), all)) {
      for (const { key, modRevision } of page) {
        const row = earlier.get(keyText(key));
        if (row && KeyValue.decode(row).modRevision === modRevision) earlier.delete(keyText(key));
        else current.push(key);
      }
    }
    return { current, earlier: Array.from(earlier.values(), (row) => KeyValue.decode(row)) };
  }

  async compact(revision: number): Promise<void> {
    await this.#compact(revision, false);
  }

  async defragment(): Promise<void> {
    // Even a compaction that is refused answers only when the earlier ones have removed their rows.
    await this.#compact(await this.revision(), true);
    await this.#client.maintenance.defragment();
  }

  async #compact(revision: number, physical: boolean): Promise<void> {
    await this.request('compaction', { revision, physical }).catch((error: unknown) => {
      if (!isEtcdError(error, 'Compacted')) throw error;
    });
  }

  async #rowsOf(buckets: readonly Bucket[]): Promise<RowBatch[]> {
    const file = await SnapshotFile.create(nodeFs, this.#snapshotPath);
    try {
      const listener = { onBegin() {}, onProgress: undefined };
      await downloadSnapshot(this.#client.maintenance.snapshot(), file, listener);
      await file.finish();
    } catch (error) {
      await file.discard();
      throw error;
    }
    return readBuckets(file.path, buckets).finally(() => nodeFs.remove(file.path));
  }
}

async function authStateOf(batches: readonly RowBatch[]): Promise<AuthState> {
  return authStateIn(
    await backendOf(batches.filter(({ bucket }) => AUTH_BUCKETS.includes(bucket))),
  );
}
