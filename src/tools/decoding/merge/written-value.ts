import { isAlias, isMap, isScalar, type ParsedNode, parseAllDocuments } from 'yaml';
import {
  isPlainList,
  isPlainObject,
  type PlainValue,
  plainObject,
} from '../../../base/plain-value.js';
import { plainScalar } from '../../../base/yaml-scalar.js';

/**
 * Begins a scalar that is known by its spelling: a number, a word such as `true`, an alias, or
 * something with a tag. No digit is lost that way. It is a noncharacter of Unicode.
 */
export const VERBATIM = '\uffff';
const MAX_DEPTH = 200;

/** A value of a JSON or YAML text, and where it is written. */
export interface Written {
  /** All its scalars are strings. */
  readonly value: PlainValue;
  readonly start: number;
  /** Before any white space and comment. */
  readonly end: number;
  /** Undefined for a scalar. */
  readonly style: 'block' | 'flow' | undefined;
  readonly entries: readonly Entry[];
}

/** A member of a mapping, or an item of a list. */
export interface Entry {
  readonly name: string;
  /** Where its name or its dash is. */
  readonly start: number;
  readonly node: Written;
}

/** The text has something that a merge could not keep. */
class UnsupportedText extends Error {}

/** Returns the documents of a JSON or YAML text, or undefined if it has no mapping and no list. */
export function readWritten(text: string): Written[] | undefined {
  // The library's check for equal names takes quadratic time.
  const documents = parseAllDocuments(text, {
    schema: 'failsafe',
    resolveKnownTags: false,
    uniqueKeys: false,
    keepSourceTokens: true,
    prettyErrors: false,
    logLevel: 'silent',
  });
  if (documents.some(({ errors }) => errors.length > 0)) return undefined;
  try {
    const read = documents.map(({ contents }) => writtenOf(contents, text, new Set(), MAX_DEPTH));
    return read.some(({ style }) => style !== undefined) ? read : undefined;
  } catch (error) {
    if (error instanceof UnsupportedText) return undefined;
    throw error;
  }
}

/** Writes the value of a {@link Written} on one line, as JSON if its scalars allow that. */
export function flowText(value: PlainValue): string {
  if (isPlainList(value)) return `[${value.map(flowText).join(', ')}]`;
  if (isPlainObject(value)) {
    const members = Object.entries(value).map(
      ([name, one]) => `${JSON.stringify(name)}: ${flowText(one)}`,
    );
    return `{${members.join(', ')}}`;
  }
  return String(value).startsWith(VERBATIM) ? String(value).slice(1) : JSON.stringify(value);
}

function writtenOf(
  node: ParsedNode | null,
  text: string,
  anchors: Set<string>,
  depth: number,
): Written {
  if (node === null || depth === 0) throw new UnsupportedText();
  const [start, last] = node.range;
  const place = {
    start,
    end: start + text.slice(start, last).replace(/(?<![\r\n])[\r\n]+$/, '').length,
  };
  const scalar = (value: string): Written => ({ value, ...place, style: undefined, entries: [] });
  if (isAlias(node)) {
    if (!anchors.has(node.source)) throw new UnsupportedText();
    return scalar(`${VERBATIM}*${node.source}`);
  }
  if (node.anchor !== undefined) anchors.add(node.anchor);
  if (isScalar(node)) {
    const value = String(node.value ?? '');
    if (value.startsWith(VERBATIM)) throw new UnsupportedText();
    if (node.tag !== undefined) return scalar(`${VERBATIM}!<${node.tag}> ${JSON.stringify(value)}`);
    const isText =
      node.type !== 'PLAIN' ||
      (typeof plainScalar(value) === 'string' && Number.isNaN(Number(value)));
    return scalar(isText ? value : VERBATIM + (value || 'null'));
  }
  const inner = (one: ParsedNode | null) => writtenOf(one, text, anchors, depth - 1);
  let entries: Entry[];
  let value: PlainValue;
  if (isMap(node)) {
    entries = node.items.map(({ key, value: member }) => {
      if (!isScalar(key)) throw new UnsupportedText();
      return { name: String(key.value), start: key.range[0], node: inner(member) };
    });
    value = plainObject(entries.map((entry) => [entry.name, entry.node.value]));
    if (Object.keys(value).length < entries.length) throw new UnsupportedText();
  } else {
    const tokens = node.srcToken?.type === 'block-seq' ? node.srcToken.items : [];
    entries = node.items.map(inner).map((item, index) => {
      const dash = tokens[index]?.start.find(({ type }) => type === 'seq-item-ind');
      return { name: '', start: dash?.offset ?? item.start, node: item };
    });
    value = entries.map((entry) => entry.node.value);
  }
  if (node.flow) return { value, ...place, style: 'flow', entries };
  return {
    value,
    start: entries[0]?.start ?? start,
    end: entries.at(-1)?.node.end ?? last,
    style: 'block',
    entries,
  };
}
