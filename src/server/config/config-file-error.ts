import type { YamlValue } from '../../base/go-yaml/document.js';

/** Thrown if a setting in the configuration file has an invalid value. */
export class ConfigFileError extends Error {
  readonly line: number;
  /** Description of the valid values. */
  readonly expected: string | undefined;

  constructor(message: string, line: number, expected?: string) {
    super(message);
    this.line = line;
    this.expected = expected;
  }
}

/** Creates an error with the text of Go's JSON decoder, as etcd reports it. */
export function decodeError(what: string, { line }: YamlValue, expected?: string): ConfigFileError {
  return new ConfigFileError(
    `error unmarshaling JSON: while decoding JSON: json: ${what}`,
    line,
    expected,
  );
}

/** Returns the type name that Go's JSON decoder uses for a value in its error texts. */
export function jsonType(value: YamlValue): string {
  if (value.kind === 'list') return 'array';
  if (value.kind === 'map') return 'object';
  switch (typeof value.value) {
    case 'boolean':
      return 'bool';
    case 'bigint':
    case 'number':
      return 'number';
    default:
      return value.value === null ? 'null' : 'string';
  }
}

export function isNull(value: YamlValue): boolean {
  return value.kind === 'scalar' && value.value === null;
}
