/** Longer keys are truncated in messages: a damaged length can make a key very long. */
const MAX_SHOWN_KEY_BYTES = 64;

/** The location of a row. */
export interface RowPlace {
  readonly page: number;
  /** File offset of the page that contains the row. */
  readonly offset: number;
}

/** Thrown for a row that etcd would never write. */
export class DatabaseRowError extends Error {
  override readonly name = 'DatabaseRowError';
  readonly file: string;
  readonly bucket: string;
  readonly key: Buffer;
  /** Describes the fault, without its location. */
  readonly reason: string;
  /** Undefined if the location is unknown; `readDatabase` then searches for the row. */
  readonly place: RowPlace | undefined;

  constructor(file: string, bucket: string, key: Buffer, reason: string, place?: RowPlace) {
    const where = place === undefined ? '' : ` (offset ${place.offset})`;
    super(`${file}: bucket ${bucket}, row ${shownRowKey(key)}: ${reason}${where}`);
    this.file = file;
    this.bucket = bucket;
    this.key = key;
    this.reason = reason;
    this.place = place;
  }

  /** The key in hexadecimal. */
  get rowKey(): string {
    return this.key.toString('hex');
  }

  get offset(): number | undefined {
    return this.place?.offset;
  }
}

export function shownRowKey(key: Buffer): string {
  const hex = key.toString('hex', 0, MAX_SHOWN_KEY_BYTES);
  return key.length > MAX_SHOWN_KEY_BYTES ? `${hex}...` : hex;
}
