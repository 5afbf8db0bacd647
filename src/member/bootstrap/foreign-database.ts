import type { Fs } from '../../base/platform/files/fs.js';
import type { ConfState } from '../../raft/types.js';
import type { Bucket, Row } from '../../storage/backend/backend.js';
import { BboltError } from '../../storage/bbolt/bbolt-error.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import { META } from '../../storage/mvcc/meta-rows.js';
import { decodeConfState } from '../apply/conf-state-json.js';
import type { StoredVersions } from './version-rules.js';

/** A member's database in etcd's format (bbolt): the open file and its metadata. */
export class ForeignDatabase {
  readonly file: BboltFile;
  /** Index of the last log entry that the database contains; 0 if none is recorded. */
  readonly consistentIndex: number;
  readonly versions: StoredVersions;
  /** The Raft configuration; undefined if it is not stored, as in 3.4 and older. */
  readonly confState: ConfState | undefined;
  /** Rows of the bucket `cluster`. */
  readonly clusterRows: readonly Row[];
  /** Whether the database holds any key. */
  readonly hasKeys: boolean;

  private constructor(
    file: BboltFile,
    meta: ReadonlyMap<string, Buffer>,
    clusterRows: readonly Row[],
    hasKeys: boolean,
  ) {
    this.file = file;
    this.clusterRows = clusterRows;
    this.hasKeys = hasKeys;
    this.consistentIndex = numberOf(file, meta.get(META.appliedIndex.name));
    const confState = meta.get(META.confState.name);
    this.confState = confState && decodeConfState(confState.toString());
    const cluster = clusterRows.find(([key]) => key.toString('latin1') === 'clusterVersion');
    this.versions = {
      storage: meta.get(META.storageVersion.name)?.toString('latin1'),
      cluster: cluster?.[1].toString('latin1'),
    };
  }

  /**
   * Opens a file for reading; the caller must close it. Reads only two small buckets and the first
   * keys.
   * @throws BboltError, ErrnoException
   */
  static async open(fs: Fs, path: string): Promise<ForeignDatabase> {
    const file = await BboltFile.open(fs, path);
    try {
      const meta = await file.allRows('meta');
      const byKey = new Map(meta.map(([key, value]) => [key.toString('latin1'), value]));
      const clusterRows = await file.allRows('cluster');
      return new ForeignDatabase(file, byKey, clusterRows, await hasRows(file, 'key'));
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /**
   * Returns the rows of the bucket `members`.
   * @throws BboltError
   */
  memberRows(): Promise<Row[]> {
    return this.file.allRows('members');
  }

  close(): Promise<void> {
    return this.file.close();
  }
}

async function hasRows(file: BboltFile, name: Bucket): Promise<boolean> {
  const bucket = await file.bucket(name);
  if (bucket === undefined) return false;
  for await (const elements of file.rows(bucket)) if (elements.length > 0) return true;
  return false;
}

function numberOf(file: BboltFile, bytes: Buffer | undefined): number {
  if (bytes === undefined) return 0;
  if (bytes.length === 8) return META.appliedIndex.decode(bytes);
  const site = { file: file.path, offset: 0 };
  throw new BboltError(site, `${META.appliedIndex.name} has ${bytes.length} bytes instead of 8`);
}
