import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { LogRotation } from '../config/log-rotation.js';
import { RotatingFile } from '../logging/rotating-file.js';
import type { AuditOutput } from './line-writer.js';

/** Only the owner may read the file, because it shows who accessed which keys. */
const FILE_MODE = 0o600;

export interface AuditFileOptions {
  readonly path: string;
  readonly rotation: LogRotation | undefined;
  readonly fs: Fs;
  readonly clock: Pick<Clock, 'wallMillis'>;
  readonly logger: Logger;
}

/** @throws Error if the file cannot be opened */
export async function openAuditFile(options: AuditFileOptions): Promise<AuditOutput> {
  const file = await RotatingFile.open({ ...options, mode: FILE_MODE });
  await file.finishLine();
  return { append: (text) => file.appendText(text), close: () => file.close() };
}
