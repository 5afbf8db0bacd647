import { decodeError, isNull, jsonType } from './config-file-error.js';
import type { DeferredLog } from './deferred-log.js';
import { EMPTY_REFUSAL, type FlagSpec, refusesEmpty } from './flag-spec.js';
import type { YamlDocument, YamlMap, YamlValue } from './yaml-document.js';

/** Maps each key to a flag or to a nested section. */
type Section = Map<string, FlagSpec | Section>;

export interface FileSettings {
  readonly found: ReadonlyMap<FlagSpec, YamlValue>;
  /** Unknown keys, with the path of their sections. */
  readonly unknown: readonly { readonly path: string; readonly value: YamlValue }[];
}

/**
 * Finds the settings of a configuration file. Keys are case-insensitive. If several keys differ
 * only in case, the last one in byte order counts, as in etcd.
 * @throws ConfigFileError if a section has a value that is not a map; Error if a setting is empty
 *   that must not be
 */
export function findSettings(specs: readonly FlagSpec[], root: YamlMap): FileSettings {
  const found = new Map<FlagSpec, YamlValue>();
  const unknown: { path: string; value: YamlValue }[] = [];
  const visit = (map: YamlMap, section: Section, before: string): void => {
    for (const [key, value] of [...map.entries].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const path = before + key;
      const meant = section.get(key.toLowerCase());
      if (meant === undefined) unknown.push({ path, value });
      else if (!(meant instanceof Map) && refusesEmpty(meant) && isEmpty(value)) {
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
  visit(root, sectionsOf(specs), '');
  return { found, unknown };
}

function isEmpty(value: YamlValue): boolean {
  return isNull(value) || (value.kind === 'scalar' && value.text === '');
}

function sectionsOf(specs: readonly FlagSpec[]): Section {
  const root: Section = new Map();
  for (const spec of specs) {
    if (spec.yaml === undefined) continue;
    const path = spec.yaml.split('.');
    const last = path.pop() ?? '';
    let section = root;
    for (const name of path) {
      const next = section.get(name);
      const inner: Section = next instanceof Map ? next : new Map();
      section.set(name, inner);
      section = inner;
    }
    section.set(last, spec);
  }
  return root;
}

/** Logs warnings about parts of the file that are ignored. */
export function warnIgnored(
  document: YamlDocument,
  { unknown }: FileSettings,
  specs: readonly FlagSpec[],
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
    const spec = specs.find(({ name, yaml }) => name === path.toLowerCase() && yaml !== undefined);
    return spec === undefined ? [] : [`${path} is ${spec.yaml}`];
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
