import { errorMessage } from '../../base/errors.js';
import { parseGoDuration } from '../../base/go-format.js';
import { parseUrlList } from '../../net/urls.js';
import { decodeError, isNull, jsonType } from './config-file-error.js';
import { findSettings, warnIgnored } from './config-file-keys.js';
import type { DeferredLog } from './deferred-log.js';
import { parseFeatureGates } from './feature-gates.js';
import type { FlagSet } from './flag-parser.js';
import type { FlagSpec } from './flag-spec.js';
import {
  type FlagValue,
  INTEGER_BOUNDS,
  type IntegerKind,
  parseOrigins,
  uniqueList,
} from './flag-values.js';
import { parseYamlDocument, type YamlDocument, type YamlValue } from './yaml-document.js';
import { decodeYaml } from './yaml-text.js';

const PEER_SECTION = 'peer-transport-security';

/**
 * Thrown for configuration file errors that make etcd exit at once and print only the error text to
 * stderr.
 */
export class ConfigFileFatal extends Error {}

/**
 * Sets flags from a YAML configuration file. Keys are case-insensitive; null keeps the default.
 * As in etcd, unknown keys and further documents are ignored, and only the last occurrence of a
 * repeated key counts. Unlike in etcd, each of these cases produces a warning.
 * @throws ConfigFileFatal, ConfigFileError, or Error with etcd's text
 */
export function applyConfigFile(
  flags: FlagSet,
  file: string | Uint8Array,
  logs: DeferredLog[],
): void {
  const document = readDocument(file);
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
  const specs = [...flags.specs.values()];
  const settings = findSettings(specs, root);
  warnIgnored(document, settings, specs, logs);
  for (const [spec, value] of settings.found) {
    const read = readValue(spec, value);
    if (read === undefined) continue;
    flags.values.set(spec.name, read);
    flags.explicit.add(spec.name);
  }
  const peerSection = root.entries.get(PEER_SECTION);
  // etcd rejects an empty peer section, although it ignores all other empty sections.
  if (peerSection !== undefined && isNull(peerSection)) throw new Error(`invalid ${PEER_SECTION}`);
  if (flags.values.get('self-signed-cert-validity') === 0) {
    flags.values.set('self-signed-cert-validity', 1);
  }
}

function readDocument(file: string | Uint8Array): YamlDocument {
  try {
    return parseYamlDocument(decodeYaml(file));
  } catch (error) {
    const reason = errorMessage(error);
    throw new Error(`error converting YAML to JSON: yaml: ${reason}`);
  }
}

/** Returns the value of a setting, or undefined if the flag keeps its default. */
function readValue(spec: FlagSpec, value: YamlValue): FlagValue | undefined {
  switch (spec.kind) {
    case 'bool':
      if (value.kind !== 'scalar' || typeof value.value !== 'boolean') {
        throw mismatch(spec, value, 'bool', 'true or false');
      }
      return value.value;
    case 'urls':
      return urls(spec, text(spec, value));
    case 'origins':
      return origins(text(spec, value));
    case 'uniqueList':
      // `host-whitelist` is a comma-separated string. All other settings of this kind are YAML
      // lists.
      return spec.name === 'host-whitelist'
        ? uniqueList(text(spec, value))
        : [...new Set(sequence(spec, value))].sort();
    case 'list':
      return sequence(spec, value);
    case 'featureGates':
      parseFeatureGates(text(spec, value));
      return text(spec, value);
    case 'string':
    case 'choice':
      return text(spec, value);
    case 'choices':
    case 'ignored':
      return undefined;
    case 'duration':
      return integer(spec, value, 'int64', 'time.Duration');
    default:
      return integer(spec, value, spec.kind, spec.kind);
  }
}

/**
 * Returns the value of a string setting. Numbers and booleans are accepted as they are written:
 * `0123` stays `0123`.
 */
function text(spec: FlagSpec, value: YamlValue): string {
  if (value.kind === 'scalar') return value.text;
  const hint = value.kind === 'list' ? 'a comma-separated string, not a list' : 'a string';
  throw mismatch(spec, value, 'string', hint);
}

function integer(spec: FlagSpec, value: YamlValue, kind: IntegerKind, type: string): number {
  const number = value.kind === 'scalar' ? value.value : undefined;
  const [lowest, highest] = INTEGER_BOUNDS[kind];
  if (typeof number !== 'bigint' || number < lowest || number > highest) {
    throw mismatch(spec, value, type, integerHint(spec, value));
  }
  return Number(number);
}

function integerHint(spec: FlagSpec, value: YamlValue): string {
  if (spec.kind !== 'duration') return 'a whole number';
  try {
    if (value.kind === 'scalar') return `nanoseconds: ${parseGoDuration(value.text)}`;
  } catch {
    // The text is not a Go duration either, so give the general hint.
  }
  return 'a number of nanoseconds';
}

function sequence(spec: FlagSpec, value: YamlValue): string[] {
  if (value.kind !== 'list') {
    throw mismatch(
      spec,
      value,
      '[]string',
      `a list: [${value.kind === 'scalar' ? value.text : ''}]`,
    );
  }
  return value.items.map((item) => (isNull(item) ? '' : text(spec, item)));
}

function urls(spec: FlagSpec, text: string): FlagValue | undefined {
  if (text === '') return undefined;
  try {
    return parseUrlList(text);
  } catch (error) {
    // etcd prints the wrong flag name here.
    const name = spec.name === 'advertise-client-urls' ? 'advertise-peer-urls' : spec.name;
    throw new ConfigFileFatal(`unexpected error setting up ${name}: ${errorMessage(error)}`);
  }
}

function origins(list: string): FlagValue | undefined {
  return list === '' ? undefined : parseOrigins(list);
}

function mismatch(spec: FlagSpec, value: YamlValue, type: string, hint: string): Error {
  const isNumber = jsonType(value) === 'number' && value.kind === 'scalar';
  const shown = isNumber ? `number ${value.value}` : jsonType(value);
  return decodeError(
    `cannot unmarshal ${shown} into Go struct field configYAML.${spec.yaml} of type ${type}`,
    value,
    hint,
  );
}
