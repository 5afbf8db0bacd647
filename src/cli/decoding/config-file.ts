import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { LineCounter } from 'yaml';
import { parseYaml, plainContent } from '../../base/bounded-yaml.js';
import { errorMessage } from '../../base/errors.js';
import type { PlainValue } from '../../base/plain-value.js';
import { readPipe } from '../../base/platform/files/pipes.js';
import { ToolError } from '../../base/tool-error.js';
import { ConfigText, configTextOf, MAX_CONFIG_BYTES } from '../../tools/pods/config-text.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';

/**
 * Reads a file of etcd or Kubernetes that a user names, such as an EncryptionConfiguration or a pod's
 * manifest. It may be a pipe.
 * @throws CommandFailure
 */
export async function openConfigFile(path: string): Promise<ConfigText> {
  const bytes = await bytesOf(path);
  try {
    return new ConfigText(path, bytes);
  } catch (error) {
    if (!(error instanceof ToolError)) throw error;
    throw new CommandFailure(ExitCode.Error, error.message);
  }
}

/**
 * Reads a file of this program's own, with every scalar as a string. Unlike in Go, a repeated key is
 * an error, and a merge key (`<<`) overrides nothing.
 * @throws CommandFailure
 */
export async function readConfigFile(path: string): Promise<PlainValue> {
  const bytes = await bytesOf(path);
  const lineCounter = new LineCounter();
  const options = { lineCounter, schema: 'failsafe', merge: true, logLevel: 'silent' } as const;
  try {
    const text = configTextOf(bytes).replaceAll('\r', '\n');
    return plainContent(parseYaml(text, options), lineCounter);
  } catch (error) {
    throw new CommandFailure(ExitCode.Error, `${path}: ${errorMessage(error)}`);
  }
}

function bytesOf(path: string): Promise<Buffer> {
  return readPipe(path)
    .then((piped) => piped ?? buffer(createReadStream(path, { end: MAX_CONFIG_BYTES })))
    .catch((error: unknown) => {
      throw fileFailure('open', path, error);
    });
}
