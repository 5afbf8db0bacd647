import { createScanner } from 'jsonc-parser';
import { readJson } from '../../../base/json-value.js';

/*
 * Finds out what `JSON.parse` does not tell about an object: how its numbers were written, which
 * names repeat, and where a member or an error is.
 */

/** Matches the first character of such a token. */
const NUMBER_OR_BOOLEAN = /[-\dtf]/;

interface Member {
  readonly name: string;
  readonly offset: number;
  /** The value as it was written, if it is a number or a boolean. */
  written?: string;
}

/** Returns the top-level members of an object that is valid JSON. */
export function membersIn(text: string): readonly Member[] {
  const members: Member[] = [];
  const scanner = createScanner(text, true);
  let depth = 0;
  let previous = '';
  for (scanner.scan(); scanner.getTokenOffset() < text.length; scanner.scan()) {
    const offset = scanner.getTokenOffset();
    const first = text.charAt(offset);
    if (first === '{' || first === '[') depth++;
    else if (first === '}' || first === ']') depth--;
    else if (depth === 1 && first === '"' && previous !== ':') {
      members.push({ name: scanner.getTokenValue(), offset });
    } else if (depth === 1 && NUMBER_OR_BOOLEAN.test(first)) {
      const member = members.at(-1);
      if (member !== undefined) member.written = scanner.getTokenValue();
    }
    previous = first;
  }
  return members;
}

/**
 * Returns the offset of the first token that JSON does not allow. If the syntax is right, returns
 * the offset of the object's last top-level member named `name`, or else 0.
 */
export function faultOffset(text: string, name: string | undefined): number {
  const fault = readJson(text)?.fault;
  if (fault === undefined)
    return membersIn(text).findLast((each) => each.name === name)?.offset ?? 0;
  // A trailing comma is blamed on the comma, which may be a line above the bracket.
  const before = text.slice(0, fault.end).trimEnd();
  const isClosing = /[\]}]/.test(text.charAt(fault.end));
  return isClosing && before.endsWith(',') ? before.length - 1 : fault.end;
}
