import { createHash } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';
import { constants, inflateRawSync, zstdDecompressSync } from 'node:zlib';
import { S3_KEYS } from '../../../support/s3-server.js';

/** 32 letters and digits that occur nowhere by chance. */
const distinct = (name: string): string =>
  createHash('sha512').update(name).digest('base64').replace(/\W/g, '').slice(0, 32);

/** The secrets that are the same in every run. The scene adds the private keys. */
export const PLANTED = {
  value: distinct('the contents of a Secret'),
  'decrypted value': distinct('the contents of a Secret that is encrypted at rest'),
  'at-rest key': distinct("the API server's key"),
  password: distinct('the password of root'),
  'new password': distinct('the password that a command sets'),
  'refused password': distinct('a password of another cluster'),
  passphrase: distinct('the passphrase of backups'),
  "bucket's key": S3_KEYS.AWS_SECRET_ACCESS_KEY,
} as const;

export type SecretName = keyof typeof PLANTED | 'identity' | 'TLS key';

/** A piece of this length is enough, since an error may quote only a part of its input. */
const PIECE_BYTES = 12;
/** Without a name and a time, as Node.js writes it. */
const GZIP_HEADER = Buffer.from('1f8b080000000000', 'hex');
const GZIP_HEADER_BYTES = 10;
const ZSTD_HEADER = /\x28\xb5\x2f\xfd/g;
const BLOCK = Buffer.alloc(64 * 1024);
const ZEROS = Buffer.alloc(BLOCK.length);

/** Base64 depends on the position. These are the characters that do not depend on the neighbours. */
function base64Forms(text: string): string[] {
  return [0, 1, 2].map((skipped) => {
    const rest = text.slice(skipped);
    return btoa(rest.slice(0, rest.length - (rest.length % 3)));
  });
}

/** Also as Go and Node.js print an array of bytes. */
function encodedForms(text: string): string[] {
  const bytes = Buffer.from(text, 'latin1');
  const hex = bytes.toString('hex');
  const pairs = hex.match(/../g) ?? [];
  const lists = [bytes.join(' '), bytes.join(','), pairs.join(' '), pairs.join('\\x')];
  return [text, hex, ...lists, ...base64Forms(text)];
}

/** Finds secrets as they are, in base64 and in hex, also if they were stored in base64. */
export class SecretSearch {
  readonly #names = new Map<string, SecretName>();
  readonly #pattern: RegExp;

  constructor(secrets: Readonly<Record<SecretName, string>>) {
    for (const [name, secret] of Object.entries(secrets) as [SecretName, string][]) {
      const pieces = [secret.slice(0, PIECE_BYTES), secret.slice(-PIECE_BYTES)];
      const stored = pieces.flatMap((piece) => [piece, ...base64Forms(piece)]);
      for (const form of stored.flatMap(encodedForms)) this.#names.set(form, name);
    }
    const escaped = [...this.#names.keys()].map((form) => form.replace(/\W/g, '\\$&'));
    this.#pattern = new RegExp(escaped.join('|'), 'g');
  }

  in(content: Buffer): SecretName[] {
    const texts = [content, ...gunzipped(content), ...unzstded(content)].map((bytes) =>
      bytes.toString('latin1'),
    );
    const found = texts.flatMap((text) => text.match(this.#pattern) ?? []);
    return [...new Set(found.flatMap((form) => this.#names.get(form) ?? []))];
  }
}

/** Returns what a file or a request has in gzip. A killed command leaves that without its end. */
function gunzipped(content: Buffer): Buffer[] {
  const start = content.indexOf(GZIP_HEADER);
  if (start < 0) return [];
  // Raw, since other bytes may follow, which gunzip would refuse.
  const deflated = content.subarray(start + GZIP_HEADER_BYTES);
  const part = inflateRawSync(deflated, { finishFlush: constants.Z_SYNC_FLUSH });
  return [part, ...gunzipped(deflated)];
}

/** The same for zstd. */
function unzstded(content: Buffer): Buffer[] {
  const starts = [...content.toString('latin1').matchAll(ZSTD_HEADER)].map(({ index }) => index);
  return starts.map((start, at) =>
    zstdDecompressSync(content.subarray(start, starts[at + 1]), {
      finishFlush: constants.ZSTD_e_flush,
    }),
  );
}

/** Reads a file from a position. Of a WAL, it leaves out the 64 MB of zeros that follow the entries. */
export function writtenPart(path: string, from = 0): Buffer {
  const descriptor = openSync(path, 'r');
  const blocks: Buffer[] = [];
  for (let at = from; ; at += BLOCK.length) {
    const length = readSync(descriptor, BLOCK, 0, BLOCK.length, at);
    const isEmpty = BLOCK.compare(ZEROS, 0, length, 0, length) === 0;
    if (length === 0 || (isEmpty && /\.(wal|tmp)$/.test(path))) break;
    if (!isEmpty) blocks.push(Buffer.from(BLOCK.subarray(0, length)));
  }
  closeSync(descriptor);
  return Buffer.concat(blocks);
}
