/** A format that wraps a file: an encryption, a compression or an archive. */
export type Packing =
  'age' | 'armored age' | 'gzip' | 'zip' | 'zstd' | 'xz' | 'bzip2' | 'lz4' | 'tar';

/** Number of bytes at the start of a file that {@link packingOf} needs. */
export const PACKING_HEAD_BYTES = 512;

/** The magic numbers of the formats, as Latin-1 text. */
const SIGNATURES: readonly (readonly [Packing, offset: number, magic: string])[] = [
  ['age', 0, 'age-encryption.org/v1\n'],
  ['armored age', 0, '-----BEGIN AGE ENCRYPTED FILE-----'],
  ['gzip', 0, '\x1f\x8b'],
  ['zip', 0, 'PK\x03\x04'],
  // An archive without files.
  ['zip', 0, 'PK\x05\x06'],
  ['zstd', 0, '\x28\xb5\x2f\xfd'],
  // A skippable frame, with which pzstd begins.
  ['zstd', 0, '\x50\x2a\x4d\x18'],
  ['xz', 0, '\xfd7zXZ\0'],
  ['bzip2', 0, 'BZh'],
  ['lz4', 0, '\x04\x22\x4d\x18'],
  ['tar', 257, 'ustar'],
];

/** Recognizes the format of a file by its first bytes. Returns undefined for all other files. */
export function packingOf(head: Buffer): Packing | undefined {
  return SIGNATURES.find(
    ([, offset, magic]) => head.toString('latin1', offset, offset + magic.length) === magic,
  )?.[0];
}

/** Describes a packed file: "it is compressed with gzip". */
export function packingText(packing: Packing): string {
  if (packing === 'age' || packing === 'armored age') return 'it is encrypted with age';
  if (packing === 'zip' || packing === 'tar') return `it is a ${packing} archive`;
  return `it is compressed with ${packing}`;
}
