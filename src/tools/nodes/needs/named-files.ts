import { posix } from 'node:path';
import { isPlainList, isPlainObject, type PlainValue } from '../../../base/plain-value.js';
import { textAt, valueAt } from '../../decoding/object-fields.js';
import { KNOWN_USES, type KnownUse } from './known-settings.js';
import type { Setting } from './need.js';

/*
 * Finds the paths in flags, variables and fields, and what a program does with them. For a setting that
 * `known-settings.ts` lacks, as of another program or a newer release, that is guessed from its name.
 */

const OUTPUT =
  /(^|-)(log|output|socket|sock|pid|lock|touch|metrics|data|wal|root|state|cache|snapshot|storage|tsdb)s?(-(file|path|dir|directory))?$|^write-/;
const INPUT =
  /((^|-|ca|cert|key|crl)file|config|(client|peer|server|tls|private|cert|ca)-key|cert|-ca|certificate|authority|bundle|config-dir)$|^(private-registry|flannel(-cni)?-conf)$/;
/** A name alone does not make a value a relative path: it may be a label, a version or a secret. */
const RELATIVE_PATH =
  /^\.\.?\/[^:]+$|^(?!-)[\w.$%(){}/-]+\.(crt|cer|key|pem|pub|ya?ml|json|conf|cfg|csv|ini|toml|txt|kubeconfig)$/;
const DIRECTORY = /(cert|conf|config)s?-dir$/;
/** The known inputs whose value is a path even if it does not look like one. */
const ALWAYS_PATH = /file$|^(auth-token|resolv-conf)$/;
/** Of any other flag, the last value counts. */
const REPEATABLE =
  /^(etcd-servers(-overrides)?|service-account-key-file|tls-sni-cert-key|[\w-]+-(arg|extra-mount))$/;
/** The kinds of files whose relative paths start at their own directory. `Config` is a kubeconfig. */
const KINDS_WITH_OWN_BASE = ['Config', 'AdmissionConfiguration', 'KubeletConfiguration'];

export interface NamedPath {
  readonly path: string;
  /** `likely-output` and `other` are of unknown settings. For `other`, the name tells nothing. */
  readonly use: KnownUse | 'likely-output' | 'other';
  readonly setting: string;
}

/** Returns the paths in the settings of a program. */
export function pathsIn(settings: readonly Setting[]): NamedPath[] {
  return withPassedFlags(settings).flatMap(([setting, value]): NamedPath[] => {
    const use = useOf(setting);
    // A variable of etcd is also listed under the name of its flag.
    if (use === 'none' || setting.startsWith('ETCD_')) return [];
    if (value.startsWith('unix://')) return [{ path: value.slice(7), use: 'socket', setting }];
    return partsOf(setting, value)
      .filter((path) => isPath(setting, path))
      .map((path) => ({ path, use, setting }));
  });
}

/**
 * k3s and RKE2 pass flags on, as in `kube-apiserver-arg: audit-policy-file=/etc/audit.yaml`. With `+=`
 * or `-=`, the value goes after or before their own.
 */
export function withPassedFlags(settings: readonly Setting[]): Setting[] {
  return settings.flatMap(([setting, value]): Setting[] => {
    if (!setting.endsWith('-arg')) return [[setting, value]];
    const [, flag, passed = ''] = /^-*([\w.-]*\w)[+-]*=(.*)$/s.exec(value) ?? [];
    return flag === undefined ? [] : [[flag, passed]];
  });
}

/** Returns the parts of a value that may each be a path. */
function partsOf(setting: string, value: string): string[] {
  // A certificate, its key, and the names that they are for.
  if (setting === 'tls-sni-cert-key') return value.replace(/:.*/, '').split(',');
  if (setting === 'log-outputs') return value.split(',');
  if (setting === 'auth-token') {
    const [type, ...options] = value.split(',');
    return type === 'jwt'
      ? options.flatMap((each) => /^(?:pub|priv)-key=(.*)/.exec(each)?.[1] ?? [])
      : [];
  }
  // A variable with flags counts where a command line uses it.
  if (useOf(setting) !== 'other' || /^-|\s/.test(value)) return [value];
  // An unknown setting may have a list or options, like those above.
  return [...new Set([value, ...value.split(/file:\/\/|[,;=]/)])];
}

function isPath(setting: string, text: string): boolean {
  if (/[\n\0]/.test(text)) return false;
  if (text.startsWith('/')) return true;
  const use = useOf(setting);
  if (use === 'input' && KNOWN_USES.has(setting) && ALWAYS_PATH.test(setting))
    return /^[^-]/.test(text);
  return ['input', 'optional-input', 'other'].includes(use) && RELATIVE_PATH.test(text);
}

function useOf(setting: string): NamedPath['use'] {
  const known = KNOWN_USES.get(setting);
  if (known !== undefined) return known;
  if (OUTPUT.test(setting)) return 'likely-output';
  if (INPUT.test(setting)) return 'input';
  return DIRECTORY.test(setting) ? 'directory' : 'other';
}

/** Leaves out the flags that a later one overrides. */
export function settingsInForce(settings: readonly Setting[]): Setting[] {
  const last = new Map(settings.map(([name], at) => [name, at]));
  return settings.filter(([name], at) => !name || REPEATABLE.test(name) || last.get(name) === at);
}

/**
 * Returns the fields of a configuration, at any depth, under the names that flags would have.
 * @param path where its program sees it
 */
export function settingsInConfig(config: PlainValue, path: string): Setting[] {
  const kind = textAt(config, 'kind') ?? (valueAt(config, 'clusters') ? 'Config' : '');
  const fields = fieldsOf(config, '');
  if (!KINDS_WITH_OWN_BASE.includes(kind)) return fields;
  return fields.map(([name, value]) => {
    const use = useOf(name);
    const isRelative =
      use === 'other'
        ? RELATIVE_PATH.test(value)
        : ['input', 'directory'].includes(use) && value !== '' && !value.includes('\n');
    return [name, isRelative ? posix.resolve(posix.dirname(path), value) : value];
  });
}

function fieldsOf(value: PlainValue | undefined, name: string): Setting[] {
  // Every scalar is read as a text, even YAML's null.
  if (typeof value === 'string') return value === 'null' || value === '~' ? [] : [[name, value]];
  if (isPlainList(value)) return value.flatMap((item) => fieldsOf(item, name));
  if (!isPlainObject(value)) return [];
  return Object.entries(value).flatMap(([key, field]) => fieldsOf(field, fieldName(name, key)));
}

/** Returns the name of a field as a setting. The `path` of a plugin is a file, but no other `path` is. */
export function fieldName(parent: string, key: string): string {
  const qualified = `${parent}-${flagNameOf(key)}`;
  return KNOWN_USES.has(qualified) ? qualified : flagNameOf(key);
}

/** Returns the `NAME = PATH` lines of a file that is not YAML, such as that of a cloud provider. */
export function settingsInText(text: string): Setting[] {
  const lines = text.matchAll(/^[ \t]*([\w-]+)[ \t]*=[ \t]*["']?(\/[^\s"']+)/gm);
  return [...lines].map(([, name = '', path = '']) => [flagNameOf(name), path]);
}

/** Turns `kubeConfigFile` and `CA_FILE` into the form of flags. */
function flagNameOf(name: string): string {
  return name.replace(/(?<=[a-z])(?=[A-Z])|_/g, '-').toLowerCase();
}
