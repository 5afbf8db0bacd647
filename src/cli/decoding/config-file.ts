import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import type { PlainValue } from '../../base/plain-value.js';
import { readPipe } from '../../base/platform/files/pipes.js';
import { ToolError } from '../../base/tool-error.js';
import { MAX_CONFIG_BYTES, parseConfig, type Scalars } from '../../tools/pods/config-text.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';

/**
 * Reads a configuration file that a user names, such as an EncryptionConfiguration or a pod's
 * manifest; see {@link parseConfig}. It may be a pipe.
 * @throws CommandFailure
 */
export async function readConfigFile(path: string, scalars?: Scalars): Promise<PlainValue> {
  return (await openConfigFile(path))(scalars);
}

/**
 * Reads such a file once, and returns a function that parses it.
 * @throws CommandFailure, as does that function
 */
export async function openConfigFile(path: string): Promise<(scalars?: Scalars) => PlainValue> {
  const bytes = await readPipe(path)
    .then((piped) => piped ?? buffer(createReadStream(path, { end: MAX_CONFIG_BYTES })))
    .catch((error: unknown) => {
      throw fileFailure('open', path, error);
    });
  return (scalars) => {
    try {
      return parseConfig(path, bytes, scalars);
    } catch (error) {
      if (!(error instanceof ToolError)) throw error;
      throw new CommandFailure(ExitCode.Error, error.message);
    }
  };
}
