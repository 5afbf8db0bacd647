import { type JsonFault, visitJson } from '../../../base/json-value.js';

/*
 * Finds out what `JSON.parse` does not tell about an object: how its numbers were written, which
 * names repeat, and where a member or an error is.
 */

interface Member {
  readonly name: string;
  readonly offset: number;
  /** The value as it was written, if it is a number or a boolean. */
  written?: string;
}

/** Returns the top-level members of an object, up to a fault. */
export function membersIn(text: string): {
  readonly members: readonly Member[];
  readonly fault: JsonFault | undefined;
} {
  const members: Member[] = [];
  const fault = visitJson(text, {
    onObjectProperty: (name, offset, _length, _line, _column, path) => {
      if (path().length === 0) members.push({ name, offset });
    },
    onLiteralValue: (value, offset, length, _line, _column, path) => {
      const member = members.at(-1);
      if (typeof value === 'string' || value === null || member === undefined) return;
      if (path().length === 1) member.written = text.slice(offset, offset + length);
    },
  });
  return { members, fault };
}

/**
 * Returns the offset of the first token that JSON does not allow. If the syntax is right, returns
 * the offset of the object's last top-level member named `name`, or else 0.
 */
export function faultOffset(text: string, name: string | undefined): number {
  const { members, fault } = membersIn(text);
  if (fault === undefined) return members.findLast((member) => member.name === name)?.offset ?? 0;
  // A trailing comma is blamed on the comma, which may be a line above the bracket.
  const before = text.slice(0, fault.end).trimEnd();
  const isClosing = /[\]}]/.test(text.charAt(fault.end));
  return isClosing && before.endsWith(',') ? before.length - 1 : fault.end;
}
