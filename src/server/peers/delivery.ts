import { formatId } from '../../member/membership/member.js';
import { isLocalMessage, type Message, messageTypeName } from '../../raft/types.js';
import { DropLog } from './drop-log.js';
import type { PeerContext } from './peer-context.js';

/** Why a message was not passed to Raft. */
export type Refusal = 'other-history' | 'removed' | 'mismatch' | 'local' | 'overloaded';

/**
 * Checks the sender, the recipient and the type of messages from peers, and passes the accepted
 * messages to the receiver.
 */
export class Delivery {
  readonly #context: PeerContext;
  readonly #drops: DropLog;

  constructor(context: PeerContext) {
    this.#context = context;
    this.#drops = new DropLog(context.clock);
  }

  /**
   * Delivers a message.
   * @returns why it was refused; undefined if it was delivered
   */
  deliver(message: Message): Refusal | undefined {
    return this.refusal(message) ?? this.handOver(message);
  }

  /**
   * Delivers a message for which {@link refusal} returned undefined. If the receiver refuses it,
   * the message is dropped and counted. Drops are logged at most once a second.
   */
  handOver(message: Message): 'overloaded' | undefined {
    const { logger, metrics, receiver, localId } = this.#context;
    if (receiver.receive(message)) return undefined;
    const from = formatId(message.from);
    metrics.receivedFailures.with(from).inc();
    const drops = this.#drops.count();
    if (drops > 0) {
      logger.warn(
        'dropped internal Raft message since receiving buffer is full (overloaded network)',
        {
          'message-type': messageTypeName(message.type),
          'local-member-id': localId,
          from,
          'dropped-messages': drops,
        },
      );
    }
    return 'overloaded';
  }

  /**
   * Logs and returns the reason to refuse a message; returns undefined if the message is accepted.
   */
  refusal({ type, from, to }: Message): Refusal | undefined {
    const { logger, receiver, identity, localId } = this.#context;
    // This was logged when it became known.
    if (identity.history?.refuses(from) === true) return 'other-history';
    if (receiver.isRemoved(from)) {
      logger.warn('rejected Raft message from removed member', {
        'local-member-id': localId,
        'removed-member-id': formatId(from),
      });
      return 'removed';
    }
    if (to !== identity.memberId) {
      logger.warn('rejected Raft message to mismatch member', {
        'local-member-id': localId,
        'mismatch-member-id': formatId(to),
      });
      return 'mismatch';
    }
    if (!isLocalMessage(type)) return undefined;
    logger.warn('rejected local Raft message from remote peer', {
      'message-type': messageTypeName(type),
      'remote-peer-id': formatId(from),
    });
    return 'local';
  }
}
