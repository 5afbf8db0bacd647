/**
 * Translates paths between a container and the machine. The flags in a manifest name paths in
 * the container, such as /var/lib/etcd, but etcdkit runs outside of it and must look in the
 * `hostPath` of the volume that is mounted there.
 */

import { posix } from 'node:path';

/** A volume of a container. */
export interface Mount {
  readonly mountPath: string;
  /** Where it is on the machine; undefined if that is not known. */
  readonly hostPath: string | undefined;
}

export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory.replace(/\/$/, '')}/`);
}

/** Returns the innermost volume that holds a path in a container. */
export function volumeAt<Volume extends Mount>(
  volumes: readonly Volume[],
  path: string,
): Volume | undefined {
  return volumes
    .filter(({ mountPath }) => isWithin(posix.resolve('/', path), mountPath))
    .sort((a, b) => b.mountPath.length - a.mountPath.length)[0];
}

/** Returns where a path of the container is on the machine; undefined if no `hostPath` holds it. */
export function pathOnMachine(volumes: readonly Mount[], path: string): string | undefined {
  const { mountPath = '', hostPath } = volumeAt(volumes, path) ?? {};
  return hostPath && posix.join(hostPath, posix.relative(mountPath, posix.resolve('/', path)));
}

/** Returns where a path of the machine is in the container; undefined if no volume mounts it. */
export function pathInContainer(volumes: readonly Mount[], path: string): string | undefined {
  const volume = volumes.find(({ hostPath }) => hostPath && isWithin(path, hostPath));
  return volume && posix.join(volume.mountPath, posix.relative(volume.hostPath ?? '', path));
}
