import { posix } from 'node:path';
import { isPlainList, isPlainObject, type PlainValue } from '../../../base/plain-value.js';
import { textAt, valueAt } from '../../decoding/object-fields.js';
import type { Setting } from './need.js';

/* Tells from the name of a flag, a variable or a field what a program does with the path in it. */

const OUTPUT =
  /(^|-)(log|output|socket|sock|pid|lock|touch|metrics|data|wal|root|state|cache|snapshot|storage|tsdb)s?(-(file|path|dir|directory))?$|^write-|uds-name$|^log-outputs$/;
const INPUT =
  /((^|-|ca|cert|key|crl)file|config|(client|peer|server|tls|private|cert|ca)-key|cert|-ca|certificate|authority|bundle|config-dir)$|^private-registry$|^plugins-path$/;
/** A name alone does not make a value a relative path: it may be a label, a version or a secret. */
const RELATIVE_PATH =
  /^\.\.?\/[^:]+$|^(?!-)[\w.$%(){}/-]+\.(crt|cer|key|pem|pub|ya?ml|json|conf|cfg|csv|ini|toml|txt|kubeconfig)$/;
const DIRECTORY = /(cert|conf|config)s?-dir$|^(pod-manifest|static-pod)-path$/;
/** The kubelet deletes this file once it has its own credentials. */
const OPTIONAL_INPUT = 'bootstrap-kubeconfig';
/** Of any other flag, the last value counts. */
const REPEATABLE = /^(service-account-key-file|tls-sni-cert-key|[\w-]+-(arg|extra-mount))$/;
/** The kinds of files whose relative paths start at their own directory. `Config` is a kubeconfig. */
const KINDS_WITH_OWN_BASE = ['Config', 'AdmissionConfiguration', 'KubeletConfiguration'];

export interface NamedPath {
  readonly path: string;
  /** `input`: the program fails without it. `other`: the name does not tell. */
  readonly use: 'input' | 'optional-input' | 'directory' | 'output' | 'socket' | 'other';
  readonly setting: string;
}

/** Returns the paths in the settings of a program. Only an input can be relative. */
export function pathsIn(settings: readonly Setting[]): NamedPath[] {
  return settings.flatMap(([setting, value]) => {
    // k3s and RKE2 pass flags on, as in `kube-apiserver-arg: audit-policy-file=/etc/audit.yaml`.
    const [, flag, passed = ''] = /^-*([\w.-]+)=(.*)$/s.exec(value) ?? [];
    if (setting.endsWith('-arg')) return flag === undefined ? [] : pathsIn([[flag, passed]]);
    if (value.startsWith('unix://')) return { path: value.slice(7), use: 'socket', setting };
    const use = useOf(setting);
    // A certificate, its key, and the names that they are for.
    const paths = setting === 'tls-sni-cert-key' ? value.replace(/:.*/, '').split(',') : [value];
    const isPath = (path: string): boolean =>
      !/[\n\0]/.test(path) &&
      (path.startsWith('/') || (use === 'input' && RELATIVE_PATH.test(path)));
    return paths.filter(isPath).map((path) => ({ path, use, setting }));
  });
}

function useOf(setting: string): NamedPath['use'] {
  if (OUTPUT.test(setting)) return 'output';
  if (setting === OPTIONAL_INPUT) return 'optional-input';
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
    const isPath = useOf(name) === 'input' && value !== '' && !value.includes('\n');
    return [name, isPath ? posix.resolve(posix.dirname(path), value) : value];
  });
}

function fieldsOf(value: PlainValue | undefined, name: string): Setting[] {
  if (typeof value === 'string') return [[name, value]];
  if (isPlainList(value)) return value.flatMap((item) => fieldsOf(item, name));
  if (!isPlainObject(value)) return [];
  return Object.entries(value).flatMap(([key, field]) =>
    // Only the `path` of an admission plugin is known to be a file. Others are parts of URLs.
    fieldsOf(field, name === 'plugins' && key === 'path' ? 'plugins-path' : flagNameOf(key)),
  );
}

/** Returns the `NAME = PATH` lines of a file that is not YAML, such as that of a cloud provider. */
export function settingsInText(text: string): Setting[] {
  const lines = text.matchAll(/^[ \t]*([\w-]+)[ \t]*=[ \t]*["']?(\/[^\s"']+)/gm);
  return [...lines].map(([, name = '', path = '']) => [flagNameOf(name), path]);
}

/** Turns `kubeConfigFile` and `CA_FILE` into the form of flags. With `+`, k3s adds to a list. */
export function flagNameOf(name: string): string {
  return name
    .replace(/(?<=[a-z])(?=[A-Z])|_/g, '-')
    .replace(/\+$/, '')
    .toLowerCase();
}
