import type { LogFileOptions } from '../logging/log-file.js';
import { RotatingFile } from '../logging/rotating-file.js';
import type { AuditOutput } from './line-writer.js';

/** Only the owner may read the file, because it shows who accessed which keys. */
const FILE_MODE = 0o600;

/** @throws Error if the file cannot be opened */
export async function openAuditFile(options: LogFileOptions): Promise<AuditOutput> {
  const file = await RotatingFile.open({ ...options, mode: FILE_MODE });
  await file.finishLine();
  return { append: (text) => file.appendText(text), close: () => file.close() };
}
