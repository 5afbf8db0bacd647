/** Counts the connections that a member has rejected, whatever the error and whoever the sender. */

import type { Incoming, Rejections } from '../../log-facts.js';
import { detached } from '../../server-log/record.js';

const MAX_SENDERS = 1000;
const PRIVATE_ADDRESS =
  /^(?:10\.|127\.|192\.168\.|169\.254\.|172\.(?:1[6-9]|2\d|3[01])\.|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.|::|f[cde])/;

export class RejectionCounter {
  readonly #ports = new Map<Incoming['port'], { count: number; readonly senders: Set<string> }>();

  add({ port, sender }: Incoming): void {
    if (sender === undefined) return;
    const tally = this.#ports.get(port) ?? { count: 0, senders: new Set<string>() };
    tally.count++;
    if (tally.senders.size < MAX_SENDERS && !tally.senders.has(sender))
      tally.senders.add(detached(sender));
    this.#ports.set(port, tally);
  }

  get all(): readonly Rejections[] {
    return [...this.#ports].map(([port, { count, senders }]) => ({
      port,
      count,
      senders: senders.size,
      publicSenders: [...senders].filter((sender) => !PRIVATE_ADDRESS.test(sender)).length,
      hasMoreSenders: senders.size === MAX_SENDERS,
    }));
  }
}
