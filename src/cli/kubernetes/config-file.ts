import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';

const MAX_CONFIG_BYTES = 1024 * 1024;

/**
 * Reads a configuration file of Kubernetes, which may be a pipe.
 * @throws CommandFailure
 */
export async function readConfigFile(path: string): Promise<string> {
  const bytes = await buffer(createReadStream(path, { end: MAX_CONFIG_BYTES })).catch(
    (error: unknown) => {
      throw fileFailure('open', path, error);
    },
  );
  if (bytes.length > MAX_CONFIG_BYTES) {
    throw new CommandFailure(
      ExitCode.Error,
      `${path} is no configuration: it is larger than 1 MiB`,
    );
  }
  // Windows PowerShell writes UTF-16, which Kubernetes reads too.
  const isUtf16 = bytes[0] === 0xff && bytes[1] === 0xfe;
  return new TextDecoder(isUtf16 ? 'utf-16le' : 'utf-8').decode(bytes);
}
