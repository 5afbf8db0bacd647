import { hkdfSync } from 'node:crypto';
import { CIPHER, TAG_BYTES } from './chacha20-poly1305.js';

/*
 * Decrypts the payload of an age file, which is all that follows the header
 * (https://age-encryption.org/v1). The library age-encryption checks the header and finds the
 * file's key. It could decrypt the payload too, but does so in JavaScript, several times slower
 * than Node.js.
 */

/** The payload begins with a random nonce, from which the key of its chunks is derived. */
const NONCE_BYTES = 16;
/** Each chunk but the last has 64 KiB of content, and its authentication tag. */
const SEALED_CHUNK_BYTES = 64 * 1024 + TAG_BYTES;

/**
 * Yields the content of a payload. Each chunk is authenticated before it is yielded.
 * @throws Error if the payload is changed or cut off; the errors of `payload`
 */
export async function* decryptedPayload(
  payload: AsyncIterable<Uint8Array>,
  fileKey: Uint8Array,
): AsyncGenerator<Uint8Array> {
  let key: Uint8Array | undefined;
  let unread: Buffer = Buffer.alloc(0);
  let position = 0;
  for await (const bytes of payload) {
    unread = Buffer.concat([unread, bytes]);
    if (key === undefined) {
      if (unread.length < NONCE_BYTES) continue;
      const nonce = unread.subarray(0, NONCE_BYTES);
      key = new Uint8Array(hkdfSync('sha256', fileKey, nonce, 'payload', 32));
      unread = unread.subarray(NONCE_BYTES);
    }
    // The last chunk of a file has a different nonce (see `openChunk`). So a full chunk is
    // decrypted only once a further byte has shown that it is not the last.
    while (unread.length > SEALED_CHUNK_BYTES) {
      yield openChunk(key, unread.subarray(0, SEALED_CHUNK_BYTES), position++, false);
      unread = unread.subarray(SEALED_CHUNK_BYTES);
    }
  }
  if (key === undefined || unread.length < TAG_BYTES) throw new Error('it is cut off');
  const last = openChunk(key, unread, position, true);
  if (last.length === 0 && position > 0) throw new Error('final chunk is empty');
  yield last;
}

/** The nonce of a chunk has its position in 11 bytes, and a byte that marks the last chunk. */
function openChunk(key: Uint8Array, sealed: Buffer, position: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(position, 5, 6);
  nonce[11] = Number(isLast);
  const content = CIPHER.open(key, nonce, sealed);
  if (content === undefined) throw new Error('invalid tag');
  return content;
}
