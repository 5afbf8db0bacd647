import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { isErrno, isSystemError } from '../errno.js';
import { IS_LINUX } from '../system.js';

const CGROUPS = '/sys/fs/cgroup';

/** Returns the text of a file, or an empty text if it cannot be read. */
type ReadText = (path: string) => string;

/** Returns the machine's memory or the container's memory limit, whichever is lower, in bytes. */
export function memoryLimit(): number {
  const limit = memoryKnownToNode();
  return IS_LINUX ? Math.min(limit, cgroupMemoryLimit(readText)) : limit;
}

/** Returns the memory for which Node.js has sized its heap. It looks only at its own cgroup. */
export function memoryKnownToNode(): number {
  return Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY);
}

/**
 * Returns the lowest limit of this process's cgroup and of those above it, such as the slice of a
 * systemd unit or the pod of a container.
 */
export function cgroupMemoryLimit(read: ReadText): number {
  const membership = read('/proc/self/cgroup');
  const version1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(membership)?.[1];
  const own = version1 ?? /^0::(.*)$/m.exec(membership)?.[1];
  const parts = own?.split('/').filter(Boolean);
  // A cgroup outside of this process's namespace is not below the mounted one.
  if (parts === undefined || parts.includes('..')) return Number.POSITIVE_INFINITY;
  const root = version1 === undefined ? CGROUPS : `${CGROUPS}/memory`;
  const files = version1 === undefined ? ['memory.max', 'memory.high'] : ['memory.limit_in_bytes'];
  const limits: number[] = [];
  for (let depth = 0; depth <= parts.length; depth++) {
    const directory = [root, ...parts.slice(0, depth)].join('/');
    for (const file of files) limits.push(Number.parseInt(read(`${directory}/${file}`), 10));
  }
  // In version 1 a container's own cgroup is mounted as the root. Only this file shows those above.
  const statistics = version1 === undefined ? '' : read(`${root}/memory.stat`);
  limits.push(Number(/^hierarchical_memory_limit (\d+)$/m.exec(statistics)?.[1]));
  return Math.min(...limits.filter((limit) => limit > 0));
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (isSystemError(error) || isErrno(error, 'ERR_ACCESS_DENIED')) return '';
    throw error;
  }
}
