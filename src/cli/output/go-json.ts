/**
 * Builds JSON exactly as Go's encoding/json does, because `-w json` must match etcdctl's output
 * byte for byte. `JSON.stringify` cannot do that: it escapes other characters, has no 64-bit
 * numbers, and fails for a result that exceeds the maximum length of a string.
 */

import { goJson } from '../../base/go-json.js';
import { mapped } from './output.js';

export function jsonBytes(bytes: Buffer): string {
  return `"${bytes.toString('base64')}"`;
}

export function jsonArray(items: readonly string[]): string {
  return `[${items.join(',')}]`;
}

/**
 * A JSON array that is never held as one string, so that it can have any length. `items` encodes
 * one item at a time while the array is being written.
 */
export interface JsonList {
  items(): Iterable<Json>;
}

/**
 * A JSON value: either finished JSON text, or an object or array that {@link jsonParts} turns into
 * text part by part.
 */
export type Json = string | JsonObject | JsonList;

/** Yields the text in parts. No part has more than one item of a {@link JsonList}. */
export function* jsonParts(json: Json): Generator<string> {
  if (typeof json === 'string') {
    yield json;
    return;
  }
  let separator = '';
  if (json instanceof JsonObject) {
    yield '{';
    for (const [name, value] of json.members) {
      yield `${separator}${goJson(name)}:`;
      yield* jsonParts(value);
      separator = ',';
    }
    yield '}';
    return;
  }
  yield '[';
  for (const item of json.items()) {
    yield separator;
    if (typeof item === 'string') yield item;
    else yield* jsonParts(item);
    separator = ',';
  }
  yield ']';
}

export function jsonList<Item>(items: readonly Item[], write: (item: Item) => Json): JsonList {
  return { items: () => mapped(items, write) };
}

/**
 * Builds an object in the compact form of Go's encoding/json. The methods leave out a member whose
 * value is 0, false or empty, as Go does for a field with the tag `omitempty`, except for the
 * methods named `required...`. 64-bit numbers are written with all digits, even ids beyond 2^53.
 */
export class JsonObject {
  readonly members: (readonly [name: string, value: Json])[] = [];

  /** Adds a member whose value is already encoded; omitted if undefined. */
  raw(name: string, json: Json | undefined): this {
    if (json !== undefined) this.members.push([name, json]);
    return this;
  }

  number(name: string, value: number | bigint): this {
    return value === 0 || value === 0n ? this : this.requiredNumber(name, value);
  }

  requiredNumber(name: string, value: number | bigint): this {
    return this.raw(name, value.toString());
  }

  boolean(name: string, value: boolean): this {
    return value ? this.requiredBoolean(name, value) : this;
  }

  requiredBoolean(name: string, value: boolean): this {
    return this.raw(name, String(value));
  }

  string(name: string, value: string): this {
    return value === '' ? this : this.requiredString(name, value);
  }

  requiredString(name: string, value: string): this {
    return this.raw(name, goJson(value));
  }

  bytes(name: string, value: Buffer): this {
    return value.length === 0 ? this : this.raw(name, jsonBytes(value));
  }

  strings(name: string, values: readonly string[]): this {
    return this.list(name, values, goJson);
  }

  list<Item>(name: string, items: readonly Item[], write: (item: Item) => Json): this {
    return items.length === 0 ? this : this.raw(name, jsonList(items, write));
  }

  /** Adds a message field; omitted if undefined. */
  message<Message>(
    name: string,
    message: Message | undefined,
    write: (message: Message) => string,
  ): this {
    return this.raw(name, message === undefined ? undefined : write(message));
  }

  toString(): string {
    const members = this.members.map(
      ([name, json]) =>
        `${goJson(name)}:${typeof json === 'string' ? json : [...jsonParts(json)].join('')}`,
    );
    return `{${members.join(',')}}`;
  }
}
