import { readFileSync, realpathSync } from 'node:fs';

export interface Mapping {
  readonly start: bigint;
  readonly length: bigint;
}

/** A line of /proc/self/maps is `start-end permissions offset device inode path`. */
const READ_ONLY_SHARED = /^([\da-f]+)-([\da-f]+) r--s \S+ \S+ \S+ +(.*)/s;

/** Returns the shared, read-only mappings of a file in this process. Works only on Linux. */
export function mappingsOf(path: string): Mapping[] {
  const listed = realpathSync(path).replaceAll('\n', '\\012');
  return readFileSync('/proc/self/maps', 'utf8')
    .split('\n')
    .flatMap((line) => {
      const [, from, to, name] = READ_ONLY_SHARED.exec(line) ?? [];
      if (name !== listed) return [];
      const start = BigInt(`0x${from}`);
      return { start, length: BigInt(`0x${to}`) - start };
    });
}
