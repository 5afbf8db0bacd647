import type { ClientRequest } from 'node:http';
import { HISTORY_PATH } from '../../protocol/net/peer-paths.js';
import type { PeerContext } from './peer-context.js';
import type { UrlPicker } from './url-picker.js';

/**
 * Tells a peer that this member has learned more of its history's id than it sent when their streams
 * began. The request consists of its headers. If it fails, the next stream carries the id.
 */
export class HistoryNotice {
  readonly #context: PeerContext;
  readonly #picker: UrlPicker;
  #request: ClientRequest | undefined;

  constructor(context: PeerContext, picker: UrlPicker) {
    this.#context = context;
    this.#picker = picker;
  }

  send(): void {
    const { clock, agents, headers, logger, dialTimeoutMillis, readTimeoutMillis } = this.#context;
    // An earlier notice is outdated.
    this.stop();
    const url = this.#picker.pick();
    const request = agents.request(url, {
      method: 'POST',
      path: HISTORY_PATH,
      headers,
      ownConnection: true,
    });
    this.#request = request;
    // A network that is down for longer than this also ends the streams.
    const timer = clock.setTimer(dialTimeoutMillis + readTimeoutMillis, () => request.destroy());
    request.on('close', () => timer.cancel());
    request.on('response', () => request.destroy());
    request.on('error', (error) => {
      timer.cancel();
      logger.debug('failed to send the id of the history', { url, error: String(error) });
    });
    request.end();
  }

  stop(): void {
    this.#request?.destroy();
  }
}
