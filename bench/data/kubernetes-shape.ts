import { BinaryWriter } from '../../src/protocol/proto/wire/writer.js';
import { jsonObject } from '../../test/support/kubernetes-objects.js';
import { grant, type Halves, put, type Recipe, times, type Write } from './writes.js';

/** It exists in the older half, and is deleted with its objects at the end of the newer one. */
export const DELETED_NAMESPACE = 'shop';

/** How many of each there are for a megabyte of the database. */
const PER_MEGABYTE = {
  namespaces: 0.7,
  nodes: 0.2,
  leases: 0.4,
  pods: 50,
  deployments: 7,
  configmaps: 13,
  secrets: 7,
  widgets: 10,
  sessions: 100,
  changes: 620,
};
/** So many objects of each kind exist at least, so that the rows of the bench find theirs. */
const LEAST = 4;
const FIRST_LEASE = 100;
const MAGIC = Buffer.from('k8s\0');

/** A protobuf message by field numbers. An array is a repeated field. */
interface Message {
  readonly [field: number]: Field | readonly Field[];
}
type Field = string | number | Buffer | Message;

/**
 * A Kubernetes cluster, whose objects are in protobuf or JSON, beside the small keys of another
 * program. Most changes are heartbeats and statuses.
 */
export function kubernetesShape({ megabytes, random, text }: Recipe): Halves {
  const count = (what: keyof typeof PER_MEGABYTE): number =>
    Math.max(LEAST, Math.round(PER_MEGABYTE[what] * megabytes));
  const any = (what: keyof typeof PER_MEGABYTE): number => random.integer(count(what));
  const namespaceOf = (at: number): string =>
    at % count('namespaces') === 0 ? DELETED_NAMESPACE : `team-${at % count('namespaces')}`;
  const placeOf = (at: number): Place => [
    namespaceOf(at),
    `web-${Math.floor(at / count('namespaces'))}`,
  ];
  // A change leaves most of an object as it was.
  const settings = Array.from({ length: 100 }, () =>
    Array.from({ length: 36 }, (_, at) => encode({ 1: `SETTING_${at}`, 2: text(30) })),
  );
  const podSpec = (at: number, release: number): Message => ({
    2: { 1: 'main', 2: `example.com/web:${release}`, 7: settings[at % settings.length] ?? [] },
  });
  const writers = {
    pods: (at: number) =>
      object('v1', 'Pod', placeOf(at), {
        2: podSpec(at, 1),
        3: { 1: 'Running', 6: `10.0.${random.integer(256)}.${random.integer(256)}` },
      }),
    deployments: (at: number) =>
      object('apps/v1', 'Deployment', placeOf(at), {
        2: { 1: 1 + random.integer(5), 3: { 2: podSpec(at, random.integer(100)) } },
      }),
    configmaps: (at: number) =>
      object('v1', 'ConfigMap', placeOf(at), {
        2: { 1: 'settings', 2: text(200 + random.integer(5000)) },
      }),
    secrets: (at: number) =>
      object('v1', 'Secret', placeOf(at), { 2: { 1: 'token', 2: text(800) }, 3: 'Opaque' }),
    widgets: (at: number) => {
      const [namespace, name] = placeOf(at);
      const metadata = { name, namespace, uid: `widget-${at}` };
      const spec = { lines: `${text(800)}`.split('\n') };
      const value = jsonObject('example.com/v1', 'Widget', { metadata, spec });
      return put(`/registry/example.com/widgets/${namespace}/${name}`, value);
    },
    sessions: (at: number) => put(sessionKey(at), JSON.stringify({ visits: random.integer(1e6) })),
  };
  const kinds = Object.keys(writers) as (keyof typeof writers)[];
  let events = 0;
  const event = (): Write =>
    object('v1', 'Event', placeOf(events++), { 4: text(400) }, FIRST_LEASE + any('leases'));
  const mix: [percent: number, write: () => Write][] = [
    [30, () => writers.pods(any('pods'))],
    [19, () => heartbeat(['kube-node-lease', `node-${any('nodes')}`])],
    [2, () => heartbeat(['kube-system', 'kube-scheduler'])],
    [10, event],
    [4, () => writers.deployments(any('deployments'))],
    [3, () => writers.configmaps(any('configmaps'))],
    [4, () => writers.widgets(any('widgets'))],
    [22, () => writers.sessions(any('sessions'))],
    [5, () => ({ kind: 'delete', key: sessionKey(any('sessions')) })],
    [1, () => put('/app/config', text(40))],
  ];
  const lots = mix.flatMap(([percent, write]) => Array.from({ length: percent }, () => write));
  const change = (): Write => (lots[random.integer(lots.length)] as () => Write)();
  const namespace = (name: string): Write => object('v1', 'Namespace', ['', name], {});
  const resources = [
    'pods',
    'deployments',
    'configmaps',
    'secrets',
    'events',
    'example.com/widgets',
  ];
  return [
    [
      times(count('leases'), (at) => grant(FIRST_LEASE + at)),
      ['default', 'kube-system', 'kube-node-lease'].map(namespace),
      times(count('namespaces'), (at) => namespace(namespaceOf(at))),
      ...kinds.map((kind) => times(count(kind), writers[kind])),
      times(count('changes') * 0.3, change),
    ],
    [
      times(count('changes') * 0.7, change),
      resources.map((name) => ({
        kind: 'delete-prefix',
        prefix: `/registry/${name}/${DELETED_NAMESPACE}/`,
      })),
      [{ kind: 'delete', key: `/registry/namespaces/${DELETED_NAMESPACE}` }],
    ],
  ];
}

type Place = readonly [namespace: string, name: string];

function sessionKey(at: number): string {
  return `/app/sessions/${at % 89}/${at}`;
}

/** The tools date revisions by heartbeats, so these have the real time, as the backups have. */
function heartbeat(place: Place): Write {
  const now = Date.now();
  const renewTime = { 1: Math.floor(now / 1000), 2: (now % 1000) * 1e6 };
  return object('coordination.k8s.io/v1', 'Lease', place, { 2: { 1: place[1], 4: renewTime } });
}

function object(version: string, kind: string, place: Place, body: Message, lease = 0): Write {
  const [namespace, name] = place;
  const key = `/registry/${kind.toLowerCase()}s/${namespace && `${namespace}/`}${name}`;
  const metadata = { 1: name, 3: namespace, 5: key, 11: { 1: 'app', 2: 'web' } };
  const envelope = encode({ 1: { 1: version, 2: kind }, 2: { 1: metadata, ...body } });
  return put(key, Buffer.concat([MAGIC, envelope]), lease);
}

function encode(message: Message): Buffer {
  return writeFields(new BinaryWriter(), message).finish();
}

function writeFields(writer: BinaryWriter, message: Message): BinaryWriter {
  for (const [number, values] of Object.entries(message)) {
    for (const value of (Array.isArray(values) ? values : [values]) as Field[]) {
      writer.uint32(Number(number) * 8 + (typeof value === 'number' ? 0 : 2));
      if (typeof value === 'number') writer.int64(value);
      else if (typeof value === 'string' || Buffer.isBuffer(value)) writer.bytes(value);
      else writeFields(writer.fork(), value).join();
    }
  }
  return writer;
}
