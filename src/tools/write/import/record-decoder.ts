import { counted } from '../../../base/counted.js';
import {
  isPlainList,
  isPlainObject,
  type PlainObject,
  type PlainValue,
} from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import type { ConditionalWrite } from '../../../client/bulk-write.js';
import {
  bytesOf,
  isBase64,
  leaseOf,
  looksEncoded,
  RecordError,
  revisionOf,
} from './field-values.js';
import { refuseHiddenRecord, refusePlaceholder } from './hidden-values.js';
import { isPlainMap, mapValueFault, WRITE_EMPTY } from './plain-map.js';

/** The flags with which the user settles what is ambiguous in a file. */
export interface RecordOptions {
  /** The encoding of keys and values in records that name none. */
  readonly encoding?: 'text' | 'base64' | undefined;
  /** Whether a key without a value has an empty one. */
  readonly hasEmptyValues?: boolean | undefined;
  /** Called for what is worth knowing about a file that can be imported. */
  readonly warn?: ((message: string) => void) | undefined;
}

/**
 * The write of a record. Its condition (`notAfter`) uses the revision in the record, which only has
 * a meaning in the cluster that the file comes from. `import-plan.ts` adapts it for other clusters.
 */
export interface RecordWrite extends ConditionalWrite {
  /**
   * Whether the record is an export of a stored key. Its `mod_revision` then only describes the
   * key, while in a hand-written record it states a condition.
   */
  readonly isCopy?: boolean | undefined;
  /** For a record that `diff` has printed: the value that is replaced or deleted. */
  readonly before?: Buffer | undefined;
}

const RESPONSE_FIELDS = ['header', 'kvs', 'more', 'count', 'deleted', 'prev_kvs'];
const RECORD_FIELD = /^(?:(?:key|value)(?:_encoding)?|lease|mod_revision|version|type)$/;
/** Maximum number of ignored fields that a warning names. */
const NAMED_FIELDS = 10;
const NO_KEY = 'it has no "key" that is a string';
const CHOOSE_ENCODING = 'say which it is with --encoding text or --encoding base64';
const KEYS_ONLY =
  'as in the output of "get --keys-only"; if the values are empty, set --empty-values';
const CUT_DELETION =
  'the keys of "del --save-to" do not end with its summary, so the file is cut off; to import only these keys, remove the line with "header" above them';
export const COUNT_ONLY = 'it has a count but no keys, as the output of "get --count-only"';

/**
 * Turns the records of one file into writes:
 * - a key with its value, as `get` writes it in `jsonl`, `yaml` and `csv`;
 * - a response in etcd's JSON, or one item of its `kvs`, with keys and values in base64;
 * - a plain map of keys to values;
 * - an entry of Consul, with the value in base64;
 * - a difference that `diff` printed;
 * - the header and the summary around the keys of `del --save-to`, which write nothing.
 *
 * The readers of JSON, YAML and CSV all pass their records to this class. A single record often
 * does not show whether it is text or base64, or whether its value is empty or was not exported.
 * So the decoder counts the evidence of all records, and {@link end} refuses an ambiguous file.
 */
export class RecordDecoder {
  /** Whether the file has a summary or the header of `get`, and so may have no keys. */
  isWholeAnswer = false;
  readonly #options: RecordOptions;
  /**
   * Counts the records of the formats in which an empty value looks like one that `--keys-only` has
   * omitted. If none has a value, the export was probably made with `--keys-only`.
   */
  readonly #values = { present: 0, missing: 0 };
  /**
   * Counts the records of unknown origin: those that can only be text, and those that look like
   * base64.
   */
  readonly #unmarked = { text: 0, encoded: 0 };
  /**
   * Counts the records whose fields have the order of etcd's JSON, by whether both key and value
   * are valid base64, only one of them (`half`), or neither.
   */
  readonly #etcdForm = { encoded: 0, half: 0, text: 0 };
  /**
   * The unknown fields of hand-written records, which may have been meant as keys of a plain map.
   */
  readonly #ignored = new Set<string>();
  /** Number of Consul entries whose flags are lost. */
  #consulFlags = 0;
  /** Whether the last difference has not been followed by the summary with which `diff` ends. */
  #lacksSummary = false;
  /** Whether a header has announced a summary that has not come yet. */
  #awaitsSummary = false;
  /** Counts the keys that {@link decodeItem} has got for the response that is being read. */
  #items = { all: 0, withValue: 0 };
  /** Number of objects in the file that are not plain maps. */
  #records = 0;
  /**
   * The keys of all plain maps. A name that repeats shows that the objects are really records with
   * the wrong field names, such as `{"name": "a", "data": "1"}`.
   */
  readonly #mapKeys = new Set<string>();
  /** For each warning of {@link warnAt}, the first line and the number of all its places. */
  readonly #lineWarnings = new Map<string, { line: number; count: number }>();

  constructor(options: RecordOptions = {}) {
    this.#options = options;
  }

  /** Decodes a value of a JSON or YAML file. @throws RecordError */
  decode(record: PlainValue): RecordWrite[] {
    if (!isPlainObject(record)) throw new RecordError('it is not an object with a key and a value');
    refuseHiddenRecord(record);
    if (isPlainMap(record)) return this.#map(record);
    this.#records++;
    if (isPlainObject(record.header) && record.header.ends_with === 'summary') {
      // Files may be joined, and the next one must not hide the cut of an earlier one.
      if (this.#awaitsSummary) throw new RecordError(CUT_DELETION);
      this.#awaitsSummary = true;
      return [];
    }
    if ('header' in record || 'kvs' in record) return this.#response(record);
    if ('Key' in record && 'Flags' in record) {
      return [this.#consulEntry(record.Key, record.Value, record.Flags)];
    }
    if (typeof record.key !== 'string') {
      if ('count' in record) throw new RecordError(COUNT_ONLY);
      if (!('summary' in record)) throw new RecordError(NO_KEY);
      this.#lacksSummary = this.#awaitsSummary = false;
      this.isWholeAnswer = true;
      return [];
    }
    return ['added', 'removed', 'changed'].includes(String(record.kind))
      ? [this.#difference(record)]
      : [this.#key(record)];
  }

  /**
   * Decodes a key in the `kvs` of a response, before {@link decode} gets the rest of the response.
   * @throws RecordError
   */
  decodeItem(item: PlainValue): RecordWrite {
    if (!isPlainObject(item)) throw new RecordError('"kvs" has an element that is not a key');
    refuseHiddenRecord(item);
    this.#items.all++;
    if ((item.value ?? '') !== '') this.#items.withValue++;
    // etcd's JSON omits empty values.
    return { ...writeOf({ value: '', ...item }, 'base64', 10), isCopy: true };
  }

  /**
   * Notes something that the file's author may have meant otherwise. {@link end} gives each warning
   * once, however many lines it applies to.
   */
  warnAt(line: number, text: string): void {
    const known = this.#lineWarnings.get(text) ?? { line, count: 0 };
    this.#lineWarnings.set(text, { line: known.line, count: known.count + 1 });
  }

  /** Decodes a row of a table, where `--keys-only` leaves the value empty. @throws RecordError */
  decodeRow(row: PlainObject): RecordWrite {
    refuseHiddenRecord(row);
    refuseDeletion(row);
    if ('version' in row) this.#values[row.value === '' ? 'missing' : 'present']++;
    return writeOf(row, this.#options.encoding ?? 'text', 16);
  }

  /** Checks what only the whole file shows, and gives the warnings. @throws RecordError */
  end(): void {
    this.#refuseAmbiguousFile();
    this.#giveWarnings();
  }

  #refuseAmbiguousFile(): void {
    const { hasEmptyValues = false } = this.#options;
    if (this.#values.missing > 0 && this.#values.present === 0 && !hasEmptyValues) {
      throw new RecordError(`no key has a value, ${KEYS_ONLY}`);
    }
    if (this.#unmarked.encoded > 0 && this.#unmarked.text === 0) {
      throw new RecordError(`all keys and values may be text or base64; ${CHOOSE_ENCODING}`);
    }
    const { encoded, half, text } = this.#etcdForm;
    // An export of etcd is all base64, unless somebody has edited it. A file that somebody has
    // decoded is all text, though some keys or values may be valid base64 by chance.
    const isMixed = encoded > 0 ? half + text > 0 : half > 0 && text === 0;
    if (isMixed) {
      throw new RecordError(
        `it has the form of etcd's JSON, but only some keys and values are base64; ${CHOOSE_ENCODING}`,
      );
    }
    if (this.#awaitsSummary) throw new RecordError(CUT_DELETION);
    if (this.#lacksSummary) {
      throw new RecordError(
        'the differences do not end with the summary of diff, so some may be missing; if you have chosen some of them, keep its last line',
      );
    }
    if (this.#ignored.size > 0 && this.#records === 1) {
      throw new RecordError(
        `it may be one record, or a map whose names include "key" and ${[...this.#ignored].map(shownText).join(', ')}; remove the other fields of a record, or write each key of a map as {"key": NAME, "value": VALUE}`,
      );
    }
    if (this.#mapKeys.size > 0 && this.#records > 0) {
      const [name = ''] = this.#mapKeys;
      throw new RecordError(`among the records, the object with ${shownText(name)} has no "key"`);
    }
  }

  #giveWarnings(): void {
    const { warn } = this.#options;
    for (const [text, { line, count }] of this.#lineWarnings) {
      warn?.(`line ${line}${count > 1 ? ` and ${counted(count - 1, 'more place')}` : ''}: ${text}`);
    }
    if (this.#ignored.size > 0) {
      const names = [...this.#ignored].map(shownText).join(', ');
      warn?.(`an object with "key" is one record, so its other fields are not imported: ${names}`);
    }
    if (this.#consulFlags > 0) {
      warn?.(`etcd has no place for Consul's flags; entries that have some: ${this.#consulFlags}`);
    }
  }

  /** Decodes the output of `get -w json`, and refuses one that lacks keys or values. */
  #response(response: PlainObject): RecordWrite[] {
    const other = Object.keys(response).find((name) => !RESPONSE_FIELDS.includes(name));
    const items = response.kvs ?? response.prev_kvs ?? [];
    if (!isPlainList(items)) throw new RecordError('"kvs" is not a list');
    const writes = items.map((item) => this.decodeItem(item));
    const { all, withValue } = this.#items;
    this.#items = { all: 0, withValue: 0 };
    if (all === 0 && (other !== undefined || 'deleted' in response)) {
      throw new RecordError(`it is not a response of get: it has "${other ?? 'deleted'}"`);
    }
    if (all === 0 && Number(response.count) > 0) throw new RecordError(COUNT_ONLY);
    if (String(response.more) === 'true') {
      throw new RecordError(
        `it has only ${all} of ${response.count ?? 'the'} keys ("more" is true); export them without --limit, or import the output of "jq -c '.kvs[]'" to get just these`,
      );
    }
    if (all > 0 && withValue === 0 && !this.#options.hasEmptyValues) {
      throw new RecordError(`no key has a value, ${KEYS_ONLY}`);
    }
    this.isWholeAnswer = true;
    return writes;
  }

  #map(map: PlainObject): RecordWrite[] {
    if (this.#records > 0) throw new RecordError(NO_KEY);
    const { encoding = 'text', hasEmptyValues = false } = this.#options;
    return Object.entries(map).map(([key, written]) => {
      const value = written === null && hasEmptyValues ? '' : written;
      const fault = mapValueFault(key, value);
      if (fault !== undefined) throw new RecordError(fault, key);
      if (this.#mapKeys.has(key)) {
        throw new RecordError(
          `${shownText(key)} occurs twice; a record has the fields "key" and "value"`,
          key,
        );
      }
      this.#mapKeys.add(key);
      // `--encoding` applies only to the values, because nobody writes the names of a map in
      // base64.
      return writeOf({ key, value, value_encoding: encoding }, 'text', 16);
    });
  }

  /**
   * Decodes a record with `key` and `value`, in the encoding that its form and the options imply.
   */
  #key(record: PlainObject): RecordWrite {
    refuseDeletion(record);
    const { encoding, hasEmptyValues = false } = this.#options;
    const { key, value } = record;
    if (value === null) {
      if (hasEmptyValues) return this.#key({ ...record, value: '' });
      throw new RecordError(`it has no "value"; ${WRITE_EMPTY}`);
    }
    const isMarked = namesItsEncoding(record);
    if (!isMarked && 'flags' in record && 'value' in record) {
      return this.#consulEntry(key, value, record.flags);
    }
    this.#noteIgnoredFields(record);
    const mayBeEncoded = !isMarked && isBase64(key) && isBase64(value ?? '');
    if (value === undefined) return this.#keyWithoutValue(record, mayBeEncoded);
    const origin = originOf(record);
    if (origin === 'etcd') return this.#keyOfEtcd(record, mayBeEncoded);
    if (encoding === 'base64' && !isMarked) {
      this.#values.present++;
      return keyWriteOf(record, 'base64');
    }
    if (origin === 'unknown' && encoding === undefined) {
      if (!mayBeEncoded) this.#unmarked.text++;
      else if (looksEncoded(String(key), String(value))) this.#unmarked.encoded++;
    }
    return keyWriteOf(record, 'text');
  }

  #noteIgnoredFields(record: PlainObject): void {
    // The further fields of an exported record are expected, and need no warning.
    if ('create_revision' in record) return;
    for (const name of Object.keys(record)) {
      if (!RECORD_FIELD.test(name) && this.#ignored.size < NAMED_FIELDS) this.#ignored.add(name);
    }
  }

  /**
   * Decodes a record that lacks the field `value`. etcd's JSON omits an empty value, so that is
   * accepted in a record that looks like etcd's. Any other record is accepted only with
   * `--empty-values`.
   * @param mayBeEncoded whether the key is valid base64, and the record names no encoding
   */
  #keyWithoutValue(record: PlainObject, mayBeEncoded: boolean): RecordWrite {
    const { encoding, hasEmptyValues = false } = this.#options;
    const mayBeFromEtcd = mayBeEncoded && 'create_revision' in record;
    if (!mayBeFromEtcd && !hasEmptyValues) throw new RecordError(`it has no "value", ${KEYS_ONLY}`);
    // A key alone does not show whether it is text or base64. Unless an earlier record with a value
    // has shown that the file is in base64, the user has to say.
    if (mayBeEncoded && encoding === undefined && this.#values.present === 0 && hasEmptyValues) {
      throw new RecordError(`the key may be text or base64; ${CHOOSE_ENCODING}`);
    }
    this.#values.missing++;
    return keyWriteOf({ ...record, value: '' }, encoding ?? (mayBeEncoded ? 'base64' : 'text'));
  }

  /**
   * Decodes an item of etcd's `kvs`. It is in base64, unless a script has decoded it.
   * @param mayBeEncoded whether both the key and the value are valid base64
   */
  #keyOfEtcd(record: PlainObject, mayBeEncoded: boolean): RecordWrite {
    const { encoding } = this.#options;
    if (encoding === undefined) {
      if (mayBeEncoded) this.#etcdForm.encoded++;
      else if (isBase64(record.key) || isBase64(record.value)) this.#etcdForm.half++;
      else this.#etcdForm.text++;
    }
    const used = encoding ?? (mayBeEncoded ? 'base64' : 'text');
    if (used === 'base64') this.#values.present++;
    return keyWriteOf(record, used);
  }

  #consulEntry(key: PlainValue = null, value: PlainValue = null, flags?: PlainValue): RecordWrite {
    const { encoding } = this.#options;
    if (encoding === undefined && !isBase64(value ?? '')) {
      throw new RecordError(
        `it has "flags" like an entry of Consul, but its value is not base64; ${CHOOSE_ENCODING}`,
      );
    }
    if (Number(flags) > 0) this.#consulFlags++;
    return writeOf({ key, value: value ?? '', value_encoding: encoding ?? 'base64' }, 'text', 16);
  }

  /** Decodes a line of `diff` into the write that turns its `before` into its `after`. */
  #difference(record: PlainObject): RecordWrite {
    const side = (name: string, isExpected: boolean): PlainObject | undefined => {
      const fields = record[name];
      if (isPlainObject(fields)) return fields;
      // Without this check, a change that lacks "after" would delete its key.
      if (isExpected) throw new RecordError(`the key is ${record.kind}, but it has no "${name}"`);
      return undefined;
    };
    const before = side('before', record.kind !== 'added');
    const after = side('after', record.kind !== 'removed');
    this.#lacksSummary = true;
    return {
      key: keyOf(record, 'text'),
      content: after && contentOf(after, 'text', 16),
      notAfter: before === undefined ? 0 : revisionOf(before),
      isExact: true,
      before: typeof before?.value === 'string' ? bytesOf(before, 'value', 'text') : undefined,
    };
  }
}

function namesItsEncoding(record: PlainObject): boolean {
  return 'key_encoding' in record || 'value_encoding' in record;
}

/**
 * Recognizes which program has written a record. etcd's JSON and our JSON lines have the same
 * fields, but in another order: etcd puts the value after the version, and we put it before the
 * revisions.
 */
function originOf(record: PlainObject): 'etcdkit' | 'etcd' | 'unknown' {
  if (namesItsEncoding(record)) return 'etcdkit';
  const names = Object.keys(record);
  const isBefore = (first: string, second: string): boolean =>
    first in record && second in record && names.indexOf(first) < names.indexOf(second);
  if (isBefore('value', 'create_revision') && 'version' in record) return 'etcdkit';
  return isBefore('version', 'value') ? 'etcd' : 'unknown';
}

/** A record in base64 comes from etcd, which writes lease ids in decimal. Ours are hexadecimal. */
function keyWriteOf(record: PlainObject, encoding: 'text' | 'base64'): RecordWrite {
  return writeOf(record, encoding, encoding === 'base64' ? 10 : 16);
}

function refuseDeletion({ type }: PlainObject): void {
  if (type === 'DELETE') throw new RecordError('it is a delete event, not a key');
}

function writeOf(record: PlainObject, encoding: string, leaseBase: 10 | 16): RecordWrite {
  const key = keyOf(record, encoding);
  const content = contentOf(record, encoding, leaseBase);
  const isCopy = 'create_revision' in record || 'version' in record;
  // An export without a mark has what was stored, whatever that looks like.
  if (!isCopy) refusePlaceholder(key, content.value);
  return { key, content, notAfter: revisionOf(record), isCopy };
}

function keyOf(record: PlainObject, encoding: string): Buffer {
  const key = bytesOf(record, 'key', encoding);
  if (key.length === 0) throw new RecordError('the key is empty');
  return key;
}

function contentOf(
  record: PlainObject,
  encoding: string,
  leaseBase: 10 | 16,
): NonNullable<ConditionalWrite['content']> {
  if (isPlainObject(record.value) && 'mod_revision' in record) {
    throw new RecordError(
      'its value is a decoded object, from which the stored bytes cannot be rebuilt; export it with -w jsonl',
    );
  }
  return { value: bytesOf(record, 'value', encoding), lease: leaseOf(record, leaseBase) };
}
