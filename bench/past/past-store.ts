import { createHash } from 'node:crypto';
import { createReadStream, linkSync, rmSync, statSync } from 'node:fs';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { encodeKeyValue, encodeTombstone } from '../../src/protocol/proto/hot/key-value.js';
import type { Row } from '../../src/storage/backend/backend.js';
import { type StreamedBucket, streamBboltFile } from '../../src/storage/bbolt/stream-file.js';
import { encodeRevisionKey } from '../../src/storage/mvcc/revision-key.js';
import { appendHash } from '../../src/storage/snap/snapshot-checksum.js';
import { writeManifest } from '../../src/tools/backup/catalog.js';
import { OpenSegment } from '../../src/tools/backup/following/open-segment.js';
import { SegmentWriter } from '../../src/tools/backup/following/segment-writer.js';
import { readInventory } from '../../src/tools/backup/inventory.js';
import type { Manifest } from '../../src/tools/backup/manifest.js';
import { type Position, segmentFile } from '../../src/tools/backup/segments/segment.js';
import { packed } from '../../src/tools/backup/snapshot-stream.js';
import type { EncryptionKeys } from '../../src/tools/encryption/encryption-keys.js';
import { openDatabase } from '../../src/tools/files/database/database.js';
import { backupName, snapshotFile } from '../../src/tools/stores/file-names.js';
import type { BackupStore } from '../../src/tools/stores/store.js';

const DAY_MILLIS = 86_400_000;
const STORED_MILLIS = 2 * DAY_MILLIS;
/** Leaves room for the revisions of earlier days. */
const FIRST_REVISION = 1e9;
const NAMESPACES = 20;
const NODES = 50;
/** Of this many changes one is of a ConfigMap, and the others renew Leases. */
export const CHANGES_PER_OBJECT = 10;
/** A backup follower merges its newest files into files of this period, and those into larger ones. */
const SMALL_FILE_MILLIS = 160_000;
/** A backup follower stops merging a file just below 8 MiB of records. */
export const LARGE_FILE_BYTES: number = 8 * 1024 * 1024 - 128 * 1024;
/** The size of the settings of a ConfigMap, and of each of them. */
const SETTINGS_BYTES = 1840;
const FIELD_BYTES = 46;
const BATCH_ROWS = 500;
const NO_LEASES = new Set<bigint>();
const NO_TTLS = new Map<bigint, number>();

interface SimulatedKey {
  readonly path: string;
  readonly createRevision: number;
  modRevision: number;
  version: number;
  /** The row of the present version. Every full backup needs it again. */
  row?: Row;
}

interface Life {
  readonly days: number;
  readonly changesPerObject: number;
  /** For which the backups are encrypted. */
  readonly keys?: EncryptionKeys | undefined;
  /** After this share of the changes, {@link DELETED_KEY} is deleted. Default: it does not exist. */
  readonly deletesAt?: number | undefined;
}

const DELETED_PATH = 'configmaps/team-0/deleted';
export const DELETED_KEY = `/registry/${DELETED_PATH}`;

/** Some days of a Kubernetes cluster up to now, with ConfigMaps of 2 kB that change at random. */
export class SimulatedCluster {
  revision: number = FIRST_REVISION;
  readonly #changes: number;
  readonly #life: Life;
  readonly #startMillis: number;
  /** The key that is still to be deleted. */
  #doomed: SimulatedKey | undefined;
  readonly #keys: SimulatedKey[];
  readonly #template: string;

  /** @param template a snapshot of an empty etcd */
  constructor(
    objects: number,
    changes: number,
    template: string,
    life: Life = { days: STORED_MILLIS / DAY_MILLIS, changesPerObject: CHANGES_PER_OBJECT },
  ) {
    const paths = [
      ...Array.from({ length: NODES }, (_, at) => `leases/kube-node-lease/node-${at}`),
      ...Array.from({ length: NAMESPACES }, (_, at) => `namespaces/team-${at}`),
      ...Array.from({ length: objects }, (_, at) => `configmaps/team-${at % NAMESPACES}/map-${at}`),
    ];
    this.#keys = paths.map((path, at) => ({
      path,
      createRevision: at + 2,
      modRevision: at + 2,
      version: 1,
    }));
    this.#changes = changes;
    this.#life = life;
    this.#startMillis = Date.now() - life.days * DAY_MILLIS;
    const createRevision = paths.length + 2;
    if (life.deletesAt !== undefined)
      this.#doomed = {
        path: DELETED_PATH,
        createRevision,
        modRevision: createRevision,
        version: 1,
      };
    this.#template = template;
  }

  millisOf(revision: number): number {
    const part = Math.max(0, revision - FIRST_REVISION) / this.#changes;
    return this.#startMillis + Math.floor(part * this.#life.days * DAY_MILLIS);
  }

  /** Stores all changes as a follower does, with a new backup whenever they outgrow the last or a day ends. */
  async follow(store: BackupStore, clusterId: string): Promise<void> {
    const last = FIRST_REVISION + this.#changes;
    const onUntidy = (error: Error): never => {
      throw error;
    };
    while (this.revision < last) {
      const manifest = await this.#backUp(store, clusterId);
      const writer = new SegmentWriter({
        store,
        manifest,
        keys: this.#life.keys,
        onUntidy,
        onUnindexed: onUntidy,
      });
      let end: Position = { revision: this.revision, hash: undefined };
      // The first backup lasts half a day, so that the last day has two backups, as it mostly would.
      const days = this.revision === FIRST_REVISION ? 0.5 : 1;
      const dayEnd = this.revision + Math.ceil((days * this.#changes) / this.#life.days);
      const chainEnd = Math.min(last, dayEnd);
      // Writing a large file at once gives what merging gives, and compresses each change only once.
      // The changes that do not fill a large file are left in small ones, as at the end of a day.
      let largeRevisions = 0;
      for (let bytes = 0; bytes <= manifest.file.bytes && this.revision < chainEnd;) {
        const open = new OpenSegment(end, this.millisOf(this.revision));
        const isLarge = chainEnd - this.revision > largeRevisions;
        const due = open.untilMillis + SMALL_FILE_MILLIS;
        const isFull = () =>
          isLarge ? open.buffer.bytes >= LARGE_FILE_BYTES : open.untilMillis >= due;
        while (!isFull() && this.revision < chainEnd) this.#addChange(open);
        if (isLarge) largeRevisions = this.revision - end.revision;
        bytes += (await writer.publish(open, end.hash)).bytes - (await writer.tidy());
        end = open.end;
      }
      await writer.finish();
    }
  }

  #addChange(open: OpenSegment): void {
    const rows = [this.#change()];
    const millis = this.millisOf(this.revision);
    const part = { revision: this.revision, rows, leases: NO_LEASES, isComplete: true };
    open.add(part, { millis, sinceMillis: millis }, NO_TTLS, false);
  }

  /** Writes a snapshot of the present state, without any history. */
  async save(path: string): Promise<void> {
    const template = await openDatabase(nodeFs, this.#template);
    const keyRows = this.#rows.bind(this);
    const marks = ['finishedCompactRev', 'scheduledCompactRev'].map(
      (name): Row => [Buffer.from(name), encodeRevisionKey(this.revision, 0)],
    );
    async function* buckets(): AsyncGenerator<StreamedBucket> {
      for await (const bucket of template.buckets()) {
        const rows = bucket.name === 'meta' ? marks : [];
        for await (const some of bucket.rows()) rows.push(...some);
        async function* copied(): AsyncGenerator<Row[]> {
          yield rows.sort(([a], [b]) => a.compare(b));
        }
        yield { name: bucket.name, rows: bucket.name === 'key' ? keyRows : copied };
      }
    }
    await streamBboltFile(nodeFs, path, buckets()).finally(() => template.close());
    await appendHash(nodeFs, path);
  }

  async *#rows(): AsyncGenerator<Row[]> {
    const keys = this.#keys
      .concat(this.#doomed ?? [])
      .sort((a, b) => a.modRevision - b.modRevision);
    for (let at = 0; at < keys.length; at += BATCH_ROWS)
      yield keys.slice(at, at + BATCH_ROWS).map((key) => (key.row ??= this.#rowOf(key)));
  }

  /** Returns the namespace of the object that a revision changes. */
  namespaceOf(revision: number): string {
    return this.#keyOf(revision).path.split('/')[1] ?? '';
  }

  /** Returns the key that a revision changes. */
  keyOf(revision: number): string {
    return `/registry/${this.#keyOf(revision).path}`;
  }

  #keyOf(revision: number): SimulatedKey {
    const others = NODES + NAMESPACES;
    const at =
      revision % this.#life.changesPerObject === 0
        ? others + (noise(`${revision}`, 4).readUInt32LE() % (this.#keys.length - others))
        : revision % NODES;
    return this.#keys[at] as SimulatedKey;
  }

  #change(): Row {
    const revision = ++this.revision;
    const isDue = revision - FIRST_REVISION > (this.#life.deletesAt ?? 1) * this.#changes;
    if (this.#doomed !== undefined && isDue) {
      this.#doomed = undefined;
      return [encodeRevisionKey(revision, 0, true), encodeTombstone(Buffer.from(DELETED_KEY))];
    }
    const key = this.#keyOf(revision);
    key.modRevision = revision;
    key.version++;
    key.row = this.#rowOf(key);
    return key.row;
  }

  #rowOf(simulated: SimulatedKey): Row {
    const { path, createRevision, modRevision, version } = simulated;
    const key = Buffer.from(`/registry/${path}`);
    const value = path.startsWith('leases/') ? this.#leaseOf(simulated) : objectOf(simulated);
    const keyValue = { key, createRevision, modRevision, version, value, lease: 0n };
    return [encodeRevisionKey(modRevision, 0), encodeKeyValue(keyValue)];
  }

  /** Most changes renew a Lease, so its JSON is written without `JSON.stringify`, which is slow. */
  #leaseOf({ path, createRevision, modRevision }: SimulatedKey): Buffer {
    const name = path.slice(path.lastIndexOf('/') + 1);
    const renewTime = new Date(this.millisOf(modRevision)).toISOString();
    const metadata = `{"name":"${name}","namespace":"kube-node-lease","uid":"${createRevision}"}`;
    const spec = `{"holderIdentity":"${name}","leaseDurationSeconds":40,"renewTime":"${renewTime}"}`;
    const json = `{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":${metadata},"spec":${spec}}`;
    return Buffer.from(json, 'latin1');
  }

  async #backUp(store: BackupStore, clusterId: string): Promise<Manifest> {
    const path = `${this.#template}.next`;
    await this.save(path);
    const place = placeOf(this.revision, this.millisOf(this.revision));
    const { keys } = this.#life;
    const name = snapshotFile(place.name, keys !== undefined, 'zstd');
    const [file, hash] = [await store.create(name), createHash('sha256')];
    for await (const chunk of packed(createReadStream(path), keys, 'zstd')) {
      hash.update(chunk);
      await file.write(chunk);
    }
    await file.publish();
    const bytes = statSync(store.locate(name)).size;
    const manifest = {
      ...place,
      durationMillis: 1,
      createdBy: 'bench',
      clusterId,
      memberId: '1',
      serverVersion: '3.7.0',
      raftTerm: 2,
      keys: this.#keys.length,
      snapshotBytes: statSync(path).size,
      file: {
        name,
        bytes,
        sha256: hash.digest('hex'),
        encodings: keys ? ['zstd', 'age'] : ['zstd'],
      },
      // A follower compares each backup with the one before. Without this field, readers doubt that.
      last_rows: '',
      verification: {},
    };
    await writeManifest(store, manifest);
    rmSync(path);
    return manifest;
  }
}

/** Returns the value of a ConfigMap or a Namespace. */
function objectOf({ path, createRevision, version }: SimulatedKey): Buffer {
  const [name, namespace] = path.split('/').slice(1).reverse();
  const object = {
    apiVersion: 'v1',
    kind: namespace ? 'ConfigMap' : 'Namespace',
    metadata: { name, namespace, uid: `${createRevision}` },
    data: { release: `${version}`, settings: settingsOf(path) },
  };
  return Buffer.from(JSON.stringify(object));
}

function placeOf(revision: number, millis: number) {
  const startedAt = new Date(millis).toISOString();
  return {
    name: backupName(millis),
    startedAt,
    revision,
    compactRevision: revision,
    raftIndex: revision,
  };
}

function noise(seed: string, bytes: number): Buffer {
  return createHash('shake128', { outputLength: bytes }).update(seed).digest();
}

/** Returns text that compresses to about a sixth. */
export function settingsOf(seed: string, bytes: number = SETTINGS_BYTES): string {
  return noise(seed, 6 * Math.round(bytes / FIELD_BYTES))
    .toString('hex')
    .replace(/.{12}/g, 'service.connection.pool.endpoint=$&;');
}

/**
 * Makes a store `factor` times as old, with links to its files under earlier names. They can be
 * listed, but a command that read them would warn.
 */
export async function addEarlierDays(
  store: BackupStore,
  changes: number,
  factor: number,
): Promise<void> {
  const { chains } = await readInventory(store);
  const link = (from: string, to: string) => linkSync(store.locate(from), store.locate(to));
  for (let round = 1; round < factor; round++) {
    const [revisions, millis] = [round * changes, round * STORED_MILLIS];
    for (const { manifest, segments } of chains) {
      const place = placeOf(manifest.revision - revisions, Date.parse(manifest.startedAt) - millis);
      const file = { ...manifest.file, name: snapshotFile(place.name, false, 'zstd') };
      link(manifest.file.name, file.name);
      await writeManifest(store, { ...manifest, ...place, file });
      for (const segment of segments) {
        const { firstRevision, end, untilMillis } = segment;
        const earlier = {
          backup: place.name,
          firstRevision: firstRevision - revisions,
          end: { ...end, revision: end.revision - revisions },
          untilMillis: untilMillis - millis,
        };
        link(segment.file, segmentFile({ ...segment, ...earlier }));
      }
    }
  }
}
