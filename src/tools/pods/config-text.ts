import { LineCounter, type ScalarTag } from 'yaml';
import { parseYaml, plainContent } from '../../base/bounded-yaml.js';
import { decodeText } from '../../base/decode-text.js';
import { errorMessage } from '../../base/errors.js';
import type { PlainValue } from '../../base/plain-value.js';
import { ToolError } from '../../base/tool-error.js';

export const MAX_CONFIG_BYTES = 1024 * 1024;

/** `text` reads every scalar as a string. `typed` finds numbers, booleans and null as Kubernetes does. */
export type Scalars = 'text' | 'typed';

/** What Go's YAML adds to the core schema. */
const GO_TAGS: ScalarTag[] = [
  {
    tag: 'tag:yaml.org,2002:bool',
    default: true,
    test: /^([yYnN]|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$/,
    resolve: (text) => /^(y|on)/i.test(text),
  },
  {
    tag: 'tag:yaml.org,2002:int',
    default: true,
    test: /^[-+]?\d+_[\d_]*$/,
    resolve: (text) => Number(text.replaceAll('_', '')),
  },
];

/**
 * Parses a pod's manifest or a configuration: the first document of a YAML or JSON file. By default,
 * every scalar is read as a string, so that a key named 0001 keeps its spelling. Errors quote nothing
 * from the file, because it may hold secrets.
 * @throws ToolError
 */
export function parseConfig(path: string, bytes: Buffer, scalars: Scalars = 'text'): PlainValue {
  const invalid = (reason: string) => new ToolError('failed', `${path}: ${reason}`);
  if (bytes.length > MAX_CONFIG_BYTES) throw invalid('a configuration must not exceed 1 MiB');
  const lineCounter = new LineCounter();
  const schema =
    scalars === 'text' ? { schema: 'failsafe' } : { schema: 'core', customTags: GO_TAGS };
  const options = { lineCounter, ...schema, merge: true };
  try {
    // A carriage return alone ends a line for Go's YAML, but not for the library.
    const text = decodeText(bytes).replaceAll('\r', '\n');
    return plainContent(parseYaml(text, { ...options, logLevel: 'silent' }), lineCounter);
  } catch (error) {
    throw invalid(errorMessage(error));
  }
}
