import { quoteGo } from '../../base/go-format.js';
import { plainText, shownKey } from '../../base/shown-key.js';
import type { LeaseTimeToLiveResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SimplePrinter } from './simple-printer.js';

/**
 * Prints the format `simple` on a terminal. Text is printed unchanged. Data with bytes that the
 * terminal could interpret is printed as a quoted string with escapes.
 */
export class TerminalPrinter extends SimplePrinter {
  constructor() {
    super(false);
  }

  override leaseTimeToLive(response: LeaseTimeToLiveResponse, withKeys: boolean): Buffer {
    const keys = response.keys.map((key) => this.key(key));
    return super.leaseTimeToLive({ ...response, keys }, withKeys);
  }

  protected override key(key: Buffer): Buffer {
    return Buffer.from(shownKey(key, 'text'));
  }

  protected override value(_key: Buffer, value: Buffer): Buffer {
    return plainText(value) === undefined ? Buffer.from(quoteGo(value)) : value;
  }
}
