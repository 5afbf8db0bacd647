import { prefixRange } from '../../../src/base/key-range.js';
import { Client } from '../../../src/client/client.js';
import { compare, operation } from '../../../src/client/transactions.js';
import { isEtcdError } from '../../../src/protocol/proto/errors.js';
import { Permission_Type } from '../../../src/protocol/proto/gen/authpb/auth.js';
import type { ResponseHeader } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { AgedChange, AgedRequest } from './record.js';

export const PASSWORD = 'secret';
/** `guest` may do nothing. The others but `root` may read and write `/app/`. */
const USERS = ['root', 'alice', 'bob', 'guest'];
const CALL_MILLIS = 30_000;
const LEASE_SECONDS = 1_000_000_000;

type Change = Pick<AgedChange, 'key' | 'value' | 'lease'>;

/** What an answer says. */
interface Answer {
  readonly header?: ResponseHeader | undefined;
  readonly changes: readonly Change[];
  readonly hasFailed?: boolean;
}

/** Sends requests as several users, one at a time, and records the answers. */
export class RecordingClients {
  readonly requests: AgedRequest[] = [];
  readonly changes: AgedChange[] = [];
  readonly leases: bigint[] = [];
  revision = 1;
  compacted = 0;
  readonly #keys = new Map<string, AgedChange>();
  readonly #clients = new Map<string, Client>();
  #hasAuth = false;
  #values = 0;

  /** The client of `root`. Its calls are not recorded. */
  get root(): Client {
    return this.#clients.get('root') as Client;
  }

  async connect(endpoint: string): Promise<void> {
    this.close();
    for (const user of USERS) {
      const login = this.#hasAuth ? { user, password: PASSWORD } : {};
      const limits = { callTimeoutMillis: CALL_MILLIS, dialTimeoutMillis: CALL_MILLIS };
      const client = new Client({ endpoints: [endpoint], environment: {}, ...limits, ...login });
      this.#clients.set(user, client);
      // A login is an entry too, and must not come between the requests.
      await client.kv.range({ key: '/app/' }).catch((error: unknown) => {
        if (!isEtcdError(error, 'PermissionDenied')) throw error;
      });
    }
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }

  /** Call {@link connect} afterwards. */
  async enableAuth(): Promise<void> {
    const { auth } = this.root;
    for (const name of USERS) await auth.userAdd({ name, password: PASSWORD });
    for (const role of ['root', 'app']) await auth.roleAdd(role);
    const perm = { permType: Permission_Type.READWRITE, ...prefixRange(Buffer.from('/app/')) };
    await auth.roleGrantPermission('app', perm);
    await auth.userGrantRole('root', 'root');
    for (const name of ['alice', 'bob']) await auth.userGrantRole(name, 'app');
    await auth.enable();
    this.#hasAuth = true;
  }

  /** Returns a value that no other request has. */
  newValue(bytes = 60): string {
    return `value-${++this.#values}-`.padEnd(bytes, 'x');
  }

  modRevision(key: string): number {
    return this.#keys.get(key)?.revision ?? 0;
  }

  put(user: string, key: string, lease = 0n, value = this.newValue()): Promise<void> {
    return this.#send({ kind: 'put', user, keys: [key], value }, async ({ kv }) => ({
      ...(await kv.put({ key, value, lease })),
      changes: [{ key, value, lease: String(lease) }],
    }));
  }

  /** A key that ends with a slash is a prefix. */
  delete(user: string, key: string): Promise<void> {
    const range = key.endsWith('/') ? prefixRange(Buffer.from(key)) : { key };
    return this.#send({ kind: 'delete_range', user, keys: [key] }, async ({ kv }) => {
      const { header, prevKvs } = await kv.deleteRange({ ...range, prevKv: true });
      return { header, changes: prevKvs.map((each) => deletion(each.key.toString())) };
    });
  }

  /**
   * Writes `keys` if the first has this mod revision, as Kubernetes does.
   * @param otherKey is written if the comparison fails
   */
  swap(user: string, keys: readonly string[], revision: number, otherKey?: string): Promise<void> {
    const [first = ''] = keys;
    const [yes, no] = [keys, otherKey === undefined ? [] : [otherKey]].map((each) =>
      each.map((key) => ({ key, value: this.newValue(), lease: '0' })),
    ) as [(Change & { value: string })[], (Change & { value: string })[]];
    const puts = (changes: typeof yes) =>
      changes.map(({ key, value }) => operation.put({ key, value }));
    const named = [...yes, ...no].map(({ key }) => key);
    return this.#send({ kind: 'txn', user, keys: named, value: yes[0]?.value }, async ({ kv }) => {
      const { header, succeeded } = await kv.txn({
        compare: [compare(first, 'modRevision', '=', revision)],
        success: puts(yes),
        failure: [operation.range({ key: first }), ...puts(no)],
      });
      return { header, changes: succeeded ? yes : no, hasFailed: !succeeded };
    });
  }

  /** Returns the id of the lease. */
  async grant(user: string): Promise<bigint> {
    let id = 0n;
    await this.#send({ kind: 'lease_grant', user, keys: [] }, async ({ lease }) => {
      id = (await lease.grant({ TTL: LEASE_SECONDS })).ID;
      return { changes: [] };
    });
    this.leases.push(id);
    return id;
  }

  revoke(user: string, id: bigint): Promise<void> {
    const keys = [...this.#keys.values()].filter(({ lease }) => lease === String(id));
    const changes = keys.map(({ key }) => deletion(key));
    return this.#send({ kind: 'lease_revoke', user, keys: [] }, async ({ lease }) => ({
      ...(await lease.revoke(id)),
      changes,
    }));
  }

  async compact(): Promise<void> {
    const { revision } = this;
    await this.#send({ kind: 'compaction', user: 'root', keys: [] }, async ({ kv }) => ({
      ...(await kv.compact({ revision, physical: true })),
      changes: [],
    }));
    this.compacted = revision;
  }

  async #send(
    request: Omit<AgedRequest, 'index' | 'outcome'>,
    call: (client: Client) => Promise<Answer>,
  ): Promise<void> {
    const before = await this.lastIndex();
    const answer = await call(this.#clients.get(request.user) as Client).catch((error: unknown) => {
      const reasons = ['PermissionDenied', 'LeaseNotFound'] as const;
      if (reasons.some((reason) => isEtcdError(error, reason))) return undefined;
      throw error;
    });
    const after = await this.lastIndex();
    if (after > before + 1) throw new Error('another entry came between two requests');
    const user = this.#hasAuth ? request.user : '';
    const writes = answer !== undefined && answer.changes.length > 0;
    if (writes) this.revision += 1;
    const { revision } = this;
    const told = answer?.header?.revision ?? revision;
    if (told !== revision) throw new Error(`revision ${told} in place of ${revision}`);
    for (const each of answer?.changes ?? []) {
      const change = { ...each, revision, user };
      this.changes.push(change);
      if (each.value === undefined) this.#keys.delete(each.key);
      else this.#keys.set(each.key, change);
    }
    this.requests.push({
      ...request,
      user,
      index: after > before ? after : undefined,
      outcome: outcomeOf(request.kind, answer),
      revision: writes ? revision : undefined,
    });
  }

  /** Returns the commit index of the connected member. */
  async lastIndex(): Promise<number> {
    return Number((await this.root.maintenance.status()).raftIndex);
  }
}

function deletion(key: string): Change {
  return { key, value: undefined, lease: '0' };
}

function outcomeOf(kind: AgedRequest['kind'], answer: Answer | undefined): AgedRequest['outcome'] {
  if (answer === undefined) return 'refused';
  if (answer.changes.length > 0) return 'applied';
  if (answer.hasFailed === true) return 'comparison-failed';
  return kind === 'delete_range' ? 'no-effect' : 'applied';
}
