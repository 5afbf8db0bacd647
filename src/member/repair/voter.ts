import type { MemoryStorage } from '../../raft/memory-storage.js';
import type { RawNode } from '../../raft/raw-node.js';
import type { StorageAppend } from '../../raft/ready.js';
import { type Message, MessageType } from '../../raft/types.js';
import type { WalWriter } from '../../storage/wal/writer.js';
import { AppendQueue } from '../raft-loop/append-queue.js';

const ANSWERED: ReadonlySet<MessageType> = new Set([
  MessageType.Heartbeat,
  MessageType.PreVote,
  MessageType.Vote,
]);

export interface VoterParts {
  /** Raft on the member's log, with an empty configuration, so that it never campaigns. */
  readonly node: RawNode;
  readonly storage: MemoryStorage;
  readonly wal: WalWriter;
  readonly send: (messages: readonly Message[]) => void;
  readonly onFatal: (error: unknown) => void;
}

/**
 * The part of Raft that needs no database: it votes and answers heartbeats. A cluster that has lost
 * another member can thus still have the leader from which the state comes.
 */
export class Voter {
  readonly #parts: VoterParts;
  readonly #appends: AppendQueue;

  constructor(parts: VoterParts) {
    this.#parts = parts;
    this.#appends = new AppendQueue({
      wal: parts.wal,
      storage: parts.storage,
      stateMachine: { saveSnapshot: () => Promise.reject(new Error('a voter has no snapshots')) },
      onSaved: (appends) => this.#report(appends),
      onFatal: parts.onFatal,
    });
  }

  /** `NONE` if no leader is known. */
  get leader(): bigint {
    return this.#parts.node.raft.core.lead;
  }

  get term(): number {
    return this.#parts.node.raft.core.term;
  }

  /** Ignores the messages that would change the log or start an election. */
  receive(message: Message): void {
    if (!ANSWERED.has(message.type)) return;
    this.#parts.node.step(message);
    this.#takeReady();
  }

  tick(): void {
    this.#parts.node.tick();
    this.#takeReady();
  }

  /** Waits for the write in progress. */
  settle(): Promise<void> {
    return this.#appends.settle();
  }

  #takeReady(): void {
    const { node, send } = this.#parts;
    while (node.hasReady()) {
      const { messages, append } = node.ready();
      send(messages);
      if (append !== undefined) this.#appends.push(append);
    }
    this.#appends.write(true);
  }

  #report(appends: readonly StorageAppend[]): void {
    const { node, storage, send } = this.#parts;
    for (const append of appends) {
      if (append.hardState !== undefined) storage.setHardState(append.hardState);
      send(node.appendDone(append));
    }
    this.#takeReady();
  }
}
