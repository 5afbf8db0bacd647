import {
  headOf,
  type IdentifiedCall,
  type ResponseMessage,
  type RpcMethod,
  type UnaryHandler,
  type UnaryRecorder,
} from '../../protocol/grpc/transport.js';
import { GrpcCode, statusOf } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { AuditLines, type AuditLinesOptions, KnownCallers } from './audit-line.js';
import { type AuditQueue, AuditRefusal } from './audit-queue.js';
import { AuditedStream } from './audited-stream.js';
import { fieldEnd, MAX_EXCERPT_BYTES, putValueStart } from './excerpts.js';
import { membersOrNone, requestMembers } from './field-scan.js';
import { REQUEST_FIELDS, responseReader } from './method-fields.js';
import { txnMembers } from './txn-members.js';

/**
 * Maximum number of operations listed for a refused transaction, because such a transaction may
 * have more operations than the server allows.
 */
const MAX_REFUSED_OPERATIONS = 128;

/**
 * Wraps methods so that their requests are written to the audit log, in the order in which the
 * requests finish. The record of a request is queued before the response is sent.
 */
export function auditedMethods(
  methods: readonly RpcMethod[],
  options: AuditLinesOptions,
): RpcMethod[] {
  const callers = new KnownCallers();
  return methods.map((method): RpcMethod => {
    const { path, kind } = method;
    const lines = new AuditLines(path, { ...options, callers });
    if (kind === 'unary') {
      const handle = admitted(method.handle, options.queue);
      return { path, kind, handle, recorder: unaryRecorder(path, lines, options) };
    }
    const streamOptions = { ...options, lines };
    return {
      path,
      kind,
      handle: (stream) => new AuditedStream(stream, streamOptions).serve(method.handle),
    };
  });
}

/**
 * Delays a request until the audit log has room. Rejects with AuditRefusal if that takes too long.
 */
function admitted(handle: UnaryHandler, queue: AuditQueue): UnaryHandler {
  return (request, context) => {
    if (queue.hasRoom) return handle(request, context);
    return new Promise<void>((begin, refuse) => {
      queue.admit(begin, refuse);
    }).then(() => handle(request, context));
  };
}

function unaryRecorder(
  path: string,
  lines: AuditLines,
  { clock }: AuditLinesOptions,
): UnaryRecorder {
  const write = path === SERVICES.kv.txn.path ? txnWriter(lines) : fieldsWriter(path, lines);
  return {
    started: () => clock.monotonicMillis(),
    answered: answeredOf(path, lines, write),
    refused(call, request, started, error) {
      // The request was refused before it started, so it is not logged.
      if (error instanceof AuditRefusal) return;
      write(call, request, started, undefined, statusOf(error).code);
    },
  };
}

type Write = (
  call: IdentifiedCall,
  request: Buffer,
  started: number,
  response: ResponseMessage | undefined,
  code: GrpcCode,
) => void;

/**
 * Returns the recorder for successful calls. Puts and gets are the most frequent calls. If such a
 * request is short (not counting the value), the main thread only copies it, and the log thread
 * extracts the fields.
 */
function answeredOf(path: string, lines: AuditLines, write: Write): UnaryRecorder['answered'] {
  const { put, range } = SERVICES.kv;
  if (path === put.path) {
    return (call, request, started, response) => {
      const cut = putValueStart(request);
      const cutEnd = cut < 0 ? -1 : fieldEnd(request, cut);
      const isShortEnough = cutEnd >= 0 && request.length - cutEnd <= MAX_EXCERPT_BYTES;
      if (!isShortEnough) write(call, request, started, response, GrpcCode.OK);
      else lines.writeExcerpt(call, started, request, cut, cutEnd, response);
    };
  }
  if (path === range.path) {
    return (call, request, started, response) => {
      if (!lines.wants(GrpcCode.OK)) return;
      const { length } = request;
      if (length > MAX_EXCERPT_BYTES) write(call, request, started, response, GrpcCode.OK);
      else lines.writeExcerpt(call, started, request, length, length, response);
    };
  }
  return (call, request, started, response) => {
    write(call, request, started, response, GrpcCode.OK);
  };
}

function fieldsWriter(path: string, lines: AuditLines): Write {
  const requestFields = REQUEST_FIELDS.get(path) ?? [];
  const readResponse = responseReader(path);
  return (call, request, started, response, code) => {
    if (!lines.wants(code)) return;
    const members = requestMembers(request, requestFields);
    const responseMembers = response === undefined ? '' : readResponse(headOf(response));
    lines.write({
      call,
      started,
      members: members + responseMembers,
      requestBytes: request.length,
      responseBytes: response?.length ?? 0,
      code,
    });
  };
}

function txnWriter(lines: AuditLines): Write {
  const readResponse = responseReader(SERVICES.kv.txn.path);
  return (call, request, started, response, code) => {
    const limit = code === GrpcCode.OK ? Number.POSITIVE_INFINITY : MAX_REFUSED_OPERATIONS;
    let isReadOnly = lines.isRead;
    const members = membersOrNone(() => {
      const txn = txnMembers(request, limit);
      isReadOnly = txn.isReadOnly;
      return txn.members;
    });
    if (!lines.wants(code, isReadOnly)) return;
    const responseMembers = response === undefined ? '' : readResponse(headOf(response));
    lines.write({
      call,
      started,
      members: members + responseMembers,
      requestBytes: request.length,
      responseBytes: response?.length ?? 0,
      code,
    });
  };
}
