import { base64Fault } from '../../../base/base64.js';
import { quoteGo } from '../../../base/go-format.js';
import { GrpcCode, type RpcStatus } from '../../proto/errors.js';
import type { HeaderField } from '../framing/hpack.js';
import { GZIP } from '../framing/message-prefix.js';
import type { CallMetadata } from '../transport.js';
import { NO_LENGTH } from './http2-stream.js';
import { compressedHeaders, RESPONSE_HEADERS, responseHeaders } from './response-headers.js';
import { parseTimeout } from './timeout.js';

/** Status of a request that is refused before it becomes a call. */
export interface Refusal {
  readonly httpStatus: number;
  readonly status: RpcStatus;
}

/** The headers of a request. Immutable: requests with the same headers share one object. */
export interface RequestHead {
  readonly fields: readonly HeaderField[];
  /** Whether the fields may start a request. Trailers, for example, may not. */
  readonly isRequest: boolean;
  /** `content-length`, or {@link NO_LENGTH}. */
  readonly contentLength: number;
  readonly path: string;
  /** Whether the content type contains `application/grpc`. etcd treats such a request as a call. */
  readonly looksLikeCall: boolean;
  readonly metadata: CallMetadata;
  /** The client's timeout in milliseconds; undefined if the client set no timeout. */
  readonly timeoutMillis: number | undefined;
  /** `grpc-encoding`; empty if the header is missing. */
  readonly encoding: string;
  /** Header block at the start of a response without messages. */
  readonly responseHeaders: Buffer;
  /** Header block at the start of a response with messages. */
  readonly messageHeaders: Buffer;
  readonly refusal: Refusal | undefined;
}

/** Header fields in order. If a name occurs several times, the first value is used. */
export class FieldMetadata implements CallMetadata {
  readonly #fields: readonly HeaderField[];

  constructor(fields: readonly HeaderField[]) {
    this.#fields = fields;
  }

  get(name: string): string | undefined {
    for (const field of this.#fields) {
      if (field.name === name) return field.value;
    }
    return undefined;
  }
}

/** Connection-specific headers of HTTP/1, which HTTP/2 forbids (RFC 9113, section 8.2.2). */
export const CONNECTION_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
]);

/**
 * A larger `content-length` is not compared with the body, which no handler accepts anyway. The
 * counter of every stream thus stays a small integer, for which V8 allocates nothing.
 */
const MAX_CHECKED_LENGTH = 2 ** 30 - 1;

const CONTENT_TYPE = 'application/grpc';
const PSEUDO_HEADERS: ReadonlySet<string> = new Set([':method', ':scheme', ':path', ':authority']);
/** The header names and values that Go's HTTP/2 library accepts (RFC 9113, section 8.2.1). */
const NAME = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const VALUE = /^[\t -~\u0080-\u00ff]*$/;

/** Reads a header list. Returns undefined if it is malformed; the stream must then be reset. */
export function readRequestHead(fields: readonly HeaderField[]): RequestHead | undefined {
  if (!isWellFormed(fields)) return undefined;
  const metadata = new FieldMetadata(fields);
  const contentType = metadata.get('content-type') ?? '';
  const subtype = contentSubtype(contentType);
  const encoding = metadata.get('grpc-encoding') ?? '';
  const startHeaders = subtype ? responseHeaders(subtype) : RESPONSE_HEADERS;
  const timeout = metadata.get('grpc-timeout');
  const parsedTimeout = timeout === undefined ? undefined : parseTimeout(timeout);
  const timeoutFault = typeof parsedTimeout === 'string' ? parsedTimeout : undefined;
  const timeoutMillis = typeof parsedTimeout === 'string' ? undefined : parsedTimeout;
  const malformed = malformedMetadata(fields, timeoutFault);
  const looksLikeCall = contentType.includes(CONTENT_TYPE);
  const contentLength = contentLengthOf(fields);
  return {
    fields,
    isRequest:
      contentLength !== undefined &&
      hasPseudoHeaders(metadata) &&
      // Like etcd's gRPC library, tolerate the other faults in a call.
      (looksLikeCall || isPlainRequest(fields)),
    contentLength: contentLength ?? NO_LENGTH,
    path: metadata.get(':path') ?? '',
    looksLikeCall,
    metadata,
    timeoutMillis,
    encoding,
    responseHeaders: startHeaders,
    messageHeaders: encoding === GZIP ? compressedHeaders(startHeaders, encoding) : startHeaders,
    refusal:
      subtype === undefined
        ? refuse(
            415,
            GrpcCode.InvalidArgument,
            `invalid gRPC request content-type ${quoteGo(contentType)}`,
          )
        : malformed !== undefined
          ? refuse(400, GrpcCode.Internal, malformed)
          : (wrongMethod(metadata.get(':method') ?? '') ?? noTimeLeft(timeoutMillis)),
  };
}

/**
 * Returns the head for `fields` if they differ from those of `known` only in the timeout, as the
 * calls of one method from one client do. Otherwise returns undefined.
 */
export function withOtherTimeout(
  known: RequestHead,
  fields: readonly HeaderField[],
): RequestHead | undefined {
  if (known.fields.length !== fields.length || known.refusal !== undefined) return undefined;
  let timeout: string | undefined;
  for (let at = 0; at < fields.length; at++) {
    const { name, value } = fields[at] as HeaderField;
    const before = known.fields[at] as HeaderField;
    if (name !== before.name) return undefined;
    if (name === 'grpc-timeout' && timeout === undefined) timeout = value;
    else if (value !== before.value) return undefined;
  }
  const timeoutMillis = timeout === undefined ? 0 : parseTimeout(timeout);
  if (typeof timeoutMillis === 'string' || timeoutMillis === 0) return undefined;
  return { ...known, fields, metadata: new FieldMetadata(fields), timeoutMillis };
}

/**
 * Returns the error text of Go's library for the last metadata value that cannot be parsed, or
 * undefined if all values are valid.
 * @param timeoutFault why `grpc-timeout` cannot be parsed; undefined if it can
 */
function malformedMetadata(
  fields: readonly HeaderField[],
  timeoutFault: string | undefined,
): string | undefined {
  let text: string | undefined;
  for (const { name, value } of fields) {
    if (name === 'grpc-timeout') {
      if (timeoutFault !== undefined) text = `malformed grpc-timeout: ${timeoutFault}`;
    } else if (name.endsWith('-bin')) {
      const fault = base64Fault(value);
      if (fault === undefined) continue;
      const quoted = quoteGo(Buffer.from(value, 'latin1'));
      text = `malformed binary metadata ${quoted} in header ${quoteGo(name)}: illegal base64 data at input byte ${fault}`;
    }
  }
  return text;
}

/** Checks the rules of RFC 9113, sections 8.2 and 8.3. */
function isWellFormed(fields: readonly HeaderField[]): boolean {
  let pseudoAllowed = true;
  const seen = new Set<string>();
  for (const { name, value } of fields) {
    if (!VALUE.test(value)) return false;
    if (name.startsWith(':')) {
      if (!pseudoAllowed || seen.has(name) || !PSEUDO_HEADERS.has(name)) return false;
      seen.add(name);
    } else {
      if (name === 'connection' || !NAME.test(name)) return false;
      pseudoAllowed = false;
    }
  }
  return true;
}

/** Whether the pseudo-headers that a request needs are there (RFC 9113, sections 8.3.1 and 8.5). */
function hasPseudoHeaders(metadata: CallMetadata): boolean {
  const method = metadata.get(':method');
  if (method === 'CONNECT') return metadata.get(':authority') !== undefined;
  return !!method && !!metadata.get(':scheme') && metadata.get(':path') !== undefined;
}

/** Whether the path is not empty and no header is connection-specific. */
function isPlainRequest(fields: readonly HeaderField[]): boolean {
  return fields.every(({ name, value }) => {
    if (name === ':path') return value !== '';
    return name === 'te' ? value.toLowerCase() === 'trailers' : !CONNECTION_HEADERS.has(name);
  });
}

/** Returns undefined if `content-length` is not a number, or is repeated with another value. */
function contentLengthOf(fields: readonly HeaderField[]): number | undefined {
  let length = NO_LENGTH;
  for (const { name, value } of fields) {
    if (name !== 'content-length') continue;
    if (!/^\d+$/.test(value) || (length !== NO_LENGTH && length !== Number(value)))
      return undefined;
    length = Number(value);
  }
  return length > MAX_CHECKED_LENGTH ? NO_LENGTH : length | 0;
}

/**
 * Returns the part of a content type after `application/grpc+` or `application/grpc;`. Returns an
 * empty string for `application/grpc` itself, and undefined for other types.
 */
function contentSubtype(contentType: string): string | undefined {
  const lower = contentType.toLowerCase();
  if (lower === CONTENT_TYPE) return '';
  if (!lower.startsWith(CONTENT_TYPE)) return undefined;
  const separator = lower[CONTENT_TYPE.length];
  return separator === '+' || separator === ';' ? lower.slice(CONTENT_TYPE.length + 1) : undefined;
}

/**
 * Refuses a timeout of 0. Otherwise the server would execute a write although the client no longer
 * waits for it.
 */
function noTimeLeft(timeoutMillis: number | undefined): Refusal | undefined {
  if (timeoutMillis !== 0) return undefined;
  return refuse(200, GrpcCode.DeadlineExceeded, 'context deadline exceeded');
}

function wrongMethod(method: string): Refusal | undefined {
  if (method === 'POST') return undefined;
  const text = `Received a HEADERS frame with :method ${quoteGo(method)} which should be POST`;
  return refuse(405, GrpcCode.Internal, text);
}

function refuse(httpStatus: number, code: GrpcCode, message: string): Refusal {
  return { httpStatus, status: { code, message } };
}
