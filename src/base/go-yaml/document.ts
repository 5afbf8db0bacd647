/* Reads YAML as etcd, Kubernetes and k3s do, which all use Go's YAML (go-yaml v2, YAML 1.1). */

import {
  type Alias,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  Scalar,
  type YAMLMap,
} from 'yaml';
import { aliasTarget, isLimitError, yamlDocuments } from '../bounded-yaml.js';
import { errorMessage } from '../errors.js';
import { GoLexer } from './lexer.js';
import { resolveScalar, resolveTagged, type ScalarValue } from './scalar.js';

/** A value of a YAML document, with its line number. */
export type YamlValue = YamlScalar | YamlList | YamlMap;

interface YamlScalar {
  readonly kind: 'scalar';
  readonly line: number;
  readonly value: ScalarValue;
  /** The text as written, without quotes: `0123` for the value 83. */
  readonly text: string;
}

interface YamlList {
  readonly kind: 'list';
  readonly line: number;
  readonly items: readonly YamlValue[];
}

export interface YamlMap {
  readonly kind: 'map';
  readonly line: number;
  readonly entries: ReadonlyMap<string, YamlValue>;
}

export interface YamlDocument {
  /** Undefined: the document is empty. */
  readonly root: YamlValue | undefined;
  /** Keys that occur twice in a map, each with the line of its later occurrence. */
  readonly repeatedKeys: readonly { readonly key: string; readonly line: number }[];
  /** The first line that sets a key again, also one that a merge key (`<<`) has set. */
  readonly overridingLine: number | undefined;
  /** Values that are referenced by an alias (`*name`). */
  readonly referenced: ReadonlySet<YamlValue>;
  /** Line of a second document, which is ignored. */
  readonly nextDocumentLine: number | undefined;
}

/** Its message may quote the text, unless it is about a limit. */
export class YamlError extends Error {
  readonly line: number;
  readonly reason: string;
  readonly isLimit: boolean;

  constructor(line: number, reason: string, isLimit = false) {
    super(`line ${line}: ${reason}`);
    this.line = line;
    this.reason = reason;
    this.isLimit = isLimit;
  }
}

/** Replaces each line break of YAML 1.1 with a newline. */
export function withNewlines(text: string): string {
  return text.replace(/\r\n|[\r\x85\u2028\u2029]/g, '\n');
}

/**
 * Parses the first document of a text: the last occurrence of a repeated key counts, and a merge key
 * (`<<`) overrides the entries that precede it. It also reads what `goRefusalOf` objects to.
 * @param text with newlines as its only line breaks
 * @throws YamlError
 */
export function parseYamlDocument(text: string): YamlDocument {
  const lines = new LineCounter();
  const [parsed] = yamlDocuments(text, {
    firstOnly: true,
    lexer: new GoLexer(),
    schema: 'failsafe',
    version: '1.1',
    uniqueKeys: false,
    lineCounter: lines,
    logLevel: 'silent',
  });
  const [fault] = parsed?.errors ?? [];
  if (fault !== undefined) {
    const { line } = lines.linePos(fault.pos[0]);
    // Text copied from a web page often has a no-break space, which looks like a normal one.
    const hint = text.split('\n')[line - 1]?.includes('\u00a0') ? ' (no-break space)' : '';
    throw new YamlError(line, fault.message + hint, isLimitError(fault));
  }
  const reader = new NodeReader(lines);
  const root = isNode(parsed?.contents) ? reader.read(parsed.contents) : undefined;
  const { repeatedKeys, overridingLine, referenced } = reader;
  const nextDocumentLine = nextContentLine(text, parsed?.range?.[2] ?? text.length);
  return { root, repeatedKeys, overridingLine, referenced, nextDocumentLine };
}

/**
 * Returns the number of the first line after `end` that is not blank, a comment or a document
 * marker; undefined if there is none.
 */
function nextContentLine(text: string, end: number): number | undefined {
  const before = text.slice(0, end).split('\n').length;
  const rest = text.slice(end).split('\n');
  const found = rest.findIndex((line) => !/^\s*(#.*)?$|^(---|\.\.\.)\s*(#.*)?$/.test(line));
  return found < 0 ? undefined : before + found;
}

/** Converts the nodes of a document into values, in the order of the text. */
class NodeReader {
  readonly repeatedKeys: { key: string; line: number }[] = [];
  overridingLine: number | undefined;
  readonly referenced = new Set<YamlValue>();
  readonly #lines: LineCounter;
  readonly #anchors = new Map<Node | undefined, YamlValue>();

  constructor(lines: LineCounter) {
    this.#lines = lines;
  }

  read(node: Node): YamlValue {
    if (isAlias(node)) return this.#referTo(node);
    const value = this.#readNew(node);
    if (node.anchor !== undefined) this.#anchors.set(node, value);
    return value;
  }

  #readNew(node: Node): YamlValue {
    const line = this.#line(node);
    if (isScalar(node)) return this.#scalar(node, line);
    if (isMap(node)) return { kind: 'map', line, entries: this.#entries(node) };
    if (!isSeq(node)) throw new YamlError(line, 'unexpected content');
    const items = node.items.map((item) => (isNode(item) ? this.read(item) : emptyValue(line)));
    return { kind: 'list', line, items };
  }

  #referTo(alias: Alias): YamlValue {
    const value = this.#anchors.get(aliasTarget(alias));
    if (value === undefined) {
      throw new YamlError(this.#line(alias), `unknown anchor '${alias.source}' referenced`);
    }
    this.referenced.add(value);
    return value;
  }

  #scalar(node: Scalar, line: number): YamlScalar {
    const text = String(node.value ?? '');
    const { tag } = node;
    if (tag === undefined) {
      const value = node.type === Scalar.PLAIN ? resolveScalar(text) : text;
      return { kind: 'scalar', line, value, text };
    }
    try {
      const value = resolveTagged(tag, text);
      return { kind: 'scalar', line, value, text: typeof value === 'string' ? value : text };
    } catch (error) {
      throw new YamlError(line, errorMessage(error));
    }
  }

  #entries(map: YAMLMap): Map<string, YamlValue> {
    const entries = new Map<string, YamlValue>();
    const own = new Set<string>();
    for (const { key, value } of map.items) {
      const keyNode = isNode(key) ? this.read(key) : emptyValue(this.#line(map));
      const entry = isNode(value) ? this.read(value) : emptyValue(keyNode.line);
      if (isMergeKey(key)) {
        this.#merge(entry, entries, keyNode.line);
        continue;
      }
      if (keyNode.kind !== 'scalar' || keyNode.value === null) {
        throw new YamlError(keyNode.line, 'a key must be a string');
      }
      const { text, line } = keyNode;
      if (own.has(text)) this.repeatedKeys.push({ key: text, line });
      own.add(text);
      if (entries.has(text)) this.overridingLine ??= line;
      entries.set(text, entry);
    }
    return entries;
  }

  /**
   * Copies the entries of one or several maps. If several maps have the same key, the first map
   * takes precedence.
   */
  #merge(from: YamlValue, entries: Map<string, YamlValue>, line: number): void {
    const maps = from.kind === 'list' ? from.items.toReversed() : [from];
    for (const map of maps) {
      if (map.kind !== 'map') {
        throw new YamlError(map.line, 'map merge requires map or sequence of maps as the value');
      }
      for (const [key, value] of map.entries) {
        if (entries.has(key)) this.overridingLine ??= line;
        entries.set(key, value);
      }
    }
  }

  #line(node: Node): number {
    return this.#lines.linePos(node.range?.[0] ?? 0).line;
  }
}

function isMergeKey(key: unknown): boolean {
  if (!isScalar(key) || key.value !== '<<') return false;
  return key.tag === undefined ? key.type === Scalar.PLAIN : key.tag === 'tag:yaml.org,2002:merge';
}

function emptyValue(line: number): YamlScalar {
  return { kind: 'scalar', line, value: null, text: '' };
}
