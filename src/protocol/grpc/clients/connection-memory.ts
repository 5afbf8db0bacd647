import type { ClientAccount } from './client-account.js';

/**
 * The memory of one holder that knows its totals, such as a connection. Passes the changes of the
 * totals to the client's account.
 */
export class ConnectionMemory {
  readonly #account: ClientAccount;
  #streamBytes = 0;
  #bufferedBytes = 0;

  constructor(account: ClientAccount) {
    this.#account = account;
  }

  /**
   * @param bufferedBytes unfinished requests and queued responses
   * @param streamBytes the open streams themselves
   */
  set(bufferedBytes: number, streamBytes = 0): void {
    if (streamBytes === this.#streamBytes && bufferedBytes === this.#bufferedBytes) return;
    this.#account.hold(streamBytes - this.#streamBytes);
    this.#streamBytes = streamBytes;
    const change = bufferedBytes - this.#bufferedBytes;
    this.#bufferedBytes = bufferedBytes;
    this.#account.holdBuffered(change);
  }
}
