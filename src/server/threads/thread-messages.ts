import type { MessagePort } from 'node:worker_threads';
import type { LogFields } from '../../base/logger.js';
import type { ForwardedMethod } from '../../protocol/grpc/threads/forwarding-transport.js';
import type { KeepAliveOptions } from '../../protocol/grpc/transport-options.js';
import type { ThreadTls } from './thread-tls.js';

/** Startup settings of a connection thread. */
export interface ConnectionThreadSettings {
  readonly methods: readonly ForwardedMethod[];
  readonly maxReceiveBytes: number;
  readonly maxConcurrentStreams: number;
  /** The memory of all clients of the server, in bytes. */
  readonly budgetBytes: number;
  readonly keepAlive: KeepAliveOptions;
  /** Undefined if clients do not use TLS. */
  readonly tls: ThreadTls | undefined;
  /** Whether TLS connections also serve requests other than gRPC calls. */
  readonly servesHttp: boolean;
  /** One 32-bit number: how many bytes of records the main thread has read, modulo 2^32. */
  readonly readBytes: SharedArrayBuffer;
}

/**
 * A message to a connection thread. An ArrayBuffer contains records; see `grpc/threads/records.ts`.
 */
export type ToConnectionThread =
  | ArrayBuffer
  | {
      readonly kind: 'connection';
      readonly id: number;
      /** The connection's file descriptor. The connection thread must close it. */
      readonly descriptor: number;
      /** Bytes that were already read from the connection. */
      readonly head: Uint8Array | undefined;
      /** Whether a TLS handshake comes next. */
      readonly isSecure: boolean;
    }
  | { readonly kind: 'break'; readonly id: number }
  | { readonly kind: 'close'; readonly graceMillis: number };

/** The client of an HTTP connection that the main thread serves through a connection thread. */
export interface HttpClient {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  /** The client's verified certificate (DER). */
  readonly certificate: Uint8Array | undefined;
}

/** A message from a connection thread. */
export type FromConnectionThread =
  | ArrayBuffer
  | { readonly kind: 'gone'; readonly id: number }
  | { readonly kind: 'http'; readonly port: MessagePort; readonly client: HttpClient }
  | {
      readonly kind: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields: LogFields | undefined;
    }
  | { readonly kind: 'closed' };
