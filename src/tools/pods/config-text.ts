import { decodeText } from '../../base/decode-text.js';
import { errorMessage } from '../../base/errors.js';
import {
  parseYamlDocument,
  withNewlines,
  type YamlDocument,
  YamlError,
  type YamlValue,
} from '../../base/go-yaml/document.js';
import { goRefusalOf } from '../../base/go-yaml/refusal.js';
import { type PlainValue, parseJson } from '../../base/plain-value.js';
import { ToolError } from '../../base/tool-error.js';

export const MAX_CONFIG_BYTES = 1024 * 1024;

/**
 * A pod's manifest or a configuration: the first document of a YAML or JSON file, with the meaning
 * that it has for Go. A slip such as a tab does not keep it from being read, because a program that
 * started before the slip still runs with these settings. No message quotes the file, which may hold
 * secrets.
 */
export class ConfigText {
  /** Every scalar is a string, so that a key named 0001 keeps its spelling. */
  readonly content: PlainValue;
  /** Why Go does not read the file as YAML. */
  readonly yamlRefusal: string | undefined;
  /** Why Kubernetes does not read it as an object. It chooses JSON by the first character. */
  readonly objectRefusal: string | undefined;
  readonly #document: YamlDocument;

  /** @throws ToolError */
  constructor(path: string, bytes: Buffer) {
    let text: string;
    try {
      text = withNewlines(configTextOf(bytes));
      this.#document = parseYamlDocument(text);
    } catch (error) {
      const mayQuote = error instanceof YamlError && !error.isLimit;
      const reason = mayQuote ? `line ${error.line} is not YAML` : errorMessage(error);
      throw new ToolError('failed', `${path}: ${reason}`);
    }
    this.content = plainOf(this.#document.root, 'text');
    this.yamlRefusal = goRefusalOf(text)?.message;
    const startsAsJson = /^[ \t\r\n]*\{/.test(bytes.toString('latin1'));
    this.objectRefusal = startsAsJson ? jsonRefusalOf(text) : this.yamlRefusal;
  }

  /** The content with numbers, booleans and null. */
  get typed(): PlainValue {
    return plainOf(this.#document.root, 'value');
  }

  /** What a strict reader also refuses. */
  get repetition(): string | undefined {
    const line = this.#document.overridingLine;
    return line === undefined ? undefined : `line ${line} sets a field a second time`;
  }
}

/** @throws Error */
export function configTextOf(bytes: Buffer): string {
  if (bytes.length > MAX_CONFIG_BYTES) throw new Error('a configuration must not exceed 1 MiB');
  return decodeText(bytes);
}

function jsonRefusalOf(text: string): string | undefined {
  return parseJson(text) === undefined ? 'it begins with {, but is not JSON' : undefined;
}

function plainOf(node: YamlValue | undefined, scalars: 'text' | 'value'): PlainValue {
  if (node === undefined) return null;
  if (node.kind === 'list') return node.items.map((item) => plainOf(item, scalars));
  if (node.kind === 'map')
    return Object.fromEntries(
      node.entries.entries().map(([key, each]) => [key, plainOf(each, scalars)]),
    );
  const scalar = node[scalars];
  return typeof scalar === 'bigint' && Number.isSafeInteger(Number(scalar))
    ? Number(scalar)
    : scalar;
}
