import { DecodeError } from '../../protocol/proto/decode-error.js';
import { grpcCodeName } from '../../protocol/proto/errors.js';
import { fieldOf } from '../../protocol/proto/message-table.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';
import { fieldEnd } from './excerpts.js';
import { type AuditField, readFields } from './field-scan.js';
import { LineBuffer } from './line-buffer.js';
import { METHOD_PATHS, methodNumber, REQUEST_FIELDS, shortMethod } from './method-fields.js';
import { type ChunkReader, RecordForm } from './record-chunk.js';

/** The key has the same field in a RangeRequest. */
const KEY = fieldOf('etcdserverpb.PutRequest', 'key').tag;
/** Largest length that is encoded in one byte. */
const MAX_SHORT_LENGTH = 0x7f;
const QUOTE = Buffer.from('"');
const KEY_MEMBER = Buffer.from(',"key":"');
const REVISION = Buffer.from(',"revision":');
const REQUEST_BYTES = Buffer.from(',"request_bytes":');
const RESPONSE_BYTES = Buffer.from(',"response_bytes":');
const MILLIS = Buffer.from(',"ms":');
const POINT = Buffer.from('.');
const END = Buffer.from('}\n');
/** The 17 gRPC codes as JSON members. */
const CODES = Array.from({ length: 17 }, (_, code) =>
  Buffer.from(`,"code":"${grpcCodeName(code)}"`),
);

const METHODS: readonly string[] = METHOD_PATHS.map((path) => JSON.stringify(shortMethod(path)));

/**
 * The logged fields of a method whose records contain the request itself. `keyAndOthers` is for the
 * fast path, which has already written the key. The key field in that list writes nothing and only
 * detects a second key in the request.
 */
interface ExcerptFields {
  readonly all: readonly AuditField[];
  readonly keyAndOthers: readonly AuditField[];
}

/** Formats records as log lines. */
export class LineFormatter {
  readonly #line = new LineBuffer();
  readonly #fields: ReadonlyMap<number, ExcerptFields>;
  /** The beginning of the previous line. The next fields hold its time, method and caller. */
  #head: Buffer = Buffer.alloc(0);
  #headMillis = Number.NaN;
  #headMethod = -1;
  #headCaller = '';
  #keyRepeats = false;
  #reader: BinaryReader | undefined;

  constructor() {
    const repeatedKey: AuditField = {
      tag: KEY,
      absent: '',
      read: (reader) => {
        this.#keyRepeats = true;
        reader.skip(KEY);
        return '';
      },
    };
    this.#fields = new Map(
      [SERVICES.kv.put.path, SERVICES.kv.range.path].map((path) => {
        const all = REQUEST_FIELDS.get(path) ?? [];
        const keyAndOthers = [repeatedKey, ...all.filter(({ tag }) => tag !== KEY)];
        return [methodNumber(path), { all, keyAndOthers }];
      }),
    );
  }

  /**
   * Returns the lines of a chunk as UTF-8. The next call overwrites the returned buffer.
   * @param from number of records to skip
   */
  format(record: ChunkReader, from: number): Buffer {
    const line = this.#line;
    line.length = 0;
    let caller = '';
    let position = 0;
    while (record.next()) {
      const { bytes, start, end, form } = record;
      if (form === RecordForm.Caller) {
        caller = bytes.toString('utf8', start, end);
        continue;
      }
      position += 1;
      if (position <= from) continue;
      this.#writeHead(record, caller);
      if (form === RecordForm.Excerpt) this.#writeExcerpt(record);
      else line.copy(bytes, start, end);
      this.#writeTail(record);
    }
    return line.content;
  }

  /** Reuses the beginning of the previous line if it is the same. */
  #writeHead({ method, endedMillis }: ChunkReader, caller: string): void {
    if (
      endedMillis !== this.#headMillis ||
      method !== this.#headMethod ||
      caller !== this.#headCaller
    ) {
      const time = new Date(endedMillis).toISOString();
      this.#head = Buffer.from(`{"time":"${time}","method":${METHODS[method]}${caller}`);
      this.#headMillis = endedMillis;
      this.#headMethod = method;
      this.#headCaller = caller;
    }
    this.#line.copy(this.#head);
  }

  #writeExcerpt({
    bytes,
    start,
    end,
    method,
    revision,
    requestBytes,
    responseBytes,
  }: ChunkReader): void {
    const line = this.#line;
    const fields = this.#fields.get(method);
    if (fields !== undefined && start < end) {
      const before = line.length;
      if (!this.#writeKeyFirst(bytes, start, end, fields.keyAndOthers)) {
        line.length = before;
        line.text(this.#membersOf(bytes, start, end, fields.all));
      }
    }
    if (revision !== 0) {
      line.copy(REVISION);
      line.number(revision);
    }
    line.copy(REQUEST_BYTES);
    line.number(requestBytes);
    line.copy(RESPONSE_BYTES);
    line.number(responseBytes);
  }

  /**
   * Fast path for requests whose first field is the key, if the key occurs only once and needs no
   * escaping. Returns false for other requests.
   */
  #writeKeyFirst(
    bytes: Buffer,
    start: number,
    end: number,
    keyAndOthers: readonly AuditField[],
  ): boolean {
    if (bytes[start] !== KEY || (bytes[start + 1] ?? 0) > MAX_SHORT_LENGTH) return false;
    const keyEnd = fieldEnd(bytes, start);
    if (keyEnd < 0 || keyEnd > end || keyEnd === start + 2) return false;
    this.#line.copy(KEY_MEMBER);
    if (!this.#line.copyPlain(bytes, start + 2, keyEnd)) return false;
    this.#line.copy(QUOTE);
    if (keyEnd === end) return true;
    this.#keyRepeats = false;
    const others = this.#membersOf(bytes, keyEnd, end, keyAndOthers);
    if (others !== '') this.#line.text(others);
    return !this.#keyRepeats;
  }

  /** Returns an empty string if the bytes are malformed. */
  #membersOf(bytes: Buffer, start: number, end: number, fields: readonly AuditField[]): string {
    let reader = this.#reader;
    // A reader that has thrown cannot be reused.
    if (reader?.buf !== bytes) reader = new BinaryReader(bytes);
    this.#reader = undefined;
    reader.pos = start;
    reader.len = end;
    try {
      const members = readFields(reader, fields);
      this.#reader = reader;
      return members;
    } catch (error) {
      if (error instanceof DecodeError) return '';
      throw error;
    }
  }

  #writeTail({ code, durationMillis }: ChunkReader): void {
    const line = this.#line;
    line.copy(CODES[code] ?? Buffer.from(`,"code":"${grpcCodeName(code)}"`));
    line.copy(MILLIS);
    const micros = Math.round(durationMillis * 1000);
    const millis = Math.trunc(micros / 1000);
    line.number(millis);
    line.copy(POINT);
    line.number(micros - millis * 1000, 3);
    line.copy(END);
  }
}
