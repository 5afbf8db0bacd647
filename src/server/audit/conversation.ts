import type { GrpcCode } from '../../protocol/proto/errors.js';
import type { AuditLines, AuditLinesOptions } from './audit-line.js';

export interface AuditedStreamOptions extends AuditLinesOptions {
  readonly lines: AuditLines;
}

/** Decides which messages of a stream are logged, and logs them. */
export interface Conversation {
  /** Called before a message is passed to the service. */
  request(message: Buffer): void;
  /**
   * Called before the service sends a message.
   * @param message the message; for a watch response, this may be only the part before the events
   * @param bytes length of the whole message
   */
  response(message: Uint8Array, bytes: number): void;
  /** Called when the stream has ended. */
  end(code: GrpcCode): void;
}
