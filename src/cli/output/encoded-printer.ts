import { extendDecoding } from '../decoding/decode-flags.js';
import type { ByteOptions } from './encoding-flags.js';
import { shownKey, shownValue } from './shown-value.js';
import { SimplePrinter } from './simple-printer.js';

/** Prints the format `simple` with the encodings that the user chose for keys and values. */
export class EncodedPrinter extends SimplePrinter {
  readonly #options: ByteOptions;

  constructor(options: ByteOptions) {
    super(false);
    // Whoever chooses an encoding for the values asks for their stored bytes.
    const showSecrets = options.showSecrets === true || options.valueEncoding !== 'auto';
    this.#options = extendDecoding(options, { showSecrets });
  }

  protected override key(key: Buffer): Buffer {
    return Buffer.from(shownKey(key, this.#options.keyEncoding));
  }

  protected override value(key: Buffer, value: Buffer): Buffer {
    return Buffer.from(shownValue(key, value, this.#options.valueEncoding, this.#options));
  }
}
