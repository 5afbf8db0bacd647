import type { Random } from '../../../src/base/platform/random/random.js';
import type { RpcCaller } from '../../../src/client/caller.js';
import { operation } from '../../../src/client/transactions.js';
import { isEtcdError, RpcError } from '../../../src/protocol/proto/errors.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { type RpcDefinition, SERVICES } from '../../../src/protocol/proto/services.js';
import type { MvccChange } from '../../../src/storage/mvcc/types.js';
import type { SimulatedMember } from '../member.js';
import type { Scheduler } from '../scheduler.js';
import type { Trace } from '../trace.js';
import { outcome, until } from './steps.js';
import { FOLLOW_USER, type LosableMember, type TwoClusters } from './two-clusters.js';

const { auth, kv, maintenance } = SERVICES;
export const CALL = { timeoutMillis: 3000 };
/** The first key of the source. A source that returns empty never gets it. */
export const SECRET = Buffer.from('k-secret');
/** Always gets the same value, so that two histories can end with the same change. */
export const HEARTBEAT = { key: Buffer.from('k-heartbeat'), value: Buffer.from('alive') };

export interface ChangingSourceOptions {
  readonly clusters: TwoClusters;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly trace: Trace;
  readonly hasLogins: boolean;
  /** Returns a caller with the rights of an administrator. */
  readonly adminOf: (servers: () => readonly SimulatedMember[]) => RpcCaller;
}

/** The changes of one revision; a deletion has no value. */
type Revision = readonly { readonly key: Buffer; readonly value: Buffer | undefined }[];

/** Makes a call again until it succeeds, or fails only because it has succeeded before. */
export function insist<Request, Response>(
  scheduler: Scheduler,
  caller: RpcCaller,
  method: RpcDefinition<Request, Response, 'unary'>,
  request: Partial<Request>,
): Promise<void> {
  return until(scheduler, `${method.path} succeeds`, async () => {
    const result = await outcome(caller.call(method, request, CALL));
    const isDone = (['UserAlreadyExist', 'RoleNotGranted', 'Compacted'] as const).some((reason) =>
      isEtcdError(result, reason),
    );
    return isDone || !(result instanceof RpcError);
  });
}

/** Raises or ends the alarm NOSPACE. */
export function setFull(scheduler: Scheduler, admin: RpcCaller, isFull: boolean): Promise<void> {
  const action = isFull ? AlarmAction.ACTIVATE : AlarmAction.DEACTIVATE;
  const request = { action, memberID: 1n, alarm: AlarmType.NOSPACE };
  return insist(scheduler, admin, maintenance.alarm, request);
}

/**
 * A source of one member that comes back empty, restored, full or refusing. A restore is a new
 * member that gets the first revisions of the old one, before anybody can reach it.
 */
export class ChangingSource {
  /** Whether a source without authentication has ever been reachable. */
  wasOpen: boolean;
  readonly admin: RpcCaller;
  readonly #options: ChangingSourceOptions;
  /** The revisions of each source, from revision 2 on. */
  readonly #histories = new Map<SimulatedMember, Revision[]>();
  /** The last source that was not started empty. */
  #backedUp: SimulatedMember | undefined;
  #writes = 0;

  constructor(options: ChangingSourceOptions) {
    this.#options = options;
    this.wasOpen = !options.hasLogins;
    this.admin = options.adminOf(() => options.clusters.source);
  }

  noteChange(member: SimulatedMember, { revision, events }: MvccChange): void {
    const history = this.#histories.get(member) ?? [];
    this.#histories.set(member, history);
    history[revision - 2] = [...events].map(({ isDelete, keyValue }) => {
      const { key, value } = KeyValue.decode(keyValue);
      return { key, value: isDelete ? undefined : value };
    });
  }

  start(): Promise<void> {
    return this.#replace('s', async (admin, members) => {
      this.#backedUp = members[0];
      await this.#addLogins(admin);
      await admin.call(kv.put, { key: SECRET, value: SECRET });
    });
  }

  async returnEmpty(): Promise<void> {
    this.#options.trace.note('the source returns empty');
    await this.#replace(this.#token(), async () => {
      this.wasOpen = true;
    });
  }

  /**
   * The source returns with an older state. It may have reached or passed its old revision with other
   * changes, and compacted those, before the cluster that follows sees it again.
   * @param firstWrite the key of the first write after the restore
   */
  async returnRestored(firstWrite?: Buffer): Promise<void> {
    const { random, trace } = this.#options;
    const old = (this.#backedUp && this.#histories.get(this.#backedUp)) ?? [];
    const kept = Math.max(1, old.length - 1 - random.integer(random.integer(2) ? 4 : old.length));
    const goal = [kept, old.length - 1, old.length, old.length + 5][random.integer(4)] ?? kept;
    const compacts = random.integer(3) === 0;
    trace.note(`the source is restored from ${old.length + 1} to ${kept + 1}, then at ${goal + 1}`);
    await this.#replace(this.#token(), async (admin, members) => {
      this.#backedUp = members[0];
      await this.#addLogins(admin);
      for (const changes of old.slice(0, kept)) await replay(admin, changes);
      if (firstWrite !== undefined) await admin.call(kv.put, { key: firstWrite });
      for (let at = kept + Number(firstWrite !== undefined); at < goal; at++) {
        // Heartbeats come at the same revisions as before.
        const isHeartbeat = old[at]?.[0]?.key.equals(HEARTBEAT.key);
        const other = { key: Buffer.from(`${random.integer(2) ? 'k' : 'x'}-${this.#writes++}`) };
        await admin.call(kv.put, isHeartbeat ? HEARTBEAT : other);
      }
      const revision = members[0]?.local?.store.currentRevision ?? 0;
      if (compacts) await admin.call(kv.compact, { revision });
    });
  }

  /** Takes the rights of the cluster that follows away, or gives them back. */
  setRefusing(isRefusing: boolean): Promise<void> {
    const { scheduler, trace } = this.#options;
    trace.note(`the source refuses: ${isRefusing}`);
    return isRefusing
      ? insist(scheduler, this.admin, auth.userRevokeRole, { name: FOLLOW_USER, role: 'root' })
      : insist(scheduler, this.admin, auth.userGrantRole, { user: FOLLOW_USER, role: 'root' });
  }

  /** Whether the present source asks for a login. */
  get hasLogins(): boolean {
    return this.#options.hasLogins && this.#options.clusters.source[0] === this.#backedUp;
  }

  /** A new cluster usually gets the flags, and so the id, of the old one. */
  #token(): string {
    return this.#options.random.integer(4) === 0 ? 'other' : 's';
  }

  async #replace(
    token: string,
    prepare: (admin: RpcCaller, members: readonly LosableMember[]) => Promise<void>,
  ): Promise<void> {
    const { clusters, scheduler, random, adminOf } = this.#options;
    for (const member of clusters.source) member.lose();
    await scheduler.sleep(random.float() * 1000);
    const members = clusters.newSource(token);
    for (const member of members) member.start();
    await until(scheduler, 'the source starts', () => members.every((each) => each.isServing));
    await prepare(
      adminOf(() => members),
      members,
    );
    clusters.source = members;
  }

  async #addLogins(admin: RpcCaller): Promise<void> {
    if (!this.#options.hasLogins) return;
    for (const name of ['root', FOLLOW_USER]) {
      await admin.call(auth.userAdd, { name, options: { noPassword: true } });
      await admin.call(auth.userGrantRole, { user: name, role: 'root' });
    }
    await admin.call(auth.authEnable, {});
  }
}

async function replay(admin: RpcCaller, changes: Revision): Promise<void> {
  const success = changes.map(({ key, value }) =>
    value === undefined ? operation.deleteRange({ key }) : operation.put({ key, value }),
  );
  await admin.call(kv.txn, { success });
}
