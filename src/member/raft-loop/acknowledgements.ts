import { type Message, MessageType } from '../../raft/types.js';

/**
 * Drops an acknowledgement if the next message makes it redundant. Acknowledging an entry also
 * acknowledges all entries before it.
 */
export function withoutOutdated(messages: readonly Message[]): readonly Message[] {
  if (messages.length < 2) return messages;
  const kept: Message[] = [];
  for (const message of messages) {
    const previous = kept.at(-1);
    if (previous !== undefined && isIncluded(previous, message)) kept.pop();
    kept.push(message);
  }
  return kept;
}

function isIncluded(earlier: Message, later: Message): boolean {
  return (
    earlier.type === MessageType.AppResp &&
    later.type === MessageType.AppResp &&
    !earlier.reject &&
    !later.reject &&
    earlier.to === later.to &&
    earlier.term === later.term &&
    earlier.index <= later.index
  );
}
