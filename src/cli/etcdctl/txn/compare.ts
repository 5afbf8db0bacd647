/** Parses the conditions in the input of `txn`, such as `mod("key") > "5"`. */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { clampToSafe, parseGoInt } from '../../../base/flags/flag-values.js';
import { quoteGo } from '../../../base/go-format.js';
import { unquoteGo } from '../../../base/go-unquote.js';
import {
  type ComparedProperties,
  type CompareOperator,
  compare,
} from '../../../client/transactions.js';
import type { Compare } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { CommandFailure, ExitCode } from '../../exit.js';

const OPERATORS: readonly CompareOperator[] = ['=', '!=', '<', '>'];

type Property = keyof ComparedProperties;

/**
 * Maps the first word of a condition, for example `mod` in `mod("k") > "0"`, to the property that
 * the condition compares.
 */
const PROPERTIES: Readonly<Record<string, Property>> = {
  ver: 'version',
  version: 'version',
  c: 'createRevision',
  create: 'createRevision',
  m: 'modRevision',
  mod: 'modRevision',
  val: 'value',
  value: 'value',
  lease: 'lease',
};

/**
 * Matches a lease id that is taken as hexadecimal: one with 16 digits, as `lease grant` prints it,
 * or one with at least one letter. Any other id is taken as decimal.
 */
const HEXADECIMAL_ID = /^(?:[\da-f]{16}|\d*[a-f][\da-f]*)$/i;

/** Parses a lease id in hexadecimal, or in decimal as printed in JSON output. */
function leaseId(text: string): bigint {
  return parseGoInt(text, HEXADECIMAL_ID.test(text) ? 16 : 10);
}

/**
 * Parses a condition of a txn: `<target>("<key>") <op> "<value>"`. etcdctl 3.7 panics for an
 * unknown operator and for every `lease` condition. Here an unknown operator is an ordinary error,
 * and `lease` conditions work.
 * @throws CommandFailure
 */
export function parseCompare(line: string): Compare {
  const open = line.indexOf('(');
  if (open < 0) throw invalid(`malformed comparison: ${line}`);
  const target = line.slice(0, open);
  const { key, operator, value } = scanOperands(line, target, line.slice(open + 1));
  const property = Object.hasOwn(PROPERTIES, target) ? PROPERTIES[target] : undefined;
  if (property === undefined) {
    throw invalid(`malformed comparison: ${line} (unknown target ${target})`);
  }
  const relation = OPERATORS.find((each) => each === operator);
  if (relation === undefined) {
    throw invalid(`malformed comparison: ${line} (unknown operator ${operator})`);
  }
  try {
    return compare(argumentBytes(key), property, relation, parseValue(property, value));
  } catch {
    throw invalid(`invalid txn compare request: ${line}`);
  }
}

function parseValue(property: Property, text: string): ComparedProperties[Property] {
  if (property === 'value') return argumentBytes(text);
  return property === 'lease' ? leaseId(text) : clampToSafe(parseGoInt(text, 10));
}

interface Operands {
  readonly key: string;
  readonly operator: string;
  readonly value: string;
}

const QUOTED = '(?:"((?:[^"\\\\]|\\\\.)*)"|`([^`]*)`)';
const KEY = new RegExp(`^[ \\t]*${QUOTED}\\)`);
const OPERATOR = /^[ \t]+(\S+)/;
const VALUE = new RegExp(`^[ \\t]+${QUOTED}`);

/**
 * Reads the key, operator and value. The error message shows what was read before the first
 * mistake.
 */
function scanOperands(line: string, target: string, text: string): Operands {
  let rest = text;
  const read = (pattern: RegExp): string | undefined => {
    const match = pattern.exec(rest);
    if (match === null) return undefined;
    rest = rest.slice(match[0].length);
    const [, first, raw] = match;
    if (pattern === OPERATOR) return first;
    return raw ?? unquoteGo(first ?? '');
  };
  const key = read(KEY);
  const operator = key === undefined ? undefined : read(OPERATOR);
  const value = operator === undefined ? undefined : read(VALUE);
  if (key !== undefined && operator !== undefined && value !== undefined) {
    return { key, operator, value };
  }
  const quotedKey = quoteGo(argumentBytes(key ?? ''));
  throw invalid(
    `malformed comparison: ${line}; got ${target}(${quotedKey}) ${operator ?? ''} ${quoteGo('')}`,
  );
}

function invalid(message: string): CommandFailure {
  return new CommandFailure(ExitCode.InvalidInput, message);
}
