import { GrpcCode } from '../../protocol/proto/errors.js';
import type { AuditLines, AuditLinesOptions } from './audit-line.js';
import type { AuditedCall } from './audited-call.js';
import type { AuditedStreamOptions, Conversation } from './conversation.js';
import { auditFields, countField, idField, requestMembers, responseMembers } from './field-scan.js';
import { HEADER } from './method-fields.js';

const REQUEST = auditFields('etcdserverpb.LeaseKeepAliveRequest', { ID: idField('lease') });
const RESPONSE = auditFields('etcdserverpb.LeaseKeepAliveResponse', {
  header: HEADER,
  TTL: countField('ttl_seconds'),
});

interface Renewal {
  readonly members: string;
  readonly started: number;
  readonly requestBytes: number;
}

/**
 * Logs a keep-alive stream: one line per renewal, and one for the end of the stream. Renewals are
 * answered one by one, in order.
 */
export class KeepAliveConversation implements Conversation {
  readonly #call: AuditedCall;
  readonly #lines: AuditLines;
  readonly #clock: AuditLinesOptions['clock'];
  /**
   * Renewals that have no response yet. The list is bounded, because the service ends a stream that
   * queues too many renewals.
   */
  readonly #open: Renewal[] = [];
  #responseBytes = 0;

  constructor(call: AuditedCall, { lines, clock }: AuditedStreamOptions) {
    this.#call = call;
    this.#lines = lines;
    this.#clock = clock;
  }

  request(message: Buffer): void {
    this.#open.push({
      members: `,"event":"keep_alive"${requestMembers(message, REQUEST)}`,
      started: this.#clock.monotonicMillis(),
      requestBytes: message.length,
    });
  }

  response(message: Uint8Array, bytes: number): void {
    this.#responseBytes += bytes;
    const renewal = this.#open.shift();
    if (renewal === undefined) return;
    this.#write(renewal, GrpcCode.OK, responseMembers(message, RESPONSE), bytes);
  }

  end(code: GrpcCode): void {
    for (const renewal of this.#open.splice(0)) this.#write(renewal, code);
    this.#lines.write({
      call: this.#call,
      started: this.#call.started,
      members: ',"event":"end"',
      requestBytes: 0,
      responseBytes: this.#responseBytes,
      code,
    });
  }

  #write(renewal: Renewal, code: GrpcCode, answerMembers = '', responseBytes = 0): void {
    this.#lines.write({
      ...renewal,
      call: this.#call,
      members: renewal.members + answerMembers,
      responseBytes,
      code,
    });
  }
}
