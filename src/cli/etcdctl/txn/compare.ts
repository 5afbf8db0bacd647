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
import { type LeaseExists, leaseReadings, meantLease } from './compared-lease.js';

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
 * Parses a condition of a txn: `<target>("<key>") <op> "<value>"`. etcdctl 3.7 panics for an
 * unknown operator and for every `lease` condition. Here an unknown operator is an ordinary error,
 * and `lease` conditions work.
 * @throws CommandFailure
 */
export async function parseCompare(line: string, leaseExists: LeaseExists): Promise<Compare> {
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
  const number = <Parsed>(parse: (text: string) => Parsed): Parsed => {
    try {
      return parse(value);
    } catch {
      throw invalid(`invalid txn compare request: ${line}`);
    }
  };
  const condition = (operand: ComparedProperties[Property]): Compare =>
    compare(argumentBytes(key), property, relation, operand);
  if (property === 'value') return condition(argumentBytes(value));
  if (property !== 'lease') return condition(number((text) => clampToSafe(parseGoInt(text, 10))));
  return condition(await meantLease(number(leaseReadings), leaseExists));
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
