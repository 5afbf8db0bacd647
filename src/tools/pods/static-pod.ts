import { isPlainList, type PlainValue } from '../../base/plain-value.js';
import { objectAt } from '../decoding/object-fields.js';
import { containersOf, replaceVariables } from './pod-spec.js';
import { type Mount, pathOnMachine } from './volumes.js';

/*
 * Finds out how to reach etcd on a Kubernetes control-plane node, from the manifest of a static pod
 * such as `/etc/kubernetes/manifests/etcd.yaml`. The manifest of etcd or of the API server names
 * the endpoints and the certificates, so users need not type them. Paths inside the container are
 * translated to paths on the machine.
 */

/** How a client on the same machine reaches the etcd that a static pod runs or uses. */
export interface PodConnection {
  readonly endpoints: readonly string[];
  /** Paths on the machine, not in the container. Empty if the pod names no such file. */
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  /** Whether the certificate is the one with which etcd serves. */
  readonly isServerCertificate: boolean;
}

/** The settings of one container, from its flags, its environment and its configuration file. */
export interface ProgramSettings {
  /** The values by the name of a flag (`etcd-servers`) or of a variable (`ETCDCTL_CERT`). */
  readonly values: ReadonlyMap<string, string>;
  /** Returns the path on the machine of the file that a setting names, or ''. */
  file(name: string): string;
  /** That of its container. */
  readonly image?: string | undefined;
}

const ANY_ADDRESS = /^(https?:\/\/)(0\.0\.0\.0|\[::\])(?=:)/;
const LOOPBACK = /^https?:\/\/(127\.0\.0\.1|\[::1\]|localhost):/;
const FLAG = /^--?([a-z][\w.-]*)(?:=(.*))?$/s;
/** The flags with which etcd and OpenShift's API server name a configuration file. */
const FILE_FLAGS = ['config-file', 'openshift-config'];

/**
 * Returns the settings of each container of a pod.
 * @param document a pod, or else etcd's configuration file: k3s runs etcd without a pod
 * @param read reads a YAML file of the machine
 */
export async function settingsOf(
  document: PlainValue,
  read: (path: string) => Promise<PlainValue>,
): Promise<ProgramSettings[]> {
  const containers = containersOf(document);
  if (containers.length === 0) return [await programSettings(configured(document), [], read)];
  const programs: ProgramSettings[] = [];
  for (const { variables, command, args, mounts, image } of containers) {
    const values = valuesOf(listedSettings(variables, [...command, ...args]));
    programs.push({ ...(await programSettings(values, mounts, read)), image: image.text });
  }
  return programs;
}

/** Of a flag that is repeated the last value counts, but feature gates add up. */
export function valuesOf(settings: readonly (readonly [string, string])[]): Map<string, string> {
  const gates = settings.flatMap(([name, value]) => (name === 'feature-gates' ? value : []));
  const values = new Map(settings);
  return gates.length > 1 ? values.set('feature-gates', gates.join()) : values;
}

/** Adds the settings of any configuration file to the flags and variables in `values`. */
export async function programSettings(
  values: Map<string, string>,
  mounts: readonly Mount[],
  read: (path: string) => Promise<PlainValue>,
): Promise<ProgramSettings> {
  const file = (name: string) => {
    const path = values.get(name) ?? '';
    return (path.startsWith('/') && pathOnMachine(mounts, path)) || path;
  };
  for (const path of FILE_FLAGS.map(file).filter(Boolean)) {
    for (const [name, value] of configured(await read(path))) values.set(name, value);
  }
  return { values, file };
}

/**
 * Returns the connection that the first suitable container describes. The flags of an API server or
 * of etcd are preferred to `ETCDCTL_ENDPOINTS`. Undefined if no container names endpoints.
 */
export function connectionOf(programs: readonly ProgramSettings[]): PodConnection | undefined {
  const connections = [
    ...programs.map(
      (program) =>
        ofClient(program, ['etcd-servers', 'etcd-cafile', 'etcd-certfile', 'etcd-keyfile']) ??
        ofMember(program),
    ),
    ...programs.map((program) =>
      ofClient(program, ['ETCDCTL_ENDPOINTS', 'ETCDCTL_CACERT', 'ETCDCTL_CERT', 'ETCDCTL_KEY']),
    ),
  ];
  return connections.find((connection) => connection !== undefined);
}

/** Returns the connection of a client of etcd, given the names of its four settings. */
function ofClient(
  { values, file }: ProgramSettings,
  [servers, ca, cert, key]: readonly [string, string, string, string],
): PodConnection | undefined {
  const endpoints = values.get(servers)?.split(',');
  const files = { caFile: file(ca), certFile: file(cert), keyFile: file(key) };
  return endpoints && { endpoints, ...files, isServerCertificate: false };
}

/** Returns a connection to etcd itself. Without a client certificate, it uses the server's own. */
function ofMember({ values, file }: ProgramSettings): PodConnection | undefined {
  const urls = (values.get('listen-client-urls') ?? values.get('advertise-client-urls') ?? '')
    .split(',')
    .filter((url) => url !== '' && !url.includes('$'))
    .map((url) => url.replace(ANY_ADDRESS, (_, scheme: string) => `${scheme}127.0.0.1`));
  // Only one URL is used. They all lead to the same member, which commands would count several
  // times.
  const endpoint = urls.find((url) => LOOPBACK.test(url)) ?? urls[0];
  if (endpoint === undefined) return undefined;
  const hasClient = values.has('ETCDCTL_CERT') && values.has('ETCDCTL_KEY');
  return {
    endpoints: [endpoint],
    caFile: file('ETCDCTL_CACERT') || file('trusted-ca-file'),
    certFile: file(hasClient ? 'ETCDCTL_CERT' : 'cert-file'),
    keyFile: file(hasClient ? 'ETCDCTL_KEY' : 'key-file'),
    isServerCertificate: !hasClient,
  };
}

/** Returns the settings of a configuration file by the names of their flags. */
function configured(document: PlainValue): Map<string, string> {
  const values = new Map<string, string>();
  const sections = ['client-transport-security', 'peer-transport-security', 'apiServerArguments'];
  for (const section of [[], ...sections.map((name) => [name])]) {
    const prefix = section[0]?.startsWith('peer-') ? 'peer-' : '';
    for (const [name, value] of Object.entries(objectAt(document, ...section))) {
      if (typeof value === 'string' || isPlainList(value)) values.set(prefix + name, String(value));
    }
  }
  return values;
}

/**
 * Returns the variables of a program, and then its flags. etcd also takes flags from `ETCD_*`
 * variables. An argument that is no flag has the name ''.
 */
export function listedSettings(
  variables: readonly { readonly name: string; readonly value: string | undefined }[],
  command: readonly { readonly text: string }[],
): [name: string, value: string][] {
  const settings: [string, string][] = [];
  for (const { name, value } of variables) {
    if (!value) continue;
    settings.push([name, value]);
    if (name.startsWith('ETCD_'))
      settings.push([name.slice(5).toLowerCase().replaceAll('_', '-'), value]);
  }
  const environment = new Map(settings);
  const given = command.map(({ text }) => text);
  const isScript = /(^|\/)(ba|da|a)?sh$/.test(given[0] ?? '');
  const expand = (word: string) =>
    replaceVariables(word, /\$\{?(\w+)\}?/g, (name) => environment.get(name));
  const words = isScript ? given.flatMap(wordsOfScript).map(expand) : given;
  for (const [index, word] of words.entries()) {
    const [, name, value = words[index + 1]] = FLAG.exec(word) ?? [];
    const previous = FLAG.exec(words[index - 1] ?? '');
    const isValue = previous !== null && previous[2] === undefined;
    if (name !== undefined && value !== undefined) settings.push([name, value]);
    else if (name === undefined && index > 0 && !isValue) settings.push(['', word]);
  }
  return settings;
}

/**
 * Splits a shell script into words, without its comments and quotes. OpenShift starts its programs
 * from such scripts. The script is not interpreted: its words are only searched for flags.
 */
function wordsOfScript(script: string): string[] {
  const words = script.replace(/(^|\s)#.*/g, '').match(/(?:"[^"\n]*"|'[^'\n]*'|[^\s\\;])+/g) ?? [];
  return words.map((word) => word.replace(/["']/g, ''));
}
