import type { ServerSource } from './server-values.js';

/** The possible values of an argument: either a fixed list, or the kind of thing to complete. */
export type ArgumentValues = readonly string[] | ServerSource | 'files' | 'commands';

/** Maps the name of an argument, as written in the usage lines, to its possible values. */
const VALUES: Readonly<Record<string, ArgumentValues>> = {
  key: 'keys',
  'key or prefix': 'keys',
  endkey: 'keys',
  range_end: 'keys',
  memberID: 'members',
  'transferee-member-id': 'members',
  leaseID: 'leases',
  'user name': 'users',
  'role name': 'roles',
  'read or write': ['read', 'write'],
  'permission type': ['read', 'write', 'readwrite'],
  before: 'files',
  after: 'files',
  command: 'commands',
};

const FILE = /\b(file|filename|dir)\b/;

/**
 * Returns the values of an argument of a command, or an empty list if they are unknown.
 * @param usage the usage line: `get [options] <key> [range_end]`
 * @param position 0 for the first argument. If the last argument in the usage line ends with `...`
 *   or is a command, all further arguments have the same values
 */
export function argumentValues(usage: string, position: number): ArgumentValues {
  const names = [...usage.matchAll(/<([^>]+)>|\[([^\]]+)\]/g)]
    .map(([, required, optional]) => required ?? optional ?? '')
    .filter((name) => name !== 'options' && name !== '--');
  const last = names.at(-1);
  const isRepeated = last === 'command' || last?.endsWith('...');
  const name = names[position] ?? (isRepeated ? last : undefined) ?? '';
  if (name.includes('|')) return name.split('|');
  return VALUES[name] ?? (FILE.test(name) ? 'files' : []);
}
