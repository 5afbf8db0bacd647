import { readJson } from '../../base/json-value.js';
import { toYaml } from '../../base/yaml.js';
import { bytesOf, type DecodedMessage } from '../../protocol/proto/text/message-schema.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { objectDocument } from '../../tools/decoding/object-document.js';
import { shownBytes, shownContent } from '../../tools/decoding/secret-value.js';
import { withoutHash, withValues } from '../../tools/wal/hidden-secrets.js';
import { v2RequestOf } from '../../tools/wal/v2-requests.js';
import { DEFAULT_BYTE_OPTIONS } from '../output/encoding-flags.js';
import type { OutputFormat } from '../output/output-format.js';
import { readableResult } from '../output/record-fields.js';
import { shownKey } from '../output/shown-value.js';
import { kubernetesDocument } from '../output/value-printers.js';
import type { EntryText } from './entry-dump.js';
import { entryJson, entryRow, marksText } from './entry-rows.js';

/*
 * The formats of log entries that show Kubernetes objects decoded: `-w yaml` and `-w k8s` of
 * `dump-logs` and `wal grep`, and the default format of `wal grep`. The decoders are large, so the
 * commands load this file only for these formats.
 */

/**
 * The fields with the ids of leases and members. They are printed in hexadecimal, because that is
 * the form in which commands accept them. The id of a request stays decimal.
 */
const ID_FIELDS = new Set(['ID', 'lease', 'member_ID']);
/** Fields that hold a put, either as a standalone request or as an operation of a transaction. */
const PUT_FIELDS = new Set(['put', 'request_put']);
const INDENT = '    ';

/** Returns the function that formats an entry for `-w`, or undefined for the default format. */
export function documentText(format: OutputFormat, decoding: DecodeOptions): EntryText | undefined {
  if (format === 'k8s') return kubernetesEntryText(decoding);
  if (format === 'yaml') return yamlEntryText(decoding);
  return format === 'json'
    ? (entry, content) => entryJson(entry, content, decoding).toString()
    : undefined;
}

/**
 * Returns a function that formats an entry as a YAML document with the same fields as `-w json`.
 * Kubernetes values are decoded.
 */
export function yamlEntryText(decoding: DecodeOptions): EntryText {
  return (entry, content) => {
    // The values of a v3 request must reach the decoder, which hides only the contents of a Secret.
    const isDecoded = content.kind === 'request' && v2RequestOf(content) === undefined;
    const json = entryJson(entry, content, isDecoded ? { showSecrets: true } : decoding);
    return jsonDocument(json.toString(), decoding);
  };
}

/**
 * Returns a function that formats only the values that an entry stores, as Kubernetes' own tools
 * print them.
 */
export function kubernetesEntryText(decoding: DecodeOptions): EntryText {
  return (entry, content) => {
    if (content.kind !== 'request') return undefined;
    // The comment above an object mentions the outcome only if the request was not simply applied.
    const outcome = entry.outcome?.kind === 'applied' ? undefined : entry.outcome;
    const place = `index ${entry.index}${marksText({ ...entry, outcome }).replaceAll('\t', ', ')}`;
    const documents = [...storedValues(content.request)].flatMap(([key, value]) => {
      const object = kubernetesDocument(key, value, decoding);
      return object === undefined ? [] : [`---\n# PUT ${shownKey(key)}, ${place}\n${object}`];
    });
    return documents.length === 0 ? undefined : documents.join('').slice(0, -1);
  };
}

/**
 * Returns a function that formats an entry as a row in which each Kubernetes value is replaced by
 * its kind and size. The objects follow below the row, indented.
 * @param isByRevision whether entries are selected by the revisions that they made
 */
export function rowWithObjects(decoding: DecodeOptions, isByRevision: boolean): EntryText {
  return (entry, content) => {
    const revision = isByRevision ? entry.outcome?.revision : undefined;
    const marks = revision === undefined ? marksText(entry) : `\trevision ${revision}`;
    if (!('request' in content)) return `${entryRow(entry, content).trimStart()}${marks}`;
    const documents: string[] = [];
    const request = withValues(withoutHash(content.request, decoding), (key, value, isPut) => {
      if (!isPut) return shownBytes(key, value, decoding);
      const decoded = shownContent(key, value, decoding);
      if (Buffer.isBuffer(decoded)) return decoded;
      documents.push(objectDocument(decoded));
      return Buffer.from(`<${decoded.kind || decoded.storage}, ${value.length} bytes>`);
    });
    const lines = documents.length === 0 ? [] : documents.join('---\n').slice(0, -1).split('\n');
    const objects = lines.map((line) => `\n${INDENT}${line}`).join('');
    return `${entryRow(entry, { ...content, request }).trimStart()}${marks}${objects}`;
  };
}

/** Converts a line of `-w json` into a YAML document without a line break at the end. */
export function jsonDocument(json: string, decoding: DecodeOptions = {}): string {
  const options = {
    ...DEFAULT_BYTE_OPTIONS,
    ...decoding,
    hasEscapes: true,
    decodesValues: true,
  };
  const result = readableResult(readJson(json)?.value ?? null, options, ID_FIELDS);
  return `---\n${toYaml(result, { keepOrder: true }).slice(0, -1)}`;
}

/** Yields the keys and values that a request stores. */
function* storedValues(message: DecodedMessage): Generator<readonly [Buffer, Buffer]> {
  for (const [name, values] of message.values) {
    for (const value of values) {
      if (typeof value !== 'object' || Buffer.isBuffer(value)) continue;
      if (PUT_FIELDS.has(name)) yield [bytesOf(value, 'key'), bytesOf(value, 'value')];
      else yield* storedValues(value);
    }
  }
}
