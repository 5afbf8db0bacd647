import { decodeText } from '../../base/decode-text.js';
import { errorMessage, isError } from '../../base/errors.js';
import type { Flag } from '../../base/flags/declaration.js';
import { NANOS_PER_MILLI, parseFlagValue } from '../../base/flags/flag-values.js';
import { maskedValue, secretText } from '../../base/flags/secret-flags.js';
import { parseGoDuration } from '../../base/go-format.js';
import {
  parseYamlDocument,
  withNewlines,
  type YamlDocument,
  type YamlValue,
} from '../../base/go-yaml/document.js';
import { goRefusalOf } from '../../base/go-yaml/refusal.js';
import { decodeError, isNull, jsonType } from './config-file-error.js';
import { type FileKey, fileKeys, findSettings, warnIgnored } from './config-file-keys.js';
import type { DeferredLog } from './deferred-log.js';
import { refuseMisplacedLists } from './ignored-revocation.js';
import { tolerateRetired } from './retired-flags.js';
import type { Settings } from './settings.js';
import { INT64, MAX_UINT32, ORIGINS, UINT32, UINT64, UNIQUE_LIST, URLS } from './value-types.js';

/** Characters that YAML does not allow. */
const NOT_PRINTABLE =
  /[^\t\n\x20-\x7e\u{a0}-\u{d7ff}\u{e000}-\u{fefe}\u{ff00}-\u{fffd}\u{10000}-\u{10ffff}]/u;

const PEER_SECTION = 'peer-transport-security';

/**
 * Thrown for configuration file errors that make etcd exit at once and print only the error text to
 * stderr.
 */
export class ConfigFileFatal extends Error {}

/**
 * How a release of etcd reads the file. Unlike this server, none accepts a number or a boolean for a
 * string, an invalid value for a flag that was retired later, or a tab on an empty line.
 */
export interface EtcdDialect {
  /** Whether the release reads the key of a flag. It ignores the others, whatever their values. */
  hasKey(flag: string): boolean;
  readonly acceptsEmptyPeerSection: boolean;
}

/**
 * Sets flags from a YAML configuration file. Keys are case-insensitive; null keeps the default.
 * As in etcd, unknown keys and further documents are ignored, and only the last occurrence of a
 * repeated key counts. Unlike in etcd, each of these cases produces a warning.
 * @param dialect set to judge the file for a release of etcd, and not for this server
 * @throws ConfigFileFatal, ConfigFileError, or Error with etcd's text
 */
export function applyConfigFile(
  settings: Settings,
  file: string | Uint8Array,
  logs: DeferredLog[],
  dialect?: EtcdDialect,
): void {
  const document = readDocument(file, dialect !== undefined);
  const { root } = document;
  if (root === undefined || isNull(root)) {
    logs.push({
      level: 'warn',
      message: 'the configuration file is empty; all settings have their defaults',
    });
    return;
  }
  if (root.kind !== 'map') {
    const type = jsonType(root);
    throw decodeError(`cannot unmarshal ${type} into Go value of type embed.configYAML`, root);
  }
  const keys = fileKeys(settings.declared).filter(({ name }) => dialect?.hasKey(name) ?? true);
  const inFile = findSettings(keys, root);
  warnIgnored(document, inFile, keys, logs);
  for (const [key, value] of inFile.found) {
    try {
      if (dialect !== undefined) requireStrings(key, value);
      const read = readValue(key, value);
      if (read === undefined) continue;
      settings.values[key.name] = read;
      settings.given.add(key.name);
    } catch (error) {
      if (!isError(error) || dialect !== undefined) throw error;
      tolerateRetired(key.name, error, logs);
    }
  }
  if (dialect === undefined) refuseMisplacedLists(inFile, settings);
  const peerSection = root.entries.get(PEER_SECTION);
  // etcd rejects an empty peer section, although it ignores all other empty sections.
  if (peerSection !== undefined && isNull(peerSection) && !dialect?.acceptsEmptyPeerSection)
    throw new Error(`invalid ${PEER_SECTION}`);
  if (settings.get('self-signed-cert-validity') === 0n) {
    settings.values['self-signed-cert-validity'] = 1n;
  }
}

function readDocument(file: string | Uint8Array, isForEtcd: boolean): YamlDocument {
  try {
    const text = decodeYaml(file);
    const document = parseYamlDocument(text);
    const refusal = isForEtcd ? goRefusalOf(text) : undefined;
    if (refusal !== undefined) throw refusal;
    return document;
  } catch (error) {
    const reason = errorMessage(error);
    throw new Error(`error converting YAML to JSON: yaml: ${reason}`);
  }
}

/** Returns the value of a setting, or undefined if the flag keeps its default. */
function readValue(key: FileKey, value: YamlValue): unknown {
  const { name, flag } = key;
  const { kind, valueType } = flag;
  const read = valueType?.read ?? parseFlagValue[kind];
  switch (kind) {
    case 'bool':
      if (value.kind !== 'scalar' || typeof value.value !== 'boolean') {
        throw mismatch(key, value, 'bool', 'true or false');
      }
      return value.value;
    case 'string':
      if (flag.secret !== undefined) return secretText(text(key, value));
      if (valueType === URLS) return urls(key, text(key, value));
      // As in etcd, the cluster state is checked later, with another error text.
      return name === 'initial-cluster-state' ? text(key, value) : read(text(key, value));
    case 'strings':
      // As in etcd, the file may have any text here.
      if (name === 'v2-deprecation') return [text(key, value)];
      // These two are comma-separated strings. All other lists are YAML lists.
      if (valueType === ORIGINS || name === 'host-whitelist') return read(text(key, value));
      if (valueType === UNIQUE_LIST) return [...new Set(sequence(key, value))].sort();
      return sequence(key, value);
    case 'duration':
      return Number(integer(key, value)) / NANOS_PER_MILLI;
    default:
      return read(String(integer(key, value)));
  }
}

/**
 * Returns the value of a string setting. Numbers and booleans are accepted as they are written:
 * `0123` stays `0123`.
 */
function text(key: FileKey, value: YamlValue): string {
  if (value.kind === 'scalar') return value.text;
  const hint = value.kind === 'list' ? 'a comma-separated string, not a list' : 'a string';
  throw mismatch(key, value, 'string', hint);
}

/** Refuses a number or a boolean in a setting that takes a string or a list of strings. */
function requireStrings(key: FileKey, value: YamlValue): void {
  if (key.flag.kind !== 'string' && key.flag.kind !== 'strings') return;
  for (const item of value.kind === 'list' ? value.items : [value]) {
    if (item.kind === 'scalar' && !isNull(item) && typeof item.value !== 'string') {
      const field = `configYAML.${key.path}`;
      throw decodeError(
        `cannot unmarshal ${jsonType(item)} into Go struct field ${field} of type string`,
        item,
        `a string in quotes: "${maskedValue(key.flag, item.text)}"`,
      );
    }
  }
}

function integer(key: FileKey, value: YamlValue): bigint {
  const number = value.kind === 'scalar' ? value.value : undefined;
  const [type, lowest, highest] = integerType(key.flag);
  if (typeof number === 'bigint' && number >= lowest && number <= highest) return number;
  throw mismatch(key, value, type, integerHint(key, value));
}

/** Returns Go's name of the type, and its lowest and highest value. */
function integerType({ kind, valueType }: Flag): readonly [string, bigint, bigint] {
  if (valueType === UINT32) return ['uint32', 0n, MAX_UINT32];
  if (kind === 'uint') return [valueType === UINT64 ? 'uint64' : 'uint', 0n, 2n ** 64n - 1n];
  const name = valueType === INT64 ? 'int64' : 'int';
  return [kind === 'duration' ? 'time.Duration' : name, -(2n ** 63n), 2n ** 63n - 1n];
}

function integerHint(key: FileKey, value: YamlValue): string {
  if (key.flag.kind !== 'duration') return 'a whole number';
  try {
    if (value.kind === 'scalar') return `nanoseconds: ${parseGoDuration(value.text)}`;
  } catch {
    // The text is not a Go duration either, so give the general hint.
  }
  return 'a number of nanoseconds';
}

function sequence(key: FileKey, value: YamlValue): string[] {
  if (value.kind !== 'list') {
    throw mismatch(
      key,
      value,
      '[]string',
      `a list: [${value.kind === 'scalar' ? value.text : ''}]`,
    );
  }
  return value.items.map((item) => (isNull(item) ? '' : text(key, item)));
}

function urls(key: FileKey, text: string): string | undefined {
  try {
    return URLS.read(text);
  } catch (error) {
    // etcd prints the wrong flag name here.
    const name = key.name === 'advertise-client-urls' ? 'advertise-peer-urls' : key.name;
    throw new ConfigFileFatal(`unexpected error setting up ${name}: ${errorMessage(error)}`);
  }
}

function mismatch(key: FileKey, value: YamlValue, type: string, hint: string): Error {
  const isNumber = jsonType(value) === 'number' && value.kind === 'scalar';
  const shown = isNumber ? `number ${value.value}` : jsonType(value);
  return decodeError(
    `cannot unmarshal ${shown} into Go struct field configYAML.${key.path} of type ${type}`,
    value,
    hint,
  );
}

/**
 * Decodes a YAML file in UTF-8, or in UTF-16. All line breaks of YAML 1.1
 * become newlines.
 * @throws Error with the line number if the text is invalid
 */
function decodeYaml(file: string | Uint8Array): string {
  const decoded = typeof file === 'string' ? file : decodeText(file);
  const text = withNewlines(decoded.replace(/^\ufeff/, ''));
  const position = text.search(NOT_PRINTABLE);
  if (position >= 0) {
    throw new Error(`line ${lineAt(text, position)}: control characters are not allowed`);
  }
  return text;
}

function lineAt(text: string, position: number): number {
  return text.slice(0, position).split(/\r\n|[\r\n]/).length;
}
