import { RowFormError } from '../backend/row-form.js';
import { type MetaRow, requireMetaForm } from '../mvcc/meta-rows.js';
import { type Database, findBucket } from './database.js';
import { DatabaseRowError } from './row-error.js';

type Lookup = (key: Buffer) => Promise<Buffer | undefined> | undefined;

/**
 * Reads the bucket `meta` of a file. Each row is read on its own, so damage to one does not hide
 * the others. Every method returns undefined for a missing row, and throws for a damaged page.
 */
export class MetaReader {
  readonly #path: string;
  readonly #lookUp: Lookup;

  constructor(path: string, lookUp: Lookup) {
    this.#path = path;
    this.#lookUp = lookUp;
  }

  /** Returns the stored bytes, whatever their form. */
  async bytes({ key }: MetaRow<unknown>): Promise<Buffer | undefined> {
    return this.#lookUp(key);
  }

  /** @throws DatabaseRowError if the value is malformed */
  async get<Value>(row: MetaRow<Value>): Promise<Value | undefined> {
    const value = await this.bytes(row);
    const fault = value && faultOf(row, value);
    if (fault !== undefined) throw new DatabaseRowError(this.#path, 'meta', row.key, fault);
    return value && row.decode(value);
  }

  /** Treats a malformed value as a missing one, for callers that do not judge the file. */
  async getIfSound<Value>(row: MetaRow<Value>): Promise<Value | undefined> {
    const value = await this.bytes(row);
    return value && faultOf(row, value) === undefined ? row.decode(value) : undefined;
  }
}

/** A database without the bucket has none of its rows. */
export async function openMeta(database: Database): Promise<MetaReader> {
  const bucket = await findBucket(database, 'meta');
  return new MetaReader(database.path, (key) => bucket?.get(key));
}

function faultOf(row: MetaRow<unknown>, value: Buffer): string | undefined {
  try {
    requireMetaForm(row, value);
    return undefined;
  } catch (error) {
    if (error instanceof RowFormError) return error.message;
    throw error;
  }
}
