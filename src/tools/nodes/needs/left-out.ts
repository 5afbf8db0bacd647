import { posix } from 'node:path';
import { isWithin } from '../../pods/volumes.js';

/*
 * What programs use, but a backup leaves out: data, logs, sockets, programs, the system's trust store
 * and the identity of the machine. A new machine has its own, and a restore would collide with them.
 * The paths are those on the node, without any directory in which its files are mounted.
 */

const KERNEL = ['/proc', '/sys', '/dev'];
const TEMPORARY = ['/run', '/var/run'];
const LOGS = '/var/log';
const PROGRAMS = [
  ...['/boot', '/lib', '/lib64', '/usr/lib', '/usr/lib64', '/usr/libexec', '/usr/local/lib'],
  ...['/opt/cni', '/usr/share/zoneinfo'],
];
const TRUST_STORE = [
  ...['/etc/ssl/certs', '/etc/ca-certificates', '/etc/pki/ca-trust', '/etc/pki/tls/certs'],
  ...['/usr/share/ca-certificates', '/usr/local/share/ca-certificates', '/var/lib/ca-certificates'],
];
const CONTAINER_DATA = [
  'docker',
  'containerd',
  'containers',
  'kubelet/pods',
  'kubelet/plugins',
].map((name) => `/var/lib/${name}`);
const SYSTEM = [...KERNEL, ...TEMPORARY, ...PROGRAMS, ...TRUST_STORE];
/** What lies below these may be a configuration, but the whole is none. */
const SHARED = ['/home', '/root', '/tmp', '/mnt'];

const MACHINE_FILE =
  /^\/etc\/(hosts|hostname|machine-id|localtime|timezone|os-release|passwd|shadow|group|(nsswitch|resolv)\.conf|environment)$|^(\/var)?\/run\/.*resolv\.conf$/;
const TRUST_BUNDLE =
  /^\/(etc\/(ssl|pki|ca-certificates)|var\/lib\/ca-certificates)\/(.*\/)?(ca-certificates\.crt|(tls-)?ca-bundle(\.trust)?\.(crt|pem))$|^\/etc\/(ssl|pki\/tls)\/cert\.pem$/;
const OUTPUT_NAME = /\.(log(\.\d+)?(\.gz)?|sock|socket|pid|lock|db|wal|snap)$/;
const PROGRAM_DIRECTORY = /\/s?bin(\/|$)/;

/** Whether a file is left out even if a setting names it. */
export function isLeftOutFile(path: string): boolean {
  return (
    [...KERNEL, LOGS].some((directory) => isWithin(path, directory)) ||
    [MACHINE_FILE, TRUST_BUNDLE, OUTPUT_NAME].some((pattern) => pattern.test(path))
  );
}

/** Whether a path is part of the system, which every machine has, or loses at a reboot. */
export function isOfSystem(path: string): boolean {
  return (
    SYSTEM.some((directory) => isWithin(path, directory)) ||
    [...SYSTEM, ...SHARED, ...CONTAINER_DATA].some((directory) => isWithin(directory, path)) ||
    [MACHINE_FILE, TRUST_BUNDLE, PROGRAM_DIRECTORY].some((pattern) => pattern.test(path))
  );
}

/** Whether a file belongs to the system's programs, or is gone after a reboot. */
export function isInstalledOrTemporary(path: string): boolean {
  return (
    [...PROGRAMS, ...TEMPORARY].some((directory) => isWithin(path, directory)) ||
    PROGRAM_DIRECTORY.test(path)
  );
}

/** Whether a file is gone after a reboot, so that something writes it anew before it is read. */
export function isTemporary(path: string): boolean {
  return TEMPORARY.some((directory) => isWithin(path, directory));
}

export function isDataOrLog(path: string): boolean {
  const isIn = (directory: string): boolean => isWithin(path, directory);
  return [LOGS, ...CONTAINER_DATA].some(isIn) || OUTPUT_NAME.test(path);
}

/**
 * Whether something in a needed directory is left out for its name. `member` has etcd's data, and
 * the links in systemd's `*.wants` would enable units.
 */
export function isLeftOutEntry(path: string): boolean {
  return (
    OUTPUT_NAME.test(path) || /^(s?bin|member|.*\.(wants|requires))$/.test(posix.basename(path))
  );
}
