import type { RpcError } from '../../protocol/proto/errors.js';
import type { CallContext } from '../call-context.js';
import type { ConnectionDiagnosis } from '../diagnosis.js';
import type { MessageCutter } from './message-decoder.js';

/** What is needed to start a call. */
export interface CallStart {
  /** Full name of the method, for example `/etcdserverpb.KV/Range`. */
  readonly path: string;
  /** Additional request headers, with names in lower case. */
  readonly metadata: Readonly<Record<string, string>>;
  readonly context: CallContext;
}

/** Receives the responses of a call. No method is called after `onClose`. */
export interface CallListener {
  onMessage(message: Buffer): void;
  /** Called for each part of a message, which shows that a slow link is not stalled. */
  readonly onData?: (() => void) | undefined;
  /** Saves memory in a transport that sees the parts of a message. */
  readonly cutter?: MessageCutter | undefined;
  /** Called when the call has ended; `error` is undefined for status OK. */
  onClose(error: RpcError | undefined): void;
}

/** An open call. */
export interface TransportCall {
  /** Address of the server, for log lines. */
  readonly peer: string;
  /** Sends a message, or drops it if the call has ended. */
  send(message: Uint8Array): void;
  /** Tells the server that no more messages will follow. */
  halfClose(): void;
  /** Cancels the call. `onClose` is not called. */
  cancel(): void;
  /**
   * Stops reading, so that flow control slows the server down. Data that was already read is still
   * delivered.
   */
  pause(): void;
  resume(): void;
}

/** Opens calls to a set of servers. */
export interface ClientTransport {
  /** Whether {@link close} was called. */
  readonly closed: boolean;
  /** Number of endpoints. */
  readonly endpointCount: number;
  /** How many connections have been made. While this stays the same, no server has restarted. */
  readonly connectionsMade?: number;
  /** A larger request is refused before it is sent. */
  readonly maxSendBytes: number;
  /**
   * Opens a call on the next ready connection. Waits if no connection is ready.
   * @throws CallError if the context ends first, the wait is too long or the transport is closed
   */
  open(start: CallStart, listener: CallListener): Promise<TransportCall>;
  /**
   * Resolves when an endpoint is connected.
   * @throws CallError in the same cases as {@link open}
   */
  ready(context: CallContext): Promise<void>;
  /** Returns what is wrong with the endpoints that are not connected. */
  diagnoses(): readonly ConnectionDiagnosis[];
  /** Ends all calls and connections. */
  close(): void;
}
