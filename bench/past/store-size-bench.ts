import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { encodeKeyValue } from '../../src/protocol/proto/hot/key-value.js';
import { encodeRevisionKey } from '../../src/storage/mvcc/revision-key.js';
import { OpenSegment } from '../../src/tools/backup/following/open-segment.js';
import { SegmentWriter } from '../../src/tools/backup/following/segment-writer.js';
import type { Position } from '../../src/tools/backup/segments/segment.js';
import { indexedFile } from '../../src/tools/backup/segments/segment-index.js';
import type { EncryptionKeys } from '../../src/tools/encryption/encryption-keys.js';
import { backupName } from '../../src/tools/stores/file-names.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import type { StoredFile } from '../../src/tools/stores/store.js';
import { type Figure, plainFigure } from '../figures/results.js';
import { OBJECT_KINDS, type ObjectKind } from '../load/kubernetes-traffic.js';
import { LARGE_FILE_BYTES, settingsOf } from './past-store.js';

/*
 * Measures how much room the stored changes of a Kubernetes cluster take. The writes are those of
 * `load/kubernetes-traffic.ts`, and each value is text that compresses to about a sixth.
 */

const NODES = [100, 500];
/** Each file is compressed and indexed by itself, so a few show the size of any number. */
const FILES = 3;
const DAY_SECONDS = 86_400;
const WRITES_PER_NODE_SECOND = OBJECT_KINDS.reduce((sum, { rate }) => sum + rate, 0);

/** @param root a directory for temporary stores */
export async function storeSizeFigures(root: string, keys: EncryptionKeys): Promise<Figure[]> {
  const figures: Figure[] = [];
  const add = (title: string, unit: string, value: number): void => {
    const row = { workload: 'fortnight', title, unit, target: undefined } as const;
    figures.push(plainFigure(row, new Map([['ours', [value]]])));
  };
  for (const nodes of NODES) {
    const directory = join(root, `size-${nodes}`);
    const { changes, files } = await storeChanges(directory, nodes, keys);
    rmSync(directory, { recursive: true });
    const bytes = bytesOf(files);
    const indexBytes = bytesOf(files.filter(({ name }) => indexedFile(name)));
    const changesPerDay = nodes * WRITES_PER_NODE_SECOND * DAY_SECONDS;
    add(`stored changes of ${nodes} nodes, a day`, 'MB', ((bytes / changes) * changesPerDay) / 1e6);
    add('  one change, with indexes', 'bytes', bytes / changes);
    add('  indexes, beside the changes', '%', (100 * indexBytes) / (bytes - indexBytes));
  }
  return figures;
}

export function bytesOf(files: readonly StoredFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

async function storeChanges(directory: string, nodes: number, keys: EncryptionKeys) {
  const store = await openStore(directory);
  await store.prepare();
  const startMillis = Date.now();
  const fail = (error: Error): never => {
    throw error;
  };
  const manifest = { name: backupName(startMillis), clusterId: '1' };
  const writer = new SegmentWriter({ store, manifest, keys, onUntidy: fail, onUnindexed: fail });
  const writes = writesOf(nodes);
  let end: Position = { revision: 0, hash: undefined };
  for (let file = 0; file < FILES; file++) {
    const open = new OpenSegment(end, startMillis);
    while (open.buffer.bytes < LARGE_FILE_BYTES) {
      const { key, bytes, seconds } = writes.next().value;
      const [revision, millis] = [open.end.revision + 1, startMillis + Math.round(1000 * seconds)];
      const value = Buffer.from(settingsOf(key, bytes) + new Date(millis).toISOString());
      const facts = { createRevision: 1, modRevision: revision, version: revision, lease: 0n };
      const encoded = encodeKeyValue({ key: Buffer.from(key), value, ...facts });
      const rows = [[encodeRevisionKey(revision, 0), encoded] as const];
      const part = { revision, rows, leases: new Set<bigint>(), isComplete: true };
      open.add(part, { millis, sinceMillis: millis }, new Map(), false);
    }
    ({ end } = await writer.publish(open, end.hash));
    await writer.tidy();
  }
  await writer.finish();
  return { changes: end.revision, files: await store.list() };
}

/** Yields the writes of a cluster in the order of their times. Each kind takes its objects in turn. */
function* writesOf(
  nodes: number,
): Generator<{ key: string; bytes: number; seconds: number }, never> {
  const kinds = OBJECT_KINDS.map((kind) => ({ kind, writes: 0 }));
  const secondsOf = ({ kind, writes }: { kind: ObjectKind; writes: number }): number =>
    writes / (kind.rate * nodes);
  for (;;) {
    const due = kinds.reduce((one, other) => (secondsOf(one) <= secondsOf(other) ? one : other));
    const { name, objectsPerNode, bytes } = due.kind;
    const object = due.writes % (objectsPerNode * nodes);
    const key = `/registry/${name}/team-${object % 20}/${name}-${object}`;
    yield { key, bytes, seconds: secondsOf(due) };
    due.writes++;
  }
}
