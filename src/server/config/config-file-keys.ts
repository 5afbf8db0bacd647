import type { Flag, Flags } from '../../base/flags/declaration.js';
import type { YamlDocument, YamlMap, YamlValue } from '../../base/go-yaml/document.js';
import { decodeError, isNull, jsonType } from './config-file-error.js';
import type { DeferredLog } from './deferred-log.js';
import { EMPTY_REFUSAL, refusesEmpty } from './settings.js';

/** A flag that the configuration file can set. */
export interface FileKey {
  readonly name: string;
  readonly flag: Flag;
  /** The keys from the top of the file, with dots between them. */
  readonly path: string;
}

export function fileKeys(flags: Flags): FileKey[] {
  return Object.entries(flags).flatMap(([name, flag]) =>
    flag.yaml === false ? [] : [{ name, flag, path: flag.yaml ?? name }],
  );
}

/** Maps each key, in lower case, to a flag or to a nested section. */
type Section = Map<string, FileKey | Section>;

export interface FileSettings {
  readonly found: ReadonlyMap<FileKey, YamlValue>;
  /** Unknown keys, with the path of their sections. */
  readonly unknown: readonly { readonly path: string; readonly value: YamlValue }[];
}

/**
 * Finds the settings of a configuration file. Keys are case-insensitive. If several keys differ
 * only in case, the last one in byte order counts, as in etcd.
 * @throws ConfigFileError if a section has a value that is not a map; Error if a setting is empty
 *   that must not be
 */
export function findSettings(keys: readonly FileKey[], root: YamlMap): FileSettings {
  const found = new Map<FileKey, YamlValue>();
  const unknown: { path: string; value: YamlValue }[] = [];
  const visit = (map: YamlMap, section: Section, before: string): void => {
    for (const [key, value] of [...map.entries].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const path = before + key;
      const meant = section.get(key.toLowerCase());
      if (meant === undefined) unknown.push({ path, value });
      else if (!(meant instanceof Map) && refusesEmpty(meant.flag) && isEmpty(value)) {
        throw new Error(`invalid value for ${path} in line ${value.line}: ${EMPTY_REFUSAL}`);
      } else if (isNull(value)) continue;
      else if (!(meant instanceof Map)) found.set(meant, value);
      else if (value.kind === 'map') visit(value, meant, `${path}.`);
      else {
        const type = jsonType(value);
        throw decodeError(
          `cannot unmarshal ${type} into Go struct field configYAML.${path}`,
          value,
          'a section: indented lines with settings',
        );
      }
    }
  };
  visit(root, sectionsOf(keys), '');
  return { found, unknown };
}

function isEmpty(value: YamlValue): boolean {
  return isNull(value) || (value.kind === 'scalar' && value.text === '');
}

function sectionsOf(keys: readonly FileKey[]): Section {
  const root: Section = new Map();
  for (const key of keys) {
    const path = key.path.toLowerCase().split('.');
    const last = path.pop() ?? '';
    let section = root;
    for (const name of path) {
      const next = section.get(name);
      const inner: Section = next instanceof Map ? next : new Map();
      section.set(name, inner);
      section = inner;
    }
    section.set(last, key);
  }
  return root;
}

/** Logs warnings about parts of the file that are ignored. */
export function warnIgnored(
  document: YamlDocument,
  { unknown }: FileSettings,
  keys: readonly FileKey[],
  logs: DeferredLog[],
): void {
  for (const { key, line } of document.repeatedKeys) {
    logs.push({
      level: 'warn',
      message: 'the configuration file has a key twice; only the last one counts',
      fields: { key, line },
    });
  }
  if (document.nextDocumentLine !== undefined) {
    logs.push({
      level: 'warn',
      message: 'the configuration file has several documents; only the first one counts',
      fields: { line: document.nextDocumentLine },
    });
  }
  // Do not warn about an unknown key if a setting refers to its value through a YAML alias.
  const ignored = unknown.filter(({ value }) => !document.referenced.has(value));
  if (ignored.length === 0) return;
  const places = ignored.flatMap(({ path }) => {
    const key = keys.find(({ name }) => name === path.toLowerCase());
    return key === undefined ? [] : [`${path} is ${key.path}`];
  });
  logs.push({
    level: 'warn',
    message: 'the configuration file has unknown keys; they are ignored',
    fields: {
      keys: ignored.map(({ path }) => path),
      ...(places.length === 0 ? {} : { misplaced: places }),
    },
  });
}
