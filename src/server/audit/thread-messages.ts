import type { LogRotation } from '../config/log-rotation.js';
import type { AuditProgress } from './audit-queue.js';

/** Settings with which the log thread is started. */
export interface AuditThreadSettings {
  readonly path: string;
  readonly rotation: LogRotation | undefined;
}

/** Requests to the log thread. */
export type AuditThreadQuestion =
  | { readonly kind: 'write'; readonly chunks: readonly Uint8Array[]; readonly from: number }
  | { readonly kind: 'close' };

/**
 * Messages from the log thread: one message after startup, one response per request, and errors for
 * the server's log.
 */
export type AuditThreadMessage =
  | { readonly kind: 'opened' }
  | { readonly kind: 'written'; readonly progress: AuditProgress }
  | { readonly kind: 'closed' }
  | { readonly kind: 'failed'; readonly reason: string }
  | {
      readonly kind: 'log';
      readonly message: string;
      readonly fields: Readonly<Record<string, string>>;
    };
