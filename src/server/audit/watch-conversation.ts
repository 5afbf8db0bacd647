import { etcdError, etcdErrorByMessage, GrpcCode } from '../../protocol/proto/errors.js';
import { fieldOf } from '../../protocol/proto/message-table.js';
import { readWatchAnswer, type WatchAnswer } from '../../protocol/proto/watch-answer.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';
import type { AuditLines, AuditLinesOptions } from './audit-line.js';
import type { AuditedCall } from './audited-call.js';
import type { AuditedStreamOptions, Conversation } from './conversation.js';
import {
  auditFields,
  bytesField,
  inMessage,
  membersOrNone,
  numberField,
  readFields,
} from './field-scan.js';

const CREATE = fieldOf('etcdserverpb.WatchRequest', 'create_request').tag;
const CANCEL = fieldOf('etcdserverpb.WatchRequest', 'cancel_request').tag;
const PROGRESS = fieldOf('etcdserverpb.WatchRequest', 'progress_request').tag;
const CANCEL_ID = fieldOf('etcdserverpb.WatchCancelRequest', 'watch_id').tag;
const CREATE_FIELDS = auditFields('etcdserverpb.WatchCreateRequest', {
  key: bytesField('key'),
  range_end: bytesField('range_end'),
  start_revision: numberField('start_revision'),
});

interface Question {
  readonly members: string;
  readonly started: number;
  readonly requestBytes: number;
}

/**
 * Logs a watch stream: one line for each watcher that is created, one for each watcher that the
 * client or the server cancels, and one for the end of the stream. Events and progress
 * notifications are not logged.
 */
export class WatchConversation implements Conversation {
  readonly #call: AuditedCall;
  readonly #lines: AuditLines;
  readonly #clock: AuditLinesOptions['clock'];
  /**
   * The create requests that have no response yet. The list is bounded, because the service ends a
   * stream that queues too many requests.
   */
  readonly #creations: Question[] = [];
  /**
   * Maps the id of each open watcher to the client's cancel request, or to undefined if the client
   * has not sent one.
   */
  readonly #watchers = new Map<bigint, Question | undefined>();
  #responseBytes = 0;

  constructor(call: AuditedCall, { lines, clock }: AuditedStreamOptions) {
    this.#call = call;
    this.#lines = lines;
    this.#clock = clock;
  }

  request(message: Buffer): void {
    const started = this.#clock.monotonicMillis();
    const requestBytes = message.length;
    membersOrNone(() => {
      const { creation, cancelledId } = readRequest(message);
      if (creation !== undefined) {
        this.#creations.push({ members: creation, started, requestBytes });
      } else if (cancelledId !== undefined && this.#watchers.has(cancelledId)) {
        this.#watchers.set(cancelledId, { members: '', started, requestBytes });
      }
      return '';
    });
  }

  response(message: Uint8Array, bytes: number): void {
    this.#responseBytes += bytes;
    const answer = readWatchAnswer(message);
    if (answer.created) this.#created(answer, bytes);
    else if (answer.canceled) this.#cancelled(answer, bytes);
  }

  end(code: GrpcCode): void {
    for (const creation of this.#creations.splice(0)) this.#write('create', creation, code);
    const { started } = this.#call;
    const members = `,"watchers":${this.#watchers.size}`;
    const stream = { members, started, requestBytes: 0, responseBytes: this.#responseBytes };
    this.#write('end', stream, code);
  }

  #created(answer: WatchAnswer, responseBytes: number): void {
    const creation = this.#creations.shift();
    if (creation === undefined) return;
    if (!answer.canceled) this.#watchers.set(answer.watchId, undefined);
    const told = answer.canceled ? '' : watchId(answer);
    const members = creation.members + told + revision(answer);
    const code = answer.canceled ? codeOf(answer) : GrpcCode.OK;
    this.#write('create', { ...creation, members, responseBytes }, code);
  }

  #cancelled(answer: WatchAnswer, responseBytes: number): void {
    const asked = this.#watchers.get(answer.watchId);
    this.#watchers.delete(answer.watchId);
    this.#write(
      'cancel',
      {
        members: watchId(answer) + revision(answer),
        started: asked?.started ?? this.#clock.monotonicMillis(),
        requestBytes: asked?.requestBytes ?? 0,
        responseBytes,
      },
      asked === undefined ? codeOf(answer) : GrpcCode.OK,
    );
  }

  #write(event: string, question: Question & { responseBytes?: number }, code: GrpcCode): void {
    if (!this.#lines.wants(code)) return;
    const { started, requestBytes, responseBytes = 0 } = question;
    const members = `,"event":"${event}"${question.members}`;
    this.#lines.write({ call: this.#call, started, members, requestBytes, responseBytes, code });
  }
}

interface WatchQuestion {
  creation?: string;
  cancelledId?: bigint;
}

/** Reads a WatchRequest. If it contains several requests, the last one counts. */
function readRequest(message: Buffer): WatchQuestion {
  const reader = new BinaryReader(message);
  let question: WatchQuestion = {};
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag === CREATE) {
      question = { creation: inMessage(reader, () => readFields(reader, CREATE_FIELDS)) };
    } else if (tag === CANCEL) {
      question = { cancelledId: inMessage(reader, () => readCancelledId(reader)) };
    } else {
      if (tag === PROGRESS) question = {};
      reader.skip(tag);
    }
  }
  return question;
}

function readCancelledId(reader: BinaryReader): bigint {
  let id = 0n;
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag === CANCEL_ID) id = reader.int64();
    else reader.skip(tag);
  }
  return id;
}

function watchId({ watchId: id }: WatchAnswer): string {
  return `,"watch_id":${id}`;
}

function revision({ revision: number }: WatchAnswer): string {
  return number === 0 ? '' : `,"revision":${number}`;
}

/** Returns the status code to log for a watcher that the server refused or cancelled. */
function codeOf({ compactRevision, reason }: WatchAnswer): GrpcCode {
  if (compactRevision > 0) return etcdError('Compacted').code;
  const status = /^rpc error: code = (\w+) desc = /.exec(reason)?.[1];
  for (const [name, code] of Object.entries(GrpcCode)) if (name === status) return code;
  return etcdErrorByMessage(reason)?.code ?? GrpcCode.Unknown;
}
