import { toUtf8 } from '../../../base/decode-text.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { Secret } from '../../../base/secret.js';
import { loadKeyPair, type UsableKeyPair } from '../key-pair.js';

/** Reads a whole file. */
export type ReadFile = (path: string) => Promise<Buffer>;

/** The file contents at the last read, and the key pair created from them. */
interface Loaded {
  readonly certificate: Buffer;
  readonly key: Secret<Buffer>;
  readonly pair: UsableKeyPair;
}

/**
 * Provides a certificate and its key. Their files are read for each connection, so the files can be
 * replaced at any time.
 */
export class CertificateSource {
  readonly certFile: string;
  readonly keyFile: string;
  readonly readFile: ReadFile;
  #current: Loaded | undefined;
  #loading: Promise<UsableKeyPair> | undefined;
  /** The next read, which starts when the current one has finished. */
  #next: Promise<UsableKeyPair> | undefined;

  constructor(certFile: string, keyFile: string, readFile: ReadFile) {
    this.certFile = certFile;
    this.keyFile = keyFile;
    this.readFile = readFile;
  }

  /**
   * Returns the current key pair. If the files are unchanged, returns the same object as before.
   * Calls that arrive during a read all wait for the next read, because the read in progress may
   * return outdated contents.
   * @throws Error with Go's text if a file cannot be read or key and certificate do not match
   */
  load(): Promise<UsableKeyPair> {
    if (this.#loading === undefined) return this.#begin();
    const begin = (): Promise<UsableKeyPair> => {
      this.#next = undefined;
      return this.#begin();
    };
    this.#next ??= this.#loading.then(begin, begin);
    return this.#next;
  }

  #begin(): Promise<UsableKeyPair> {
    const loading = this.#load().finally(() => {
      if (this.#loading === loading) this.#loading = undefined;
    });
    this.#loading = loading;
    return loading;
  }

  async #load(): Promise<UsableKeyPair> {
    // Read the certificate before the key: if both files are missing, Go reports the certificate.
    const certificate = await readNamed(this.readFile, this.certFile);
    const key = await readNamed(this.readFile, this.keyFile);
    const current = this.#current;
    if (current?.certificate.equals(certificate) && current.key.reveal().equals(key))
      return current.pair;
    const pair = loadKeyPair(certificate, key);
    this.#current = { certificate, key: new Secret(key), pair };
    return pair;
  }
}

/**
 * Reads a file with certificates or keys. PEM may be in UTF-16 or have a byte order mark.
 * @throws Error with Go's text, for example `open PATH: no such file or directory`
 */
export async function readNamed(readFile: ReadFile, path: string): Promise<Buffer> {
  try {
    return toUtf8(await readFile(path));
  } catch (error) {
    throw new Error(fileErrorText('open', path, error), { cause: error });
  }
}
