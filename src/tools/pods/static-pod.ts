import { isPlainList, type PlainValue } from '../../base/plain-value.js';
import { objectAt } from '../decoding/object-fields.js';
import { containersOf, type PodContainer, replaceVariables } from './pod-spec.js';
import { pathOnMachine } from './volumes.js';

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
}

const ANY_ADDRESS = /^(https?:\/\/)(0\.0\.0\.0|\[::\])(?=:)/;
const LOOPBACK = /^https?:\/\/(127\.0\.0\.1|\[::1\]|localhost):/;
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
  const programs: ProgramSettings[] = [];
  for (const container of containers.length === 0 ? [null] : containers) {
    const values = container === null ? configured(document) : flagsOf(container);
    const file = (name: string) => {
      const path = values.get(name) ?? '';
      return (path.startsWith('/') && pathOnMachine(container?.mounts ?? [], path)) || path;
    };
    for (const path of FILE_FLAGS.map(file).filter(Boolean)) {
      for (const [name, value] of configured(await read(path))) values.set(name, value);
    }
    programs.push({ values, file });
  }
  return programs;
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
  for (const section of [[], ['client-transport-security'], ['apiServerArguments']]) {
    for (const [name, value] of Object.entries(objectAt(document, ...section))) {
      if (typeof value === 'string' || isPlainList(value)) values.set(name, String(value));
    }
  }
  return values;
}

/**
 * Returns the variables and flags of a container. etcd also takes flags from `ETCD_*` variables.
 */
function flagsOf({ variables, command, args }: PodContainer): Map<string, string> {
  const flags = new Map<string, string>();
  for (const { name, value } of variables) {
    if (!value) continue;
    flags.set(name, value);
    if (name.startsWith('ETCD_'))
      flags.set(name.slice(5).toLowerCase().replaceAll('_', '-'), value);
  }
  const given = [...command, ...args].map(({ text }) => text);
  const isScript = /(^|\/)(ba|da|a)?sh$/.test(given[0] ?? '');
  const expand = (word: string) =>
    replaceVariables(word, /\$\{?(\w+)\}?/g, (name) => flags.get(name));
  const words = isScript ? given.flatMap(wordsOfScript).map(expand) : given;
  for (const [index, word] of words.entries()) {
    const [, name, value = words[index + 1]] = /^--?([a-z-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name !== undefined && value !== undefined) flags.set(name, value);
  }
  return flags;
}

/**
 * Splits a shell script into words, without its comments and quotes. OpenShift starts its programs
 * from such scripts. The script is not interpreted: its words are only searched for flags.
 */
function wordsOfScript(script: string): string[] {
  const words = script.replace(/(^|\s)#.*/g, '').match(/(?:"[^"\n]*"|'[^'\n]*'|[^\s\\;])+/g) ?? [];
  return words.map((word) => word.replace(/["']/g, ''));
}
