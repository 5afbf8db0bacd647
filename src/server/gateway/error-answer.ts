import type { OutgoingHttpHeaders } from 'node:http';
import { GrpcCode, type RpcStatus, statusOf } from '../../protocol/proto/errors.js';
import type { GatewayReply } from './reply.js';

export const JSON_HEADERS: OutgoingHttpHeaders = { 'Content-Type': 'application/json' };

const HTTP_STATUS: Readonly<Record<GrpcCode, number>> = {
  [GrpcCode.OK]: 200,
  [GrpcCode.Canceled]: 499,
  [GrpcCode.Unknown]: 500,
  [GrpcCode.InvalidArgument]: 400,
  [GrpcCode.DeadlineExceeded]: 504,
  [GrpcCode.NotFound]: 404,
  [GrpcCode.AlreadyExists]: 409,
  [GrpcCode.PermissionDenied]: 403,
  [GrpcCode.ResourceExhausted]: 429,
  [GrpcCode.FailedPrecondition]: 400,
  [GrpcCode.Aborted]: 409,
  [GrpcCode.OutOfRange]: 400,
  [GrpcCode.Unimplemented]: 501,
  [GrpcCode.Internal]: 500,
  [GrpcCode.Unavailable]: 503,
  [GrpcCode.DataLoss]: 500,
  [GrpcCode.Unauthenticated]: 401,
};

/** Returns the HTTP status for a gRPC code. */
export function httpStatus(code: GrpcCode): number {
  return HTTP_STATUS[code];
}

/** Answers a request with the status of an error. */
export function sendError(reply: GatewayReply, error: unknown): void {
  const status = statusOf(error);
  const { code, message } = status;
  const headers =
    code === GrpcCode.Unauthenticated
      ? { ...JSON_HEADERS, 'WWW-Authenticate': message }
      : JSON_HEADERS;
  reply.send(httpStatus(code), headers, errorJson(status));
}

export function errorJson({ code, message }: RpcStatus): string {
  return JSON.stringify({ code, message });
}
