import { join } from 'node:path';
import { parseJson } from '../../base/plain-value.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readWhole, replaceFile } from '../../base/platform/files/whole-file.js';
import { DataDirectoryError } from '../../member/bootstrap/directories.js';

const FILE = 'join.json';
const ID = /^[0-9a-f]{1,16}$/;

/**
 * What `--join` must remember across starts. It is written before the cluster is changed. A
 * directory that was imported from etcd has one too, for its cluster version. Ids are hexadecimal.
 */
export interface JoinRecord {
  /** The cluster that this member adds itself to; absent if it became a member in another way. */
  readonly cluster_id?: string | undefined;
  /** The value of `--replace`, and the id that it meant. The name may later mean another member. */
  readonly replace?: string | undefined;
  readonly replace_id?: string | undefined;
  /** The value of `--join` when it was last known to name the cluster of this member. */
  readonly endpoints?: string | undefined;
  /** `major.minor`. */
  readonly max_cluster_version?: string | undefined;
  /** Whether this member has been promoted and the old one removed. */
  readonly finished: boolean;
}

/** The file `member/join.json` of a data directory. */
export class JoinRecordFile {
  readonly #fs: Fs;
  readonly #directory: string;
  #record: JoinRecord | undefined;

  private constructor(fs: Fs, directory: string, record: JoinRecord | undefined) {
    this.#fs = fs;
    this.#directory = directory;
    this.#record = record;
  }

  /** @throws DataDirectoryError if the file is damaged */
  static async open(fs: Fs, directory: string): Promise<JoinRecordFile> {
    const path = join(directory, FILE);
    if ((await fs.stat(path)) === undefined) return new JoinRecordFile(fs, directory, undefined);
    const record = parseRecord((await readWhole(fs, path)).toString());
    if (record !== undefined) return new JoinRecordFile(fs, directory, record);
    throw new DataDirectoryError(
      `${path} is damaged; remove it, and set --max-cluster-version if the cluster version must not rise`,
    );
  }

  /** Undefined if the file does not exist. */
  get record(): JoinRecord | undefined {
    return this.#record;
  }

  /** Replaces the file atomically and durably. */
  async write(record: JoinRecord): Promise<void> {
    const text = JSON.stringify(record);
    if (text === JSON.stringify(this.#record)) return;
    await replaceFile(this.#fs, join(this.#directory, FILE), `${text}\n`);
    this.#record = record;
  }
}

/** Returns the id of the member to remove, if the record was made for this value of `--replace`. */
export function recordedTarget(
  record: JoinRecord | undefined,
  replace: string,
): bigint | undefined {
  if (record?.replace_id === undefined || record.replace !== replace) return undefined;
  return BigInt(`0x${record.replace_id}`);
}

function parseRecord(text: string): JoinRecord | undefined {
  const record = parseJson(text) as Partial<Record<keyof JoinRecord, unknown>> | null | undefined;
  const fits = (value: unknown, pattern: RegExp): boolean =>
    value === undefined || (typeof value === 'string' && pattern.test(value));
  const isValid =
    typeof record?.finished === 'boolean' &&
    fits(record.cluster_id, ID) &&
    fits(record.replace, /./s) &&
    fits(record.replace_id, ID) &&
    fits(record.endpoints, /./s) &&
    fits(record.max_cluster_version, /^\d{1,4}\.\d{1,4}$/);
  return isValid ? (record as JoinRecord) : undefined;
}
