import { readJson } from '../../base/json-value.js';
import { toYaml } from '../../base/yaml.js';
import { bytesOf, type DecodedMessage } from '../../protocol/proto/text/message-schema.js';
import { DEFAULT_BYTE_OPTIONS } from '../printers/encoding-flags.js';
import { readableResult } from '../printers/record-fields.js';
import { shownKey } from '../printers/shown-value.js';
import { kubernetesDocument } from '../printers/value-printers.js';
import type { EntryText } from './entry-dump.js';
import { entryJson } from './entry-rows.js';

/**
 * Fields with ids that are printed in hexadecimal, the form that commands accept. Request ids stay
 * decimal.
 */
const ID_FIELDS = new Set(['ID', 'lease', 'member_ID']);
/** Fields that hold a put, either as a standalone request or as an operation of a transaction. */
const PUT_FIELDS = new Set(['put', 'request_put']);

/**
 * Returns a function that formats an entry as a YAML document with the same fields as `-w json`.
 * Kubernetes values are decoded.
 */
export function yamlEntryText(showSecrets: boolean): EntryText {
  return (entry, content) => jsonDocument(entryJson(entry, content).toString(), showSecrets);
}

/**
 * Returns a function that formats only the values that an entry stores, as Kubernetes' own tools
 * print them.
 */
export function kubernetesEntryText(showSecrets: boolean): EntryText {
  return ({ index }, content) => {
    if (content.kind !== 'request') return undefined;
    const documents = [...storedValues(content.request)].flatMap(([key, value]) => {
      const object = kubernetesDocument(key, value, { showSecrets });
      return object === undefined ? [] : [`---\n# PUT ${shownKey(key)}, index ${index}\n${object}`];
    });
    return documents.length === 0 ? undefined : documents.join('').slice(0, -1);
  };
}

/** Converts a line of `-w json` into a YAML document without a line break at the end. */
export function jsonDocument(json: string, showSecrets = false): string {
  const options = {
    ...DEFAULT_BYTE_OPTIONS,
    showSecrets,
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
