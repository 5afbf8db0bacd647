import { expect, it } from 'vitest';
import { oldGenerationLimit } from '../../../../src/base/platform/process/heap-use.js';
import {
  availableMemory,
  cgroupMemoryLimit,
} from '../../../../src/base/platform/process/memory-limit.js';

const NONE = Number.POSITIVE_INFINITY;
const UNIT = '0::/db.slice/etcd.service\n';

it.each<[string, string, Record<string, string>, number]>([
  [
    'a slice',
    UNIT,
    { 'db.slice/memory.max': '500', 'db.slice/etcd.service/memory.max': 'max' },
    500,
  ],
  ['the unit', UNIT, { 'db.slice/memory.max': '500', 'db.slice/etcd.service/memory.high': '9' }, 9],
  ['a container', '0::/init.scope\n', { 'memory.max': '300' }, 300],
  ['a neighbour only', UNIT, { 'other.slice/memory.max': '500' }, NONE],
  ['another namespace only', '0::/../other\n', { 'memory.max': '300' }, NONE],
  [
    'a parent in version 1',
    '5:cpu,memory:/a/b\n0::/\n',
    { 'memory/a/memory.limit_in_bytes': '7' },
    7,
  ],
  [
    'a hidden parent in version 1',
    '4:memory:/pod/container\n',
    {
      'memory/memory.limit_in_bytes': '9223372036854771712',
      'memory/memory.stat': 'cache 1\nhierarchical_memory_limit 800',
    },
    800,
  ],
  ['no cgroup', '', {}, NONE],
])('finds the memory limit if it is set on %s', (_name, membership, files, limit) => {
  const read = (path: string): string =>
    path === '/proc/self/cgroup'
      ? membership
      : `${files[path.replace('/sys/fs/cgroup/', '')] ?? ''}\n`;
  expect(cgroupMemoryLimit(read)).toBe(limit);
});

it('lowers the limit of the heap by that of a parent, unless an option sets it', () => {
  expect(oldGenerationLimit(2 ** 32, '', 2 ** 28)).toBe(2 ** 28);
  expect(oldGenerationLimit(2 ** 32, '--max-old-space-size=1024', 2 ** 28)).toBe(2 ** 30);
});

it.each<[string, string, Record<string, string>, [number, number][]]>([
  ['no limit', UNIT, { 'db.slice/memory.max': 'max' }, []],
  [
    'a limit, of which the cache of files is free and a tmpfs is not',
    UNIT,
    {
      'db.slice/memory.max': '500',
      'db.slice/memory.current': '450\n',
      'db.slice/memory.stat': 'file 400\nshmem 100\ninactive_file 200\nactive_file 100\n',
    },
    [[350, 500]],
  ],
  [
    'a limit in version 1',
    '4:memory:/pod\n',
    {
      'memory/memory.limit_in_bytes': '9223372036854771712',
      'memory/pod/memory.limit_in_bytes': '500',
      'memory/pod/memory.usage_in_bytes': '450\n',
      'memory/pod/memory.stat': 'inactive_file 1\ntotal_inactive_file 200\ntotal_active_file 100\n',
    },
    [[350, 500]],
  ],
])('the available memory with %s', (_title, membership, files, cgroups) => {
  const texts: Record<string, string> = {
    '/proc/self/cgroup': membership,
    '/proc/meminfo': 'MemTotal:    8 kB\nMemFree:   1 kB\nMemAvailable:  2 kB\nSwapFree:  9 kB\n',
  };
  const read = (path: string) => texts[path] ?? files[path.replace('/sys/fs/cgroup/', '')] ?? '';
  const found = availableMemory(read).map(({ freeBytes, totalBytes }) => [freeBytes, totalBytes]);
  expect(found).toEqual([[2048, 8192], ...cgroups]);
});
