import { Http2Code } from '../../protocol/grpc/framing/frames.js';
import { GrpcCode, type RpcError } from '../../protocol/proto/errors.js';
import { CallError, errorFromStatus, knownCode } from '../errors.js';
import type { Headers } from './http2/client-stream.js';

/**
 * Reads `grpc-status` from headers or trailers. Returns undefined if it is missing, 'ok' for OK,
 * otherwise the error.
 */
export function statusFromHeaders(headers: Headers): RpcError | 'ok' | undefined {
  const text = headers['grpc-status'];
  if (typeof text !== 'string') return undefined;
  const code = Number(text);
  if (code === GrpcCode.OK) return 'ok';
  const message = headers['grpc-message'];
  return errorFromStatus(
    knownCode(code),
    typeof message === 'string' ? percentDecode(message) : '',
  );
}

/** Decodes the percent encoding of `grpc-message`. Malformed escapes are kept. */
export function percentDecode(text: string): string {
  if (!text.includes('%')) return Buffer.from(text, 'latin1').toString('utf8');
  const latin1 = text.replace(/%([0-9a-f]{2})/gi, (_escape, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return Buffer.from(latin1, 'latin1').toString('utf8');
}

const BY_HTTP_STATUS: Readonly<Record<number, GrpcCode>> = {
  400: GrpcCode.Internal,
  401: GrpcCode.Unauthenticated,
  403: GrpcCode.PermissionDenied,
  404: GrpcCode.Unimplemented,
  429: GrpcCode.Unavailable,
  502: GrpcCode.Unavailable,
  503: GrpcCode.Unavailable,
  504: GrpcCode.Unavailable,
};

/** Returns the error for a response without `grpc-status` whose HTTP status is not 200. */
export function errorFromHttpStatus(status: number): CallError {
  return new CallError(
    BY_HTTP_STATUS[status] ?? GrpcCode.Unknown,
    `unexpected HTTP status code received from server: ${status}`,
  );
}

const BY_RESET_CODE: Readonly<Record<number, GrpcCode>> = {
  [Http2Code.RefusedStream]: GrpcCode.Unavailable,
  [Http2Code.Cancel]: GrpcCode.Canceled,
  [Http2Code.EnhanceYourCalm]: GrpcCode.ResourceExhausted,
  [Http2Code.InadequateSecurity]: GrpcCode.PermissionDenied,
};

/**
 * Returns the error for a stream that ended without a status. The code REFUSED_STREAM means that
 * the server has not processed the request. Streams above the last stream id of a GOAWAY end with
 * this code too.
 */
export function errorFromReset(code: number, responded: boolean): CallError {
  return new CallError(
    BY_RESET_CODE[code] ?? GrpcCode.Internal,
    `stream terminated by RST_STREAM with error code: ${resetName(code)}`,
    { unprocessed: code === Http2Code.RefusedStream && !responded },
  );
}

const RESET_NAMES: readonly string[] = [
  'NO_ERROR',
  'PROTOCOL_ERROR',
  'INTERNAL_ERROR',
  'FLOW_CONTROL_ERROR',
  'SETTINGS_TIMEOUT',
  'STREAM_CLOSED',
  'FRAME_SIZE_ERROR',
  'REFUSED_STREAM',
  'CANCEL',
  'COMPRESSION_ERROR',
  'CONNECT_ERROR',
  'ENHANCE_YOUR_CALM',
  'INADEQUATE_SECURITY',
  'HTTP_1_1_REQUIRED',
];

function resetName(code: number): string {
  return RESET_NAMES[code] ?? String(code);
}
