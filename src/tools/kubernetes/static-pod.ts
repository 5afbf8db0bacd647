import { posix } from 'node:path';
import type { PlainValue } from '../../base/plain-value.js';
import { listAt, textAt } from '../decoding/object-fields.js';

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

const ANY_ADDRESS = /^(https?:\/\/)(0\.0\.0\.0|\[::\])(?=:)/;
const LOOPBACK = /^https?:\/\/(127\.0\.0\.1|\[::1\]|localhost):/;

/** Reads the pod of etcd or of an API server. Returns undefined if no container names endpoints. */
export function connectionOfPod(pod: PlainValue): PodConnection | undefined {
  for (const container of listAt(pod, 'spec', 'containers')) {
    const flags = flagsOf(container);
    const file = (name: string) => hostPath(pod, container, flags.get(name) ?? '');
    const servers = flags.get('etcd-servers');
    if (servers !== undefined) {
      return {
        endpoints: servers.split(','),
        caFile: file('etcd-cafile'),
        certFile: file('etcd-certfile'),
        keyFile: file('etcd-keyfile'),
        isServerCertificate: false,
      };
    }
    const urls = (flags.get('listen-client-urls') ?? flags.get('advertise-client-urls'))
      ?.split(',')
      .map((url) => url.replace(ANY_ADDRESS, (_, scheme: string) => `${scheme}127.0.0.1`));
    if (urls === undefined) continue;
    // All URLs lead to one member, which commands must not take for several.
    const endpoint = urls.find((url) => LOOPBACK.test(url)) ?? urls[0] ?? '';
    return {
      endpoints: [endpoint],
      caFile: file('trusted-ca-file'),
      certFile: file('cert-file'),
      keyFile: file('key-file'),
      isServerCertificate: true,
    };
  }
  return undefined;
}

/** Returns the flags of a container, including those that etcd takes from `ETCD_*` variables. */
function flagsOf(container: PlainValue): Map<string, string> {
  const flags = new Map<string, string>();
  const variables = new Map<string, string>();
  for (const variable of listAt(container, 'env')) {
    const [name, value] = [textAt(variable, 'name'), textAt(variable, 'value')];
    if (name === undefined || value === undefined) continue;
    variables.set(name, value);
    if (name.startsWith('ETCD_'))
      flags.set(name.slice(5).toLowerCase().replaceAll('_', '-'), value);
  }
  const words = [...listAt(container, 'command'), ...listAt(container, 'args')].map((word) =>
    String(word).replace(/\$\((\w+)\)/g, (text, name: string) => variables.get(name) ?? text),
  );
  for (const [index, word] of words.entries()) {
    const [, name, value = words[index + 1]] = /^--?([a-z-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name !== undefined && value !== undefined) flags.set(name, value);
  }
  return flags;
}

/** Translates a path in a container by the innermost volume that holds it. */
function hostPath(pod: PlainValue, container: PlainValue, path: string): string {
  const mounts = listAt(container, 'volumeMounts')
    .map((mount) => ({ mount, at: (textAt(mount, 'mountPath') ?? '').replace(/\/+$/, '') }))
    .filter(({ at }) => path === at || path.startsWith(`${at}/`))
    .sort((left, right) => right.at.length - left.at.length);
  const [{ mount = null, at = '' } = {}] = mounts;
  const volume = listAt(pod, 'spec', 'volumes').find(
    (each) => textAt(each, 'name') === textAt(mount, 'name'),
  );
  const root = textAt(volume, 'hostPath', 'path');
  if (path === '' || root === undefined) return path;
  return posix.join(root, textAt(mount, 'subPath') ?? '', path.slice(at.length));
}
