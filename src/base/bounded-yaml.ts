/**
 * Parses YAML within limits; every YAML input of the program goes through here. The library alone
 * overflows the stack on deep nesting, lets a few aliases stand for billions of values, and takes
 * quadratic time to find repeated keys. A text past a limit yields a document with an error, like
 * any other invalid text.
 */

import {
  type Alias,
  Composer,
  type CST,
  type Document,
  type DocumentOptions,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  Lexer,
  type LineCounter,
  type Node,
  type ParseOptions,
  Parser,
  type SchemaOptions,
  type YAMLError,
  type YAMLMap,
  YAMLParseError,
} from 'yaml';
import type { PlainValue } from './plain-value.js';
import { ToolError } from './tool-error.js';

/** Levels of lists and maps, including those that aliases stand for. */
const MAX_DEPTH = 256;
/** The library searches all anchors and aliases for each alias. */
const MAX_ANCHORS_AND_ALIASES = 10_000;
/** The total length of what a document's aliases stand for. Each value counts one character more. */
const MAX_ALIASED_CHARACTERS = 2_000_000;
const TOO_DEEP = `it is nested more than ${MAX_DEPTH} levels deep`;

interface Options extends ParseOptions, DocumentOptions, SchemaOptions {
  /** Whether to ignore whatever follows the first document, as etcd does. */
  readonly firstOnly?: boolean;
  /** A new lexer, in place of the library's. */
  readonly lexer?: Lexer;
}

const aliasTargets = new WeakMap<Alias, Node>();

/** Yields the documents of a text, each parsed on demand. An empty text has one empty document. */
export function* yamlDocuments(text: string, options: Options): Generator<Document.Parsed> {
  const composer = new Composer({ ...options, uniqueKeys: false });
  const tokens = withFewErrors(composer, tokensOf(text, options));
  for (const document of composer.compose(tokens, true, text.length)) {
    const tooDeep = document.errors.find(({ message }) => message === TOO_DEEP);
    if (tooDeep !== undefined) document.errors = [limitError(tooDeep.pos[0], TOO_DEEP)];
    try {
      new DocumentCheck(options.uniqueKeys !== false).measure(document.contents, 0);
    } catch (error) {
      if (!(error instanceof YAMLParseError)) throw error;
      document.errors.push(error);
    }
    yield document;
  }
}

/** Parses a text that should have one document. A second one is the error `MULTIPLE_DOCS`. */
export function parseYaml(text: string, options: Options): Document.Parsed {
  const [first, second] = yamlDocuments(text, options);
  const document = first as Document.Parsed;
  if (second !== undefined) {
    const [start, end] = second.range;
    document.errors.push(
      new YAMLParseError([start, end], 'MULTIPLE_DOCS', 'expected one YAML document'),
    );
  }
  return document;
}

/** Whether an error is about a limit. Unlike other messages, its message quotes no value. */
export function isLimitError({ code }: YAMLError): boolean {
  return code === 'RESOURCE_EXHAUSTION';
}

/** Like `alias.resolve`, which searches the whole document at each call. */
export function aliasTarget(alias: Alias): Node | undefined {
  return aliasTargets.get(alias);
}

/**
 * Returns the content of a document of a configuration file, which may hold secrets.
 * @throws ToolError, whose message quotes no value
 */
export function plainContent(document: Document, lines: LineCounter): PlainValue {
  const error = document.errors.find(({ code }) => code !== 'MULTIPLE_DOCS');
  if (error !== undefined) {
    const reason = isLimitError(error) ? `: ${error.message}` : ' is not YAML';
    throw new ToolError('failed', `line ${lines.linePos(error.pos[0]).line}${reason}`);
  }
  try {
    // The aliases are within the limits already, and the library's own count is slow.
    return document.toJS({ maxAliasCount: -1 });
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new ToolError('failed', 'its aliases cannot be resolved');
  }
}

/** Yields the parser's tokens up to the first error, and stops before the stack can overflow. */
function* tokensOf(text: string, options: Options): Generator<CST.Token> {
  const { lineCounter: lines, firstOnly, lexer = new Lexer() } = options;
  const parser = new Parser(lines?.addNewLine);
  lines?.addNewLine(0);
  for (const lexeme of lexer.lex(text)) {
    let hasEnded = false;
    for (const token of parser.next(lexeme)) {
      yield token;
      if (token.type === 'error') return;
      // A stray bracket also ends a document, and its error comes next.
      hasEnded ||= token.type === 'document';
    }
    if (firstOnly && hasEnded) return;
    // Besides the open lists and maps, the stack has the document and the current scalar.
    if (parser.stack.length > MAX_DEPTH + 2) {
      const { offset } = parser;
      yield { type: 'document', offset, start: [] };
      yield { type: 'error', offset, source: '', message: TOO_DEEP };
      return;
    }
  }
  yield* parser.end();
}

/**
 * Passes tokens on, and lets the composer keep only the first error and the first warning of each
 * document. It has no option for that, and a megabyte of commas would cost a million stack traces.
 */
function* withFewErrors(composer: Composer, tokens: Iterable<CST.Token>): Generator<CST.Token> {
  type Report = (source: unknown, code: string, message: string, isWarning?: boolean) => void;
  const report: Report = Reflect.get(composer, 'onError');
  const reported = new Set<boolean>();
  const reportFirst: Report = (source, code, message, isWarning = false) => {
    if (!reported.has(isWarning)) report(source, code, message, isWarning);
    reported.add(isWarning);
  };
  Reflect.set(composer, 'onError', reportFirst);
  for (const token of tokens) {
    reported.clear();
    yield token;
  }
}

function limitError(offset: number, message: string): YAMLParseError {
  return new YAMLParseError([offset, offset], 'RESOURCE_EXHAUSTION', message);
}

/** The size of a node if its aliases were written out. */
interface Extent {
  characters: number;
  depth: number;
}

const NOTHING: Readonly<Extent> = { characters: 0, depth: 0 };

/** Checks one document in a single pass, without following its aliases. */
class DocumentCheck {
  readonly #needsUniqueKeys: boolean;
  readonly #anchors = new Map<string, Node>();
  /** The extents of the nodes with anchors that have ended. */
  readonly #extents = new Map<Node, Extent>();
  #anchorsAndAliases = 0;
  #aliasedCharacters = 0;

  constructor(needsUniqueKeys: boolean) {
    this.#needsUniqueKeys = needsUniqueKeys;
  }

  /**
   * @param level the number of lists and maps around the node
   * @throws YAMLParseError
   */
  measure(node: unknown, level: number): Extent {
    if (!isNode(node)) return NOTHING;
    const offset = node.range?.[0] ?? 0;
    if ((isAlias(node) || node.anchor) && ++this.#anchorsAndAliases > MAX_ANCHORS_AND_ALIASES) {
      throw limitError(offset, `it has more than ${MAX_ANCHORS_AND_ALIASES} anchors and aliases`);
    }
    if (node.anchor) this.#anchors.set(node.anchor, node);
    const extent = isAlias(node) ? this.#ofAlias(node, offset) : this.#ofValue(node, level);
    if (level + extent.depth > MAX_DEPTH) throw limitError(offset, TOO_DEEP);
    if (node.anchor) this.#extents.set(node, extent);
    return extent;
  }

  #ofValue(node: Node, level: number): Extent {
    if (!isCollection(node)) return { characters: 1 + (node.source?.length ?? 0), depth: 0 };
    if (isMap(node) && this.#needsUniqueKeys) refuseRepeatedKeys(node);
    const extent = { characters: 1, depth: 1 };
    for (const item of node.items) {
      for (const child of isPair(item) ? [item.key, item.value] : [item]) {
        const { characters, depth } = this.measure(child, level + 1);
        extent.characters += characters;
        extent.depth = Math.max(extent.depth, depth + 1);
      }
    }
    return extent;
  }

  #ofAlias(alias: Alias, offset: number): Extent {
    const target = this.#anchors.get(alias.source);
    // Whoever reads the value reports an unknown anchor.
    if (target === undefined) return NOTHING;
    const extent = this.#extents.get(target);
    if (extent === undefined)
      throw limitError(offset, `anchor '${alias.source}' value contains itself`);
    aliasTargets.set(alias, target);
    this.#aliasedCharacters += extent.characters;
    if (this.#aliasedCharacters <= MAX_ALIASED_CHARACTERS) return extent;
    // The first words are those of etcd and Kubernetes.
    const message = `document contains excessive aliasing: its aliases stand for more than ${MAX_ALIASED_CHARACTERS} characters`;
    throw limitError(offset, message);
  }
}

function refuseRepeatedKeys({ items }: YAMLMap): void {
  const seen = new Set<unknown>();
  for (const { key } of items) {
    if (!isScalar(key)) continue;
    const offset = key.range?.[0] ?? 0;
    if (seen.has(key.value)) {
      throw new YAMLParseError([offset, offset + 1], 'DUPLICATE_KEY', 'Map keys must be unique');
    }
    seen.add(key.value);
  }
}
