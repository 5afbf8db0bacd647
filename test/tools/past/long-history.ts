import { Client } from '../../../src/client/client.js';
import { EventType, PermissionType } from '../../../src/client/messages.js';
import { prefixRange } from '../../../src/client/request-fields.js';
import { operation } from '../../../src/client/transactions.js';
import type { Event, KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import type { RealRelease } from '../../support/real-programs.js';
import { seededRandom } from '../../support/seeded-random.js';
import { until } from '../../support/until.js';

const AT_ONCE = 100;
/** The generated history takes this long by the clocks of its Leases, and ends now. */
const HISTORY_MILLIS = 600_000;

export function lineOf(isDelete: boolean, kv: KeyValue): string {
  const { modRevision, key, createRevision, version, lease, value } = kv;
  const change = isDelete ? 'deleted' : `${createRevision} ${version} ${lease} ${value}`;
  return `${modRevision} ${key} ${change}`;
}

export function linesOf(events: readonly Event[]): string[] {
  return events.map(({ type, kv }) => lineOf(type === EventType.DELETE, kv as KeyValue));
}

function objectOf(path: string, apiVersion: string, kind: string, fields: object) {
  const [name, namespace] = path.split('/').slice(1).reverse();
  const metadata = { name, namespace, uid: name };
  return {
    key: `/registry/${path}`,
    value: JSON.stringify({ apiVersion, kind, metadata, ...fields }),
  };
}

export type LongHistory = Awaited<ReturnType<typeof startLongHistory>>;

/**
 * Starts a real etcd whose past is too long for a plain watch. A watch that was there from the start
 * has recorded every change, and so tells what each route must yield.
 */
export async function startLongHistory(release: RealRelease, seed: number) {
  const etcd = await startRealEtcd({
    release,
    flags: release.minor > 4 ? ['--unsafe-no-fsync'] : [],
  });
  const root = new Client({ endpoints: [etcd.endpoint], user: 'root', password: 'secret' });
  const reader = new Client({ endpoints: [etcd.endpoint], user: 'reader', password: 'secret' });
  const random = seededRandom(seed);
  const recorded: Event[] = [];
  const watcher = root.watch.watch({ key: '\0', rangeEnd: '\0' });
  await watcher.established;
  void (async () => {
    for await (const { events } of watcher) recorded.push(...events);
  })();
  const revision = async () => (await root.kv.range({ key: 'x' })).header?.revision ?? 0;
  const pad = (text: unknown) => `${text} `.padEnd(200 + random.integer(400), 'x');

  async function change(at: number, millis: number): Promise<unknown> {
    const key = `/app/${random.integer(20)}/${random.integer(10)}`;
    const renew = (path: string) => {
      const spec = { holderIdentity: path, renewTime: new Date(millis).toISOString() };
      return root.kv.put(objectOf(`leases/${path}`, 'coordination.k8s.io/v1', 'Lease', { spec }));
    };
    if (at % AT_ONCE === 0) return renew('kube-system/kube-scheduler');
    if (at % AT_ONCE < 4) return renew(`kube-node-lease/node-${at % AT_ONCE}`);
    const kind = random.integer(200);
    if (kind < 2) return root.put('/app/steady', pad(at));
    if (kind < 3) return root.kv.deleteRange(prefixRange(key.slice(0, -1)));
    if (kind < 13) return root.kv.deleteRange({ key });
    if (kind < 18) {
      const puts = [0, 1, 2].map((n) => operation.put({ key: `${key}/${n}`, value: pad(at) }));
      return root.kv.txn({ success: [...puts, operation.deleteRange({ key })] });
    }
    if (kind < 19) {
      const { ID } = await root.lease.grant({ TTL: 600 });
      for (const name of ['a', 'b']) await root.kv.put({ key: `${key}/${name}`, lease: ID });
      return root.lease.revoke(ID);
    }
    return root.put(kind < 130 ? key : `/other/${random.integer(100)}`, pad(at));
  }

  /** Makes about this many revisions, and returns the last. */
  async function churn(count: number): Promise<number> {
    const start = Date.now() - HISTORY_MILLIS;
    for (let done = 0; done < count; done += AT_ONCE) {
      const millis = start + (HISTORY_MILLIS * done) / count;
      await Promise.all(Array.from({ length: AT_ONCE }, (_, at) => change(done + at, millis)));
    }
    return lastRecorded();
  }

  /** Updates a few keys of `/app/` in turn, one in each revision, and returns the last. */
  async function update(count: number): Promise<number> {
    for (let at = 0; at < count; at++) await root.put(`/app/${at % 20}/0`, pad(at));
    return lastRecorded();
  }

  async function lastRecorded(): Promise<number> {
    const last = await revision();
    await until('the record is complete', () => recorded.at(-1)?.kv?.modRevision === last);
    return last;
  }

  for (const name of ['default', 'kube-system'])
    await root.kv.put(objectOf(`namespaces/${name}`, 'v1', 'Namespace', {}));
  await root.put('/app/steady', 'first');
  return {
    etcd,
    root,
    /** May read only `/app/`, once authentication is enabled. */
    reader,
    churn,
    update,
    revision,
    /** The recorded changes of the keys with a prefix. */
    expected: (prefix: string, from: number, to: number): string[] =>
      linesOf(
        recorded.filter(
          ({ kv }) =>
            kv && `${kv.key}`.startsWith(prefix) && from <= kv.modRevision && kv.modRevision <= to,
        ),
      ),
    async enableAuth(): Promise<void> {
      await root.auth.roleAdd('reader');
      const permission = { permType: PermissionType.READ, ...prefixRange('/app/') };
      await root.auth.roleGrantPermission('reader', permission);
      for (const name of ['root', 'reader']) {
        await root.auth.userAdd({ name, password: 'secret' });
        await root.auth.userGrantRole(name, name);
      }
      await root.auth.enable();
    },
    async stop(): Promise<void> {
      for (const client of [root, reader]) client.close();
      await etcd.stop();
    },
  };
}
