import { type LogRotation, parseRotation } from './log-rotation.js';
import type { Settings } from './settings.js';

/** Value of `--audit-log` for standard output. */
export const STDOUT = '-';

/** Settings of the audit log, a feature that etcd does not have. */
export interface AuditConfig {
  /** A path or {@link STDOUT}; undefined: no audit log. */
  readonly output: string | undefined;
  /** Whether reads are logged, too. */
  readonly reads: boolean;
  readonly rotation: LogRotation | undefined;
}

/**
 * @throws Error if rotation is configured without a file, or if the rotation parameters are invalid
 */
export function parseAudit(settings: Settings): AuditConfig {
  const output = settings.get('audit-log') || undefined;
  const rotation = settings.get('audit-log-rotation-config-json');
  if (rotation !== '' && (output === undefined || output === STDOUT)) {
    throw new Error('--audit-log-rotation-config-json requires a file path as --audit-log');
  }
  return {
    output,
    reads: settings.get('audit-log-reads'),
    rotation: rotation === '' ? undefined : parseRotation(rotation),
  };
}
