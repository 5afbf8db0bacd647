import type { ByteOptions } from './encoding-flags.js';
import { shownKey, shownValue } from './shown-value.js';
import { SimplePrinter } from './simple-printer.js';

/** Prints the format `simple` with the encodings that the user chose for keys and values. */
export class EncodedPrinter extends SimplePrinter {
  readonly #options: ByteOptions;

  constructor(options: ByteOptions) {
    super(false);
    this.#options = options;
  }

  protected override key(key: Buffer): Buffer {
    return Buffer.from(shownKey(key, this.#options.keyEncoding));
  }

  protected override value(key: Buffer, value: Buffer): Buffer {
    return Buffer.from(shownValue(key, value, this.#options.valueEncoding, this.#options));
  }
}
