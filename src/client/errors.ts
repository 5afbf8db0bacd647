import { errorMessage } from '../base/errors.js';
import { quoteGo } from '../base/go-format.js';
import {
  EtcdError,
  type EtcdErrorName,
  etcdErrorByMessage,
  GrpcCode,
  grpcErrorText,
  isEtcdError,
  RpcError,
} from '../protocol/proto/errors.js';
import { type ConnectionDiagnosis, diagnosisText } from './diagnosis.js';

/** Options of {@link CallError}. */
export interface CallErrorDetails {
  /** The caller's deadline passed or its signal was aborted. */
  readonly contextEnded?: boolean;
  /** The server certainly did not process the request, so even a write can be repeated. */
  readonly unprocessed?: boolean;
  /** No endpoint connected within the time that a call may wait, so a retry would not help. */
  readonly unreachable?: boolean;
  /** What is known about the connections that the call waited for. */
  readonly diagnoses?: readonly ConnectionDiagnosis[];
}

/** A failure that the client detected: deadline, cancellation, connection or protocol. */
export class CallError extends RpcError {
  readonly contextEnded: boolean;
  readonly unprocessed: boolean;
  readonly unreachable: boolean;
  readonly diagnoses: readonly ConnectionDiagnosis[];

  constructor(code: GrpcCode, message: string, details: CallErrorDetails = {}) {
    super(code, message);
    this.name = 'CallError';
    this.contextEnded = details.contextEnded ?? false;
    this.unprocessed = details.unprocessed ?? false;
    this.unreachable = details.unreachable ?? false;
    this.diagnoses = details.diagnoses ?? [];
  }
}

/**
 * A watch has missed events, because they were compacted. Read the keys again, then watch from the
 * revision of that read plus one.
 */
export class CompactedError extends EtcdError {
  /** The first revision whose events are still available. */
  readonly compactRevision: number;

  constructor(compactRevision: number) {
    super('Compacted');
    this.name = 'CompactedError';
    this.compactRevision = compactRevision;
  }
}

/**
 * The cluster no longer has the history that a watch has seen: it was restored from a backup, or
 * another cluster has taken its place. Discard what was learned from it and read the keys again.
 */
export class RollbackError extends RpcError {
  constructor(message: string) {
    super(GrpcCode.DataLoss, message);
    this.name = 'RollbackError';
  }

  static lowerRevision(seen: number, current: number): RollbackError {
    return new RollbackError(`the cluster has gone back from revision ${seen} to ${current}`);
  }

  static otherHistory(revision: number): RollbackError {
    return new RollbackError(`the cluster now has another history up to revision ${revision}`);
  }

  static otherCluster(seen: bigint, current: bigint): RollbackError {
    const ids = `its id has changed from ${seen.toString(16)} to ${current.toString(16)}`;
    return new RollbackError(`the cluster now has another history: ${ids}`);
  }
}

/** A lease has expired or was revoked, so the keys attached to it are gone. */
export class LeaseLostError extends Error {
  readonly lease: bigint;

  constructor(lease: bigint) {
    super(`the lease ${lease.toString(16)} is lost`);
    this.name = 'LeaseLostError';
    this.lease = lease;
  }
}

/**
 * The options of the client are invalid: no endpoints, or size limits that contradict each other.
 * etcdctl exits with 2.
 */
export class ClientConfigError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'ClientConfigError';
  }
}

/** Returns an RpcError unchanged, and wraps any other error in an RpcError with code Internal. */
export function toRpcError(error: unknown): RpcError {
  if (error instanceof RpcError) return error;
  return new CallError(GrpcCode.Internal, errorMessage(error));
}

/** Creates the error for a deadline that has passed. */
export function deadlineError(diagnoses: readonly ConnectionDiagnosis[] = []): CallError {
  return new CallError(GrpcCode.DeadlineExceeded, 'context deadline exceeded', {
    contextEnded: true,
    diagnoses,
  });
}

/** Creates the error for a call that the caller cancelled. */
export function canceledError(): CallError {
  return new CallError(GrpcCode.Canceled, 'context canceled', { contextEnded: true });
}

/** Creates the error for a call whose client is closed. */
export function closingError(): CallError {
  return new CallError(GrpcCode.Canceled, 'grpc: the client connection is closing');
}

/** Creates the error for a call that waited too long for a connection. */
export function unreachableError(diagnoses: readonly ConnectionDiagnosis[]): CallError {
  const [first] = diagnoses;
  const problem = first === undefined ? 'no endpoint answers' : diagnosisText(first);
  return new CallError(
    GrpcCode.Unavailable,
    `connection error: desc = ${quoteGo(first?.cause ?? `transport: Error while dialing: ${problem}`)}`,
    { unreachable: true, diagnoses },
  );
}

/**
 * Errors that etcd's client does not convert to its own error values (etcd:
 * api/v3rpc/rpctypes/error.go).
 */
const NOT_IN_CLIENT_LOOKUP: ReadonlySet<EtcdErrorName> = new Set<EtcdErrorName>([
  'WatchCanceled',
  'InvalidClientAPIVersion',
  'PermissionNotGiven',
  'TimeoutWaitAppliedIndex',
  'Canceled',
  'DeadlineExceeded',
  'ContextCanceled',
  'ContextDeadlineExceeded',
  'ProposalDropped',
  'RaftStopped',
  'NotPrimaryLessor',
  'TimeoutLeaderTransfer',
  'UnknownMethod',
  'NoPasswordUser',
  'VerifyOnly',
  'PasswordTooLong',
]);

/** The messages of {@link RollbackError}, with which our gRPC proxy cancels watches. */
const ROLLBACK_TEXT = /^the cluster (has gone back from revision|now has another history)/;

/** Returns a status code that a server sent, or Unknown if gRPC does not define it. */
export function knownCode(code: number): GrpcCode {
  return Object.values(GrpcCode).find((known) => known === code) ?? GrpcCode.Unknown;
}

/** Returns the error for a gRPC status from the server. */
export function errorFromStatus(code: GrpcCode, message: string): RpcError {
  const known = etcdErrorByMessage(message);
  if (known !== undefined && !NOT_IN_CLIENT_LOOKUP.has(known.reason)) return known;
  if (ROLLBACK_TEXT.test(message)) return new RollbackError(message);
  return new RpcError(code, message);
}

/**
 * Converts a reason string in Go's format, such as `rpc error: code = Unknown desc = ...`, to an
 * error.
 */
export function errorFromReason(reason: string): RpcError {
  return errorFromStatus(GrpcCode.Unknown, reason.replace(/^rpc error: code = \w+ desc = /, ''));
}

/** Returns the text that etcdctl prints after `Error: `. */
export function errorText(error: unknown): string {
  if (error instanceof EtcdError || error instanceof RollbackError) return error.message;
  if (error instanceof CallError && error.contextEnded) return error.message;
  if (error instanceof RpcError) return grpcErrorText(error);
  return errorMessage(error);
}

/** Returns the text that etcd's own client logs, including why it has no connection. */
export function logText(error: RpcError): string {
  const cause = diagnosesOf(error).find((diagnosis) => diagnosis.cause !== undefined)?.cause;
  if (cause === undefined) return grpcErrorText(error);
  const description = `latest balancer error: connection error: desc = ${quoteGo(cause)}`;
  return grpcErrorText(new RpcError(error.code, description));
}

/** Returns the message of an error as one line, with the reasons why there was no connection. */
export function diagnosedMessage(error: unknown): string {
  const reasons = diagnosesOf(error).map(diagnosisText).join('; ');
  return reasons === '' ? errorMessage(error) : `${errorMessage(error)}: ${reasons}`;
}

/** Returns the connection diagnoses of an error; the list may be empty. */
export function diagnosesOf(error: unknown): readonly ConnectionDiagnosis[] {
  return error instanceof CallError ? error.diagnoses : [];
}

/** Whether the user may not make a call, or the server lacks it. */
export function isRefusedCall(error: unknown): boolean {
  if (error instanceof RpcError && error.code === GrpcCode.Unimplemented) return true;
  return isEtcdError(errorFromReason(errorText(error)), 'PermissionDenied');
}

/** Returns undefined in place of an error for which {@link isRefusedCall} holds. */
export function unlessRefused<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (isRefusedCall(error)) return undefined;
    throw error;
  });
}
