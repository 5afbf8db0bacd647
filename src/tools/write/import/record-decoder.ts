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
import { isPlainMap, mapValueFault, WRITE_EMPTY } from './plain-map.js';

/** What the user says about a file that does not say it itself. */
export interface RecordOptions {
  /** The encoding of keys and values in records that name none. */
  readonly encoding?: 'text' | 'base64' | undefined;
  /** Whether a key without a value has an empty one. */
  readonly hasEmptyValues?: boolean | undefined;
  /** Called for what is worth knowing about a file that can be imported. */
  readonly warn?: ((message: string) => void) | undefined;
}

/** A write with the guard that is right for the cluster from which the file comes. */
export interface RecordWrite extends ConditionalWrite {
  /** Whether the record is a copy of a stored key, with the revisions of whichever cluster. */
  readonly isCopy?: boolean | undefined;
  /** For a difference: the value that is replaced or deleted. */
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
export const COUNT_ONLY = 'it has a count but no keys, as the output of "get --count-only"';

/**
 * Turns the records of one file into writes:
 * - a key with its value, as `get` writes it in `jsonl`, `yaml` and `csv`;
 * - a response in etcd's JSON, or one item of its `kvs`, with keys and values in base64;
 * - a plain map of keys to values;
 * - an entry of Consul, with the value in base64;
 * - a difference that `diff` printed.
 */
export class RecordDecoder {
  readonly #options: RecordOptions;
  /** Of the records in a form that shows no difference between an empty and an omitted value. */
  readonly #values = { present: 0, missing: 0 };
  /** Of the records whose form says nothing about their encoding. */
  readonly #unmarked = { text: 0, encoded: 0 };
  /** Of the records with the order of etcd's JSON. `half`: only the key or the value is base64. */
  readonly #etcdForm = { encoded: 0, half: 0, text: 0 };
  /** The unknown fields of hand-written records, which may have been meant as a plain map. */
  readonly #ignored = new Set<string>();
  #consulFlags = 0;
  #lacksSummary = false;
  /** The keys of the open response that {@link decodeItem} has got. */
  #items = { all: 0, withValue: 0 };
  #records = 0;
  /** The keys of all plain maps. Records with unknown names of fields would repeat them. */
  readonly #mapKeys = new Set<string>();
  /** The first line to which each doubt applies, and the number of all such places. */
  readonly #doubts = new Map<string, { line: number; count: number }>();

  constructor(options: RecordOptions = {}) {
    this.#options = options;
  }

  /** Decodes a value of a JSON or YAML file. @throws RecordError */
  decode(record: PlainValue): RecordWrite[] {
    if (!isPlainObject(record)) throw new RecordError('it is not an object with a key and a value');
    if (isPlainMap(record)) return this.#map(record);
    this.#records++;
    if ('header' in record || 'kvs' in record) return this.#response(record);
    if ('Key' in record && 'Flags' in record) {
      return [this.#consulEntry(record.Key, record.Value, record.Flags)];
    }
    if (typeof record.key !== 'string') {
      if ('count' in record) throw new RecordError(COUNT_ONLY);
      if (!('summary' in record)) throw new RecordError(NO_KEY);
      this.#lacksSummary = false;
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
    if (!isPlainObject(item)) throw new RecordError('"kvs" has a member that is no key');
    this.#items.all++;
    if ((item.value ?? '') !== '') this.#items.withValue++;
    // etcd's JSON omits empty values.
    return { ...writeOf({ value: '', ...item }, 'base64', 10), isCopy: true };
  }

  /** Notes something that the writer may have meant otherwise. {@link end} warns of it once. */
  doubt(line: number, text: string): void {
    const known = this.#doubts.get(text) ?? { line, count: 0 };
    this.#doubts.set(text, { line: known.line, count: known.count + 1 });
  }

  /** Decodes a row of a table, where `--keys-only` leaves the value empty. @throws RecordError */
  decodeRow(row: PlainObject): RecordWrite {
    refuseDeletion(row);
    if ('version' in row) this.#values[row.value === '' ? 'missing' : 'present']++;
    return writeOf(row, this.#options.encoding ?? 'text', 16);
  }

  /** Checks what only the whole file shows. @throws RecordError */
  end(): void {
    const { hasEmptyValues = false, warn } = this.#options;
    if (this.#values.missing > 0 && this.#values.present === 0 && !hasEmptyValues) {
      throw new RecordError(`no key has a value, ${KEYS_ONLY}`);
    }
    if (this.#unmarked.encoded > 0 && this.#unmarked.text === 0) {
      throw new RecordError(`all keys and values may be text or base64; ${CHOOSE_ENCODING}`);
    }
    const { encoded, half, text } = this.#etcdForm;
    if (encoded > 0 ? half + text > 0 : half > 0 && text === 0) {
      throw new RecordError(
        `it has the form of etcd's JSON, but only some keys and values are base64; ${CHOOSE_ENCODING}`,
      );
    }
    if (this.#mapKeys.size > 0 && this.#records > 0) {
      const [name = ''] = this.#mapKeys;
      throw new RecordError(`among the records, the object with ${shownText(name)} has no "key"`);
    }
    for (const [text, { line, count }] of this.#doubts) {
      warn?.(`line ${line}${count > 1 ? ` and ${count - 1} more places` : ''}: ${text}`);
    }
    if (this.#ignored.size > 0) {
      const names = [...this.#ignored].map(shownText).join(', ');
      warn?.(`an object with "key" is one record, so its other fields are not imported: ${names}`);
    }
    if (this.#consulFlags > 0) {
      warn?.(`etcd has no place for Consul's flags; entries that have some: ${this.#consulFlags}`);
    }
    if (this.#lacksSummary) {
      warn?.('the differences do not end with the summary of diff, so some may be missing');
    }
  }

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
      // The encoding is that of the values: nobody writes the names of a map in base64.
      return writeOf({ key, value, value_encoding: encoding }, 'text', 16);
    });
  }

  #key(record: PlainObject): RecordWrite {
    refuseDeletion(record);
    const { encoding, hasEmptyValues = false } = this.#options;
    const { key, value } = record;
    if (value === null) {
      if (hasEmptyValues) return this.#key({ ...record, value: '' });
      throw new RecordError(`it has no "value"; ${WRITE_EMPTY}`);
    }
    const isMarked = 'key_encoding' in record || 'value_encoding' in record;
    if (!isMarked && 'flags' in record && 'value' in record) {
      return this.#consulEntry(key, value, record.flags);
    }
    // etcd's JSON and our JSON lines have the same fields, but in another order.
    const names = Object.keys(record);
    for (const name of 'create_revision' in record ? [] : names) {
      if (!RECORD_FIELD.test(name) && this.#ignored.size < NAMED_FIELDS) this.#ignored.add(name);
    }
    const placeOf = (name: string): number => (name in record ? names.indexOf(name) : Number.NaN);
    const isOurs =
      isMarked || (placeOf('value') < placeOf('create_revision') && 'version' in record);
    const isEtcds = !isOurs && placeOf('version') < placeOf('value');
    const mayBeEncoded = !isMarked && isBase64(key) && isBase64(value ?? '');
    if (value === undefined) {
      const mayBeEmpty = mayBeEncoded && 'create_revision' in record;
      if (!mayBeEmpty && !hasEmptyValues) throw new RecordError(`it has no "value", ${KEYS_ONLY}`);
      if (mayBeEncoded && encoding === undefined && this.#values.present === 0 && hasEmptyValues) {
        throw new RecordError(`the key may be text or base64; ${CHOOSE_ENCODING}`);
      }
      this.#values.missing++;
      const used = encoding ?? (mayBeEncoded ? 'base64' : 'text');
      return writeOf({ ...record, value: '' }, used, used === 'base64' ? 10 : 16);
    }
    if (isEtcds) {
      const used = encoding ?? (mayBeEncoded ? 'base64' : 'text');
      if (encoding === undefined) {
        this.#etcdForm[
          mayBeEncoded ? 'encoded' : isBase64(key) || isBase64(value) ? 'half' : 'text'
        ]++;
      }
      if (used === 'base64') this.#values.present++;
      return writeOf(record, used, used === 'base64' ? 10 : 16);
    }
    if (encoding === 'base64' && !isMarked) {
      this.#values.present++;
      return writeOf(record, encoding, 10);
    }
    if (!isOurs && encoding === undefined) {
      if (!mayBeEncoded) this.#unmarked.text++;
      else if (looksEncoded(String(key), String(value))) this.#unmarked.encoded++;
    }
    return writeOf(record, 'text', 16);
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

function refuseDeletion({ type }: PlainObject): void {
  if (type === 'DELETE') throw new RecordError('it is the event of a deletion, not a key');
}

function writeOf(record: PlainObject, encoding: string, leaseBase: 10 | 16): RecordWrite {
  return {
    key: keyOf(record, encoding),
    content: contentOf(record, encoding, leaseBase),
    notAfter: revisionOf(record),
    isCopy: 'create_revision' in record || 'version' in record,
  };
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
): ConditionalWrite['content'] {
  if (isPlainObject(record.value) && 'mod_revision' in record) {
    throw new RecordError(
      'its value is a decoded object, from which the stored bytes cannot be rebuilt; export it with -w jsonl',
    );
  }
  return { value: bytesOf(record, 'value', encoding), lease: leaseOf(record, leaseBase) };
}
