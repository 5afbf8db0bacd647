import { join } from 'node:path';
import { silentLogger } from '../../../src/base/logger.js';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { acquireDirectoryLock } from '../../../src/base/platform/locks/directory-lock.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { encodeKeyValue, encodeTombstone } from '../../../src/protocol/proto/hot/key-value.js';
import type { Row } from '../../../src/storage/backend/backend.js';
import { planImage, writeImage } from '../../../src/storage/bbolt/image.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import {
  type ExportOptions,
  type ExportSummary,
  exportDataDirectory,
} from '../../../src/tools/files/export/export-data-directory.js';
import { putFile } from '../../storage/wal/support.js';

/** A change of a key. Without a value it is a deletion. */
export interface KeyChange {
  readonly main: number;
  readonly sub?: number;
  readonly key: string;
  readonly value?: string | Buffer;
  readonly create?: number;
  readonly version?: number;
  readonly lease?: bigint;
}

/** Returns the row that etcd writes to the bucket `key` for a change. */
export function keyRow(change: KeyChange): Row {
  const { main, sub = 0, value, create = main, version = 1, lease = 0n } = change;
  const key = Buffer.from(change.key);
  if (value === undefined) return [encodeRevisionKey(main, sub, true), encodeTombstone(key)];
  const encoded = encodeKeyValue({
    key,
    createRevision: create,
    modRevision: main,
    version,
    value: Buffer.from(value),
    lease,
  });
  return [encodeRevisionKey(main, sub), encoded];
}

/** Returns the bytes of a bbolt file with these buckets. */
export function bboltImage(buckets: Readonly<Record<string, readonly Row[]>>): Buffer {
  const source = {
    buckets: Object.keys(buckets).sort(),
    rows: (name: string) => buckets[name] ?? [],
  };
  const planning = planImage(source);
  for (let step = planning.next(); ; step = planning.next()) {
    if (step.done) return Buffer.concat([...writeImage(source, step.value)]);
  }
}

/** Returns an in-memory file system with one file, `/db`. */
export async function withFile(bytes: Buffer): Promise<MemoryFs> {
  const fs = new MemoryFs();
  await putFile(fs, '/db', bytes);
  return fs;
}

/** Exports an etcdkit data directory as the export command does. */
export function exportTo(
  data: string,
  output: string,
  overrides: Partial<ExportOptions> = {},
): Promise<ExportSummary> {
  return exportDataDirectory({
    fs: nodeFs,
    clock: nodeClock,
    logger: silentLogger,
    dataDirectory: data,
    walDirectory: join(data, 'member/wal'),
    outputDirectory: output,
    target: '3.5',
    takeDirectory: acquireDirectoryLock,
    ...overrides,
  });
}
