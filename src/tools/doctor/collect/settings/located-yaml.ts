/** Reads the documents of a YAML or JSON file so that advice can name the line of each value. */

import { isAlias, isCollection, isNode, isSeq, LineCounter } from 'yaml';
import { aliasTarget, plainContent, yamlDocuments } from '../../../../base/bounded-yaml.js';
import { errorMessage } from '../../../../base/errors.js';
import { GoLexer } from '../../../../base/go-yaml/lexer.js';
import type { PlainValue } from '../../../../base/plain-value.js';
import { ToolError } from '../../../../base/tool-error.js';
import type { FieldPath } from '../../../pods/pod-spec.js';
import type { Place } from '../../../pods/written.js';

const KUBERNETES_OBJECT = /^kind *:|"kind" *:/m;

/** A value in a file. All its scalars are strings. */
export interface Located {
  readonly value: PlainValue;
  /** Returns where a field is written, or else the nearest one around it. */
  placeOf(...path: FieldPath): Place;
}

/** @throws ToolError when it reaches an invalid document */
export function* documentsIn(file: string, text: string): Generator<Located> {
  const lineCounter = new LineCounter();
  const options = { lineCounter, schema: 'failsafe', merge: true, logLevel: 'silent' } as const;
  // Compose refuses a repeated key, but Kubernetes takes the last.
  const uniqueKeys = !KUBERNETES_OBJECT.test(text);
  for (const document of yamlDocuments(text, { ...options, uniqueKeys, lexer: new GoLexer() })) {
    const placeOf = (...path: FieldPath): Place => {
      let node: unknown = document.contents;
      for (const key of path) node = childOf(node, key) ?? node;
      return { file, line: lineCounter.linePos(isNode(node) ? (node.range?.[0] ?? 0) : 0).line };
    };
    try {
      yield { value: plainContent(document, lineCounter), placeOf };
    } catch (error) {
      const hint = 'neither the kubelet nor Compose runs a file that it cannot read; correct it';
      throw new ToolError('failed', `${file}: ${errorMessage(error)}`, { hint });
    }
  }
}

/** Returns a field's node, also through an alias or a merge key (`<<`). */
function childOf(parent: unknown, key: string | number): unknown {
  const node = isAlias(parent) ? aliasTarget(parent) : parent;
  if (!isCollection(node)) return undefined;
  if (isSeq(node)) return node.get(key, true);
  const own = node.items.findLast((pair) => String(pair.key) === key);
  if (own !== undefined) return own.value;
  // The library turns a merge key into a symbol.
  const merged = node.items.find((pair) => /^(<<|Symbol\(<<\))$/.test(String(pair.key)))?.value;
  return (isSeq(merged) ? merged.items : [merged]).map((map) => childOf(map, key)).find(Boolean);
}

/** Returns `value`, which is at `path` in `parent`, with its places. */
export function within(parent: Located, path: FieldPath, value: PlainValue): Located {
  return { value, placeOf: (...rest) => parent.placeOf(...path, ...rest) };
}
