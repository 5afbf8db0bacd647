import { expect, it } from 'vitest';
import { oldGenerationLimit } from '../../../../src/base/platform/process/heap-use.js';
import { cgroupMemoryLimit } from '../../../../src/base/platform/process/memory-limit.js';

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
