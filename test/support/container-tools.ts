import { spawnSync } from 'node:child_process';

const succeeds = (program: string, ...argv: string[]): boolean =>
  spawnSync(program, argv, { stdio: 'ignore' }).status === 0;

/** Whether `ip` is installed, and this process may create namespaces and mounts. */
export const canMakeNamespaces = (): boolean =>
  succeeds('unshare', '--mount', '--net', 'ip', 'link');

/** Whether buildah, dpkg and `ip` are installed, and this process may create namespaces and mounts. */
export const canRunContainers = (): boolean =>
  succeeds('buildah', '--version') && succeeds('dpkg-query', '--version') && canMakeNamespaces();
