import type { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import { jsonObject } from '../../test/support/kubernetes-objects.js';
import { settingsOf } from '../past/past-store.js';

/** Kubernetes compacts every five minutes, so etcd has up to ten minutes of history. */
const HISTORY_MILLIS = 600_000;
/** The scheduler renews its Lease at this interval. Times of revisions are estimated from that. */
const RENEWAL_MILLIS = 2000;
const OBJECTS_PER_NODE = 150;
const NAMESPACES = 200;
/** Of every seven objects, three are pods. */
const KINDS = ['Pod', 'Pod', 'Pod', 'Event', 'Event', 'ConfigMap', 'Secret'] as const;
const POD_BYTES = 1200;
const OTHER_BYTES = 720;
/** One of this many objects keeps changing. */
const OBJECTS_PER_BUSY_ONE = 49;
const WRITES_AT_ONCE = 100;
const DELETED_OBJECTS = 20;

export const DELETED_NAMESPACE = 'shop';

interface Stored {
  readonly key: string;
  readonly value: string;
}

/** What went wrong just now, and what the commands are asked about. */
export interface Incident {
  /** A moment shortly before it. */
  readonly since: string;
  /** The revision of an edit. After it, {@link DELETED_NAMESPACE} was deleted. */
  readonly revision: number;
  /** The name of the edited ConfigMap. */
  readonly edited: string;
}

/** Writes the objects of a Kubernetes cluster, and as many uncompacted revisions. */
export async function fillCluster(client: Client, objects: number): Promise<Incident> {
  const names = ['default', 'kube-system', 'kube-node-lease'];
  for (let at = 0; at < NAMESPACES; at++) names.push(`team-${at}`);
  const doomed = Array.from({ length: DELETED_OBJECTS }, (_, at) =>
    stored('ConfigMap', DELETED_NAMESPACE, `settings-${at}`, { data: { release: '1' } }),
  );
  doomed.push(stored('Namespace', undefined, DELETED_NAMESPACE));
  const others = [...names.map((name) => stored('Namespace', undefined, name)), ...doomed];
  let revision = 0;
  for (const some of batches(objects + others.length, (at) => others[at - objects] ?? object(at))) {
    const { header } = await client.kv.txn({ success: some.map((each) => operation.put(each)) });
    revision = header?.revision ?? 0;
  }
  await client.kv.compact({ revision, physical: true });

  const now = Date.now();
  await writeRoutine(client, objects, objects, (share) => now - (1 - share) * HISTORY_MILLIS);
  const edited = KINDS.indexOf('ConfigMap');
  const { header } = await client.kv.put(object(edited, 1));
  const deletion = { deletionTimestamp: new Date(now).toISOString() };
  const status = { status: { phase: 'Terminating' } };
  await client.kv.put(stored('Namespace', undefined, DELETED_NAMESPACE, status, deletion));
  for (const { key } of doomed) await client.delete(key);
  await client.kv.put(lease('kube-system', 'kube-scheduler', now + RENEWAL_MILLIS));
  const since = new Date(now - 2.5 * RENEWAL_MILLIS).toISOString();
  return { since, revision: header?.revision ?? 0, edited: `object-${edited}` };
}

/**
 * Writes revisions that no user has made: two of five renew the Lease of a node, and nearly all
 * others change the status of a pod.
 * @param millisAt returns the time at which a share of them has been written
 */
export async function writeRoutine(
  client: Client,
  objects: number,
  revisions: number,
  millisAt: (share: number) => number,
): Promise<void> {
  const perRenewal = Math.ceil((revisions * RENEWAL_MILLIS) / HISTORY_MILLIS) + 1;
  const nodes = Math.ceil(objects / OBJECTS_PER_NODE);
  const busyPods = Math.ceil(objects / OBJECTS_PER_BUSY_ONE);
  const change = (at: number): Stored => {
    const [millis, turn] = [millisAt(at / revisions), Math.floor(at / 5)];
    if (at % perRenewal === 0) return lease('kube-system', 'kube-scheduler', millis);
    if (at % 5 < 2) return lease('kube-node-lease', `node-${(turn + at) % nodes}`, millis);
    return object((at % busyPods) * KINDS.length, at);
  };
  for (const some of batches(revisions, change)) {
    await Promise.all(some.map((each) => client.kv.put(each)));
  }
}

export function lease(namespace: string, name: string, millis: number): Stored {
  const spec = { holderIdentity: name, renewTime: new Date(millis).toISOString() };
  return stored(
    'Lease',
    namespace,
    name,
    { spec },
    { annotations: { note: settingsOf(name, 180) } },
  );
}

function object(at: number, version = 0): Stored {
  const kind = KINDS[at % KINDS.length] ?? 'Pod';
  const name = `object-${at}`;
  const members =
    kind === 'Pod'
      ? { spec: { settings: settingsOf(name, POD_BYTES) }, status: { restarts: version } }
      : { data: { settings: settingsOf(name, OTHER_BYTES), release: `${version}` } };
  return stored(kind, `team-${at % NAMESPACES}`, name, members);
}

function stored(
  kind: string,
  namespace: string | undefined,
  name: string,
  members: object = {},
  more: object = {},
): Stored {
  const path = namespace === undefined ? name : `${namespace}/${name}`;
  const metadata = { name, namespace, uid: path, ...more };
  const apiVersion = kind === 'Lease' ? 'coordination.k8s.io/v1' : 'v1';
  return {
    key: `/registry/${kind.toLowerCase()}s/${path}`,
    value: jsonObject(apiVersion, kind, { metadata, ...members }),
  };
}

function* batches(count: number, make: (at: number) => Stored): Generator<Stored[]> {
  for (let first = 0; first < count; first += WRITES_AT_ONCE) {
    const length = Math.min(WRITES_AT_ONCE, count - first);
    yield Array.from({ length }, (_, at) => make(first + at));
  }
}
