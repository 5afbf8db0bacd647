import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { beforeAll, describe, expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { Secret } from '../../../src/base/secret.js';
import { BackupDamage } from '../../../src/tools/archives/damage.js';
import { CIPHER, chooseCipher } from '../../../src/tools/encryption/chacha20-poly1305.js';
import { decrypted, encrypted } from '../../../src/tools/encryption/encryption.js';
import { decryptionKeys, encryptionKeys } from '../../../src/tools/encryption/encryption-keys.js';
import { putFile } from '../../storage/wal/support.js';

const CONTENT = Buffer.alloc(300_000, 'some data ');
const NO_SETTINGS = {
  recipients: [],
  recipientsFile: '',
  passphraseFile: '',
  passphrase: undefined,
};

let identity: string;
let recipient: string;
let sealed: Buffer;

beforeAll(async () => {
  identity = await generateX25519Identity();
  recipient = await identityToRecipient(identity);
  sealed = await collected(encrypted(inPieces(CONTENT), { recipients: [recipient] }));
});

async function* inPieces(content: Buffer, bytes = 10_000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < content.length; at += bytes) yield content.subarray(at, at + bytes);
}

async function collected(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

function opened(
  content: Buffer,
  { identities = [], passphrase }: { identities?: string[]; passphrase?: string },
): Promise<Buffer> {
  return collected(
    decrypted(inPieces(content), {
      identities: identities.map((each) => new Secret(each)),
      passphrase: passphrase === undefined ? undefined : new Secret(passphrase),
    }),
  );
}

it('a runtime without the cipher seals and opens the same bytes', () => {
  const [key, nonce, portable] = [Buffer.alloc(32, 1), Buffer.alloc(12, 2), chooseCipher([])];
  const native = CIPHER.seal(key, nonce, CONTENT);
  expect(portable).not.toBe(CIPHER);
  expect(portable.seal(key, nonce, CONTENT)).toEqual(native);
  expect(portable.open(key, nonce, native)).toEqual(CONTENT);
  expect(portable.open(Buffer.alloc(32), nonce, native)).toBeUndefined();
});

describe('encryption for recipients', () => {
  it('can be decrypted by each recipient and by nobody else', async () => {
    const other = await generateX25519Identity();
    const recipients = [recipient, await identityToRecipient(other)];
    const file = await collected(encrypted(inPieces(CONTENT), { recipients }));
    for (const identities of [[identity], [other], [await generateX25519Identity(), other]]) {
      expect((await opened(file, { identities })).equals(CONTENT)).toBe(true);
    }
    const stranger = opened(file, {
      identities: [await generateX25519Identity()],
      passphrase: 'x',
    });
    await expect(stranger).rejects.toThrow('it is encrypted for another age recipient');
    await expect(opened(file, { passphrase: 'x' })).rejects.toThrow('no identity was given');
  });

  it('detects truncation and changed bytes', async () => {
    for (const at of [0, 30, 150, 230, 300, 70_000, sealed.length - 1]) {
      const changed = Buffer.from(sealed);
      changed[at] = (changed[at] ?? 0) ^ 1;
      await expect(opened(changed, { identities: [identity] }), `${at}`).rejects.toThrow();
      const cut = sealed.subarray(0, at);
      await expect(opened(cut, { identities: [identity] })).rejects.toThrow(BackupDamage);
    }
  });

  it('reads what the library writes, around the ends of its chunks', async () => {
    for (const bytes of [0, 1, 65_535, 65_536, 65_537, 131_072]) {
      const content = CONTENT.subarray(0, bytes);
      const file = await collected(encrypted(inPieces(content), { recipients: [recipient] }));
      expect((await opened(file, { identities: [identity] })).equals(content)).toBe(true);
    }
  });

  it('detects a file that lacks whole chunks, has them swapped, or goes on after the last', async () => {
    const start = sealed.indexOf('\n', sealed.indexOf('\n---') + 1) + 1 + 16;
    const at = (chunk: number) => start + chunk * (65_536 + 16);
    const part = (from: number, to: number) => sealed.subarray(at(from), at(to));
    const files = [
      sealed.subarray(0, start),
      sealed.subarray(0, at(2)),
      Buffer.concat([sealed.subarray(0, start), part(1, 2), part(0, 1), part(2, 9)]),
      Buffer.concat([sealed, Buffer.of(0)]),
    ];
    for (const file of files)
      await expect(opened(file, { identities: [identity] })).rejects.toThrow(BackupDamage);
  });

  it('passes on an error of the source', async () => {
    const failure = new Error('the disk failed');
    async function* failing(): AsyncGenerator<Uint8Array> {
      yield sealed.subarray(0, 100_000);
      throw failure;
    }
    const keys = { identities: [new Secret(identity)], passphrase: undefined };
    await expect(collected(decrypted(failing(), keys))).rejects.toBe(failure);
    const recipients = [recipient];
    await expect(collected(encrypted(failing(), { recipients }))).rejects.toBe(failure);
  });
});

describe('encryption with a passphrase', () => {
  it('can be decrypted only with that passphrase', async () => {
    const file = await collected(
      encrypted(inPieces(CONTENT), { passphrase: new Secret('right'), workFactor: 10 }),
    );
    expect((await opened(file, { passphrase: 'right' })).equals(CONTENT)).toBe(true);
    await expect(opened(file, { passphrase: 'wrong' })).rejects.toThrow('the passphrase is wrong');
    await expect(opened(file, { identities: [identity] })).rejects.toThrow(
      'it is encrypted with a passphrase, and none was given',
    );
  });
});

describe('key files', () => {
  it('are read in the format that age writes', async () => {
    const fs = new MemoryFs();
    const text = `# created: today\n# public key: ${recipient}\n${identity}\n`;
    await putFile(fs, '/identity', Buffer.from(text));
    await putFile(fs, '/recipients', Buffer.from(`# me\n\n${recipient}\r\n`));
    await putFile(fs, '/passphrase', Buffer.from(' with spaces \n'));
    const settings = { identityFile: '/identity', passphraseFile: '/passphrase' };
    const keys = await decryptionKeys(fs, { ...settings, passphrase: 'unused' });
    expect(keys.identities.map((each) => each.reveal())).toEqual([identity]);
    expect([keys.passphrase?.reveal(), keys.rawPassphrase]).toEqual([' with spaces ', undefined]);
    const recipientsFile = '/recipients';
    expect(
      await encryptionKeys(fs, { ...NO_SETTINGS, recipients: [recipient], recipientsFile }),
    ).toEqual({ recipients: [recipient, recipient] });
    expect(await encryptionKeys(fs, NO_SETTINGS)).toBeUndefined();
  });

  it('give the passphrase that release 0.2.0 read from UTF-16 without a byte order mark', async () => {
    const fs = new MemoryFs();
    const littleEndian = Buffer.from('grün\r\n', 'utf16le');
    for (const content of [littleEndian, Buffer.from(littleEndian).swap16()]) {
      await putFile(fs, '/passphrase', content);
      const settings = { identityFile: '', passphraseFile: '/passphrase', passphrase: undefined };
      expect((await decryptionKeys(fs, settings)).passphrase?.reveal()).toBe('grün');
    }
  });

  it('are refused with an error that reveals no secret', async () => {
    const fs = new MemoryFs();
    await putFile(fs, '/empty', Buffer.from('\n'));
    await putFile(fs, '/recipient', Buffer.from(recipient));
    const refused = [
      encryptionKeys(fs, { ...NO_SETTINGS, recipients: [identity] }),
      encryptionKeys(fs, { ...NO_SETTINGS, recipients: [recipient.slice(0, -1)] }),
      encryptionKeys(fs, { ...NO_SETTINGS, recipients: [recipient], passphraseFile: '/empty' }),
      encryptionKeys(fs, { ...NO_SETTINGS, recipientsFile: '/empty' }),
      encryptionKeys(fs, { ...NO_SETTINGS, passphraseFile: '/empty' }),
      decryptionKeys(fs, { identityFile: '/recipient', passphraseFile: '', passphrase: '' }),
    ];
    const messages = (await Promise.allSettled(refused)).map((result) =>
      result.status === 'rejected' ? String(result.reason) : 'accepted',
    );
    expect(messages.join('\n')).not.toContain(identity);
    for (const message of messages) expect(message).toMatch(/^BackupKeyError: /);
  });
});
