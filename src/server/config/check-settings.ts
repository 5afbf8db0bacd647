import { decodeText } from '../../base/decode-text.js';
import { type Flags, standsAlone } from '../../base/flags/declaration.js';
import { parseYamlDocument, withNewlines, type YamlValue } from '../../base/go-yaml/document.js';
import { isOfSeries, minorOf, parseRelease } from '../../base/release.js';
import { suggestionsFor } from '../../base/suggestions.js';
import { fileKeys, findSettings } from './config-file-keys.js';
import { SERVER_FLAGS } from './flag-table.js';
import { errorOfFile, errorOfFlags, type StartError, type UnknownFlags } from './refusals.js';
import { hasFileKey, refusalsOfRelease } from './release-differences.js';
import { hasRetiredFlag, RETIRED_FLAGS, successorOf } from './retired-flags.js';
import { IGNORED } from './service-flags.js';

const FLAGS: Flags = { ...SERVER_FLAGS, ...RETIRED_FLAGS };

/** etcd before 3.6 takes values for these that this server refuses. */
const CHANGED_FLAGS = /^--(v2-deprecation|proxy|discovery-fallback)=|^--auto-compaction-mode=$/;

/** What this server knows about the settings of etcd, for those who examine another server's. */
export const SETTING_KNOWLEDGE = {
  /** Whether a flag takes the next word as its value; undefined if no release has it. */
  takesValue: (name: string): boolean | undefined =>
    Object.hasOwn(FLAGS, name) ? !standsAlone(FLAGS[name]) : undefined,
  hasFlag,
  successorOf,
  similarFlag: (name: string): string | undefined =>
    suggestionsFor(name, Object.keys(SERVER_FLAGS)).sort((a, b) => a.length - b.length)[0],
  settingsInFile,
  refusalOfFlags,
  refusalOfFile,
  refusalsOfRelease,
};

/** @param release such as `3.5.21` or `3.5`; `etcd` if it is unknown; or `etcdkit` */
function hasFlag(name: string, release: string): boolean {
  if (!Object.hasOwn(FLAGS, name)) return false;
  if (release === 'etcdkit') return true;
  const since = FLAGS[name]?.since;
  if (since === undefined) return false;
  if (release === 'etcd') return true;
  const { minor = 0, patch = Number.POSITIVE_INFINITY } = parseRelease(release) ?? {};
  if (Object.hasOwn(RETIRED_FLAGS, name)) return hasRetiredFlag(name, minor);
  if ((IGNORED as readonly string[]).includes(name)) return true;
  // The first release has the flag for good, and the others are patches of older ones.
  return since.split(',').some((text, at) => {
    const { minor: firstMinor = 0, patch: firstPatch = 0 } = parseRelease(text) ?? {};
    return minor === firstMinor ? patch >= firstPatch : at === 0 && minor > firstMinor;
  });
}

/**
 * Returns the settings of a configuration file. `name` is that of the flag, and undefined for a key
 * that etcd ignores.
 * @throws Error if the file is not YAML, or a section is no map
 */
function settingsInFile(bytes: Uint8Array) {
  const { root } = parseYamlDocument(withNewlines(decodeText(bytes)));
  if (root?.kind !== 'map') return [];
  const { found, unknown } = findSettings(fileKeys(FLAGS), root);
  return [
    ...[...found].map(([{ name, path }, value]) => ({
      name: name.replace('catch-up', 'catchup'),
      path,
      value,
    })),
    ...unknown.map((each) => ({ name: undefined, ...each })),
  ].map(({ name, path, value }) => ({ name, key: path, value: textOf(value), line: value.line }));
}

function textOf(value: YamlValue): string {
  if (value.kind === 'list') return value.items.map(textOf).join();
  return value.kind === 'scalar' ? value.text : '';
}

function refusalOfFlags(
  argv: readonly string[],
  unknown: UnknownFlags,
  release: string,
): StartError | undefined {
  const mayBeOld = release === 'etcd' || isOfSeries(release, '3.0', '3.5');
  return errorOfFlags(
    argv.filter((each) => !(mayBeOld && CHANGED_FLAGS.test(each))),
    unknown,
  );
}

/** @param release such as `3.5.21` or `3.5`, or `etcdkit` */
function refusalOfFile(bytes: Uint8Array, release: string): StartError | undefined {
  if (release === 'etcdkit') return errorOfFile(bytes, undefined);
  const minor = minorOf(release);
  return errorOfFile(bytes, {
    hasKey: (name) => hasFileKey(name, minor) ?? hasFlag(name, release),
    acceptsEmptyPeerSection: minor < 6,
  });
}
