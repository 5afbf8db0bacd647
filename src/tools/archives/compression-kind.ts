/** The ways to compress a backup. */
export const COMPRESSIONS = ['gzip', 'zstd'] as const;

export type Compression = (typeof COMPRESSIONS)[number];

/** For full backups. gzip is slower. */
export const DEFAULT_COMPRESSION: Compression = 'zstd';

/** The type of a flag that chooses a compression. */
export const COMPRESSION_TYPE = {
  kind: 'string',
  values: COMPRESSIONS,
  read: compressionOf,
} as const;

/** @throws Error with the reason */
export function compressionOf(text: string): Compression {
  const found = COMPRESSIONS.find((name) => name === text);
  if (found === undefined) throw new Error(`it must be ${COMPRESSIONS.join(' or ')}`);
  return found;
}
