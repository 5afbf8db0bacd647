import type { IncomingMessage } from 'node:http';

/** Maximum length of the text, in bytes. The rest is ignored. */
const MAX_TEXT_BYTES = 64 * 1024;

/**
 * Reads a short body as text and truncates it at the limit.
 * @throws Error if the connection fails before the body is complete
 */
export function readText(message: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const finish = (): void => resolve(Buffer.concat(chunks).toString('utf8', 0, MAX_TEXT_BYTES));
    message.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      chunks.push(chunk);
      if (bytes < MAX_TEXT_BYTES) return;
      message.destroy();
      finish();
    });
    message.on('end', finish);
    message.on('error', reject);
  });
}
