import { errorMessage } from '../../base/errors.js';
import { CATALOGUE, type EtcdErrorName, NAME_BY_MESSAGE } from './error-catalogue.js';
import { GrpcCode } from './grpc-code.js';

export type { EtcdErrorName } from './error-catalogue.js';
export { GrpcCode } from './grpc-code.js';

/** An error with a gRPC code. `message` is the status message that the client receives. */
export class RpcError extends Error {
  readonly code: GrpcCode;

  constructor(code: GrpcCode, message: string) {
    super(message);
    this.name = 'RpcError';
    this.code = code;
  }
}

/** One of etcd's errors. Create it with {@link etcdError}. */
export class EtcdError extends RpcError {
  readonly reason: EtcdErrorName;

  constructor(reason: EtcdErrorName) {
    const [code, message] = CATALOGUE[reason];
    super(code, message);
    this.name = 'EtcdError';
    this.reason = reason;
  }
}

export function etcdError(name: EtcdErrorName): EtcdError {
  return new EtcdError(name);
}

/** Whether `error` is the given etcd error. */
export function isEtcdError(error: unknown, name: EtcdErrorName): error is EtcdError {
  return error instanceof EtcdError && error.reason === name;
}

/** The gRPC status that a client receives. */
export interface RpcStatus {
  readonly code: GrpcCode;
  readonly message: string;
}

/** An error whose own text is for the operator. Clients get `status` instead. */
export abstract class InternalError extends Error {
  abstract get status(): RpcStatus;
}

/**
 * Converts any error to a gRPC status. As in etcd, an error other than {@link RpcError} becomes
 * Unknown with its own text.
 */
export function statusOf(error: unknown): RpcStatus {
  if (error instanceof RpcError) return { code: error.code, message: error.message };
  if (error instanceof InternalError) return error.status;
  const message = errorMessage(error);
  return { code: GrpcCode.Unknown, message };
}

/** Returns the Go name of a gRPC code, for example `Unavailable`. */
export function grpcCodeName(code: number): string {
  const known = Object.entries(GrpcCode).find(([, each]) => each === code);
  return known?.[0] ?? `Code(${code})`;
}

/** Formats a gRPC status like Go: `rpc error: code = Unavailable desc = ...`. */
export function grpcErrorText({ code, message }: RpcStatus): string {
  return `rpc error: code = ${grpcCodeName(code)} desc = ${message}`;
}

/**
 * Returns the etcd error with this status message, if there is one. The code is not compared,
 * because several errors arrive as Unknown.
 */
export function etcdErrorByMessage(message: string): EtcdError | undefined {
  const name = NAME_BY_MESSAGE.get(message);
  return name === undefined ? undefined : new EtcdError(name);
}

/** Returns the result of a read, or undefined if its revision has been compacted. */
export async function unlessCompacted<Result>(read: Promise<Result>): Promise<Result | undefined> {
  try {
    return await read;
  } catch (error) {
    if (isEtcdError(error, 'Compacted')) return undefined;
    throw error;
  }
}
