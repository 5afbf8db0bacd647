import type { Decrypter } from 'age-encryption';
import { oneByOne, startingWith } from '../../base/chunks.js';
import { errorMessage } from '../../base/errors.js';
import type { Secret } from '../../base/secret.js';
import { BackupDamage } from '../archives/damage.js';
import { decryptedPayload } from './age-payload.js';
import {
  ageIdentity,
  ageRecipient,
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
} from './encryption-keys.js';
import { PassphraseIdentity, PassphraseRecipient } from './passphrase-key.js';

/*
 * Encrypts and decrypts backup files as streams, in the format of `age`
 * (https://age-encryption.org/v1). Such a file begins with a text header, which has the file's own
 * random key, encrypted once for each *recipient* (public key). The private key of a recipient is
 * called an *identity*. The errors tell a wrong key from a damaged file, because users must react
 * very differently to the two.
 */

/** The last line of the header. It has a hash of the lines before it. */
const HEADER_END = /\n---[^\n]*\n/;
/** The line that precedes the file's key if a passphrase protects it. */
const PASSPHRASE_STANZA = /^-> scrypt /m;
/** Size limit of the header. A header needs less than 2 KiB per recipient. */
const MAX_HEADER_BYTES = 1024 * 1024;
/** Part of the library's error message when no key matches. */
const NO_MATCH = 'no identity matched';
const WRONG_IDENTITY = 'it is encrypted for another age recipient';
const WRONG_PASSPHRASE = 'the passphrase is wrong';
const MISSING_PASSPHRASE = 'it is encrypted with a passphrase, and none was given';
const INVALID_IDENTITY = 'an identity is neither an age key nor an SSH key without a passphrase';
const MISSING_IDENTITY = 'it is encrypted for an age recipient, and no identity was given';

const NO_KEYS: DecryptionKeys = { identities: [], passphrase: undefined };

const decrypters = new WeakMap<readonly Secret[], Promise<Decrypter>>();

/** Encrypts as a stream. The program `age` can decrypt the result, too. */
export async function* encrypted(
  chunks: AsyncIterable<Uint8Array>,
  keys: EncryptionKeys,
): AsyncGenerator<Uint8Array> {
  const { Encrypter } = await import('age-encryption');
  const encrypter = new Encrypter();
  if ('passphrase' in keys) {
    encrypter.addRecipient(new PassphraseRecipient(keys.passphrase, keys.workFactor));
  } else {
    for (const recipient of keys.recipients) encrypter.addRecipient(await ageRecipient(recipient));
  }
  yield* await encrypter.encrypt(streamOf(chunks));
}

/**
 * Decrypts as a stream. Each chunk is authenticated before it is yielded, but a truncated file is
 * detected only at the end of the iteration.
 * @throws BackupKeyError if the key is missing or wrong
 * @throws BackupDamage, and the errors of `chunks`
 */
export async function* decrypted(
  chunks: AsyncIterable<Uint8Array>,
  keys: DecryptionKeys = NO_KEYS,
): AsyncGenerator<Uint8Array> {
  const failures: unknown[] = [];
  let hasPassphrase = false;
  try {
    const { header, payload } = await readHeader(rememberingFailure(chunks, failures));
    hasPassphrase = PASSPHRASE_STANZA.test(header.toString('latin1'));
    const decrypter = await decrypterFor(keys, hasPassphrase);
    yield* decryptedPayload(payload, await decrypter.decryptHeader(header));
  } catch (error) {
    if (failures.length > 0) throw failures[0];
    throw decryptionError(error, hasPassphrase);
  }
}

/**
 * Checks that keys open a file, without decrypting its content.
 * @param head the start of the file
 * @throws BackupKeyError, BackupDamage
 */
export async function checkFileKey(head: Uint8Array, keys = NO_KEYS): Promise<void> {
  const { header } = await readHeader(oneByOne([head]));
  const hasPassphrase = PASSPHRASE_STANZA.test(header.toString('latin1'));
  try {
    await (await decrypterFor(keys, hasPassphrase)).decryptHeader(header);
  } catch (error) {
    throw decryptionError(error, hasPassphrase);
  }
}

function decryptionError(error: unknown, hasPassphrase: boolean): Error {
  if (error instanceof BackupKeyError || error instanceof BackupDamage) return error;
  const reason = errorMessage(error);
  return reason.includes(NO_MATCH)
    ? new BackupKeyError(hasPassphrase ? WRONG_PASSPHRASE : WRONG_IDENTITY, { cause: error })
    : new BackupDamage(`it cannot be decrypted: ${reason}`, { cause: error });
}

/** @throws BackupKeyError if there is no key of the right kind */
async function decrypterFor(
  { identities, passphrase, rawPassphrase }: DecryptionKeys,
  hasPassphrase: boolean,
): Promise<Decrypter> {
  if (!hasPassphrase) {
    if (identities.length === 0) throw new BackupKeyError(MISSING_IDENTITY);
    return decrypterOfIdentities(identities);
  }
  if (passphrase === undefined) throw new BackupKeyError(MISSING_PASSPHRASE);
  const decrypter = new (await import('age-encryption')).Decrypter();
  decrypter.addIdentity(new PassphraseIdentity(passphrase));
  if (rawPassphrase !== undefined) decrypter.addIdentity(new PassphraseIdentity(rawPassphrase));
  return decrypter;
}

/**
 * Parsing the identities costs more than decrypting a small file, so it is done once for all files.
 */
function decrypterOfIdentities(identities: readonly Secret[]): Promise<Decrypter> {
  const create = async (): Promise<Decrypter> => {
    const decrypter = new (await import('age-encryption')).Decrypter();
    try {
      for (const identity of identities) decrypter.addIdentity(await ageIdentity(identity));
    } catch {
      // The errors of the parsers quote the key. Only a caller of the library can give such a key.
      throw new BackupKeyError(INVALID_IDENTITY);
    }
    return decrypter;
  };
  const decrypter = decrypters.get(identities) ?? create();
  decrypters.set(identities, decrypter);
  return decrypter;
}

/** Reads to the end of the header. `payload` yields the rest of the file. */
async function readHeader(chunks: AsyncGenerator<Uint8Array>): Promise<{
  readonly header: Buffer;
  readonly payload: AsyncGenerator<Uint8Array>;
}> {
  let head = Buffer.alloc(0);
  while (head.length < MAX_HEADER_BYTES) {
    const next = await chunks.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
    const text = head.toString('latin1', 0, MAX_HEADER_BYTES);
    const end = HEADER_END.exec(text);
    if (end === null) continue;
    const bytes = end.index + end[0].length;
    return { header: head.subarray(0, bytes), payload: startingWith(head.subarray(bytes), chunks) };
  }
  throw new BackupDamage('it cannot be decrypted: its header is damaged');
}

/**
 * Yields the chunks and records any error from reading them, so that the caller can distinguish
 * read errors from the library's errors.
 */
async function* rememberingFailure(
  chunks: AsyncIterable<Uint8Array>,
  failures: unknown[],
): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks;
  } catch (error) {
    failures.push(error);
    throw error;
  }
}

/** Returns the web stream that the library needs. It reads at most one chunk ahead. */
function streamOf(chunks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const iterator = chunks[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const next = await iterator.next();
      if (next.done === true) controller.close();
      else controller.enqueue(next.value);
    },
    async cancel() {
      await iterator.return?.();
    },
  });
}
