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
  return Math.min(...limitedCgroups(read).map(({ limit }) => limit));
}

/**
 * Returns how much memory can still be used on Linux: that of the machine, and that of each cgroup
 * with a limit. The cache of files counts as free. Swap does not, because etcd stalls if it is used.
 */
export function availableMemory(
  read: ReadText = readText,
): { freeBytes: number; totalBytes: number }[] {
  const info = read('/proc/meminfo');
  const bytesOf = (name: string): number => 1024 * numberIn(info, `${name}:`);
  const machine = { freeBytes: bytesOf('MemAvailable'), totalBytes: bytesOf('MemTotal') };
  const cgroups = limitedCgroups(read)
    .filter(({ limit }) => !(limit >= machine.totalBytes))
    .map(({ directory, limit, isVersion1 }) => {
      const [file, prefix] = isVersion1
        ? ['memory.usage_in_bytes', 'total_']
        : ['memory.current', ''];
      const statistics = read(`${directory}/memory.stat`);
      const cache = (list: string): number => numberIn(statistics, `${prefix}${list}_file`) || 0;
      const used = Number(read(`${directory}/${file}`)) - cache('active') - cache('inactive');
      return { freeBytes: Math.max(0, limit - Math.max(0, used)), totalBytes: limit };
    });
  return [machine, ...cgroups].filter(({ freeBytes }) => !Number.isNaN(freeBytes));
}

interface LimitedCgroup {
  readonly directory: string;
  readonly limit: number;
  readonly isVersion1: boolean;
}

function limitedCgroups(read: ReadText): LimitedCgroup[] {
  const membership = read('/proc/self/cgroup');
  const version1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(membership)?.[1];
  const own = version1 ?? /^0::(.*)$/m.exec(membership)?.[1];
  const parts = own?.split('/').filter(Boolean);
  // A cgroup outside of this process's namespace is not below the mounted one.
  if (parts === undefined || parts.includes('..')) return [];
  const isVersion1 = version1 !== undefined;
  const root = isVersion1 ? `${CGROUPS}/memory` : CGROUPS;
  const files = isVersion1 ? ['memory.limit_in_bytes'] : ['memory.max', 'memory.high'];
  const cgroups: LimitedCgroup[] = [];
  for (let depth = 0; depth <= parts.length; depth++) {
    const directory = [root, ...parts.slice(0, depth)].join('/');
    for (const file of files) {
      const limit = Number.parseInt(read(`${directory}/${file}`), 10);
      cgroups.push({ directory, limit, isVersion1 });
    }
  }
  if (isVersion1) {
    // In version 1 a container's own cgroup is mounted as the root. Only this file shows those above.
    const limit = numberIn(read(`${root}/memory.stat`), 'hierarchical_memory_limit');
    cgroups.push({ directory: root, limit, isVersion1 });
  }
  return cgroups.filter(({ limit }) => limit > 0);
}

/** Returns the number in the line that begins with a name, or NaN. */
function numberIn(text: string, name: string): number {
  return Number(new RegExp(`^${name} +(\\d+)`, 'm').exec(text)?.[1]);
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (isSystemError(error) || isErrno(error, 'ERR_ACCESS_DENIED')) return '';
    throw error;
  }
}
