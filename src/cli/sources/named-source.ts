/**
 * Turns a source that the user has named, and the flags for unpacking it, into a request for
 * `openSource`. Notices and progress of the opening go to the terminal.
 */
import type { DecryptionKeys } from '../../tools/encryption/encryption-keys.js';
import type { SourceOptions, SourceRequest } from '../../tools/sources/open/open-source.js';
import type { OutputFormat } from '../output/output-format.js';
import { progressDisplay } from '../reading.js';
import type { Terminal } from '../terminal/terminal.js';
import { decryptionKeysOf } from './key-flags.js';
import type { UnpackFlags } from './source-flags.js';

/** How a command reads its sources. */
export interface SourceInput extends Pick<SourceOptions, 'state' | 'readsRevisions'> {
  readonly terminal: Terminal;
  readonly flags: UnpackFlags & { readonly 'wal-dir'?: string };
  readonly format: OutputFormat;
}

/** Returns the options of `openSource` that follow from the flags and the terminal. */
export function sourceOptions({ terminal, flags, format, ...chosen }: SourceInput): SourceOptions {
  // The decryption keys are read at most once, because their file may be a pipe.
  let keys: Promise<DecryptionKeys> | undefined;
  return {
    ...chosen,
    walDirectory: flags['wal-dir'] || undefined,
    maxBytes: flags['max-unpacked-bytes'],
    decryptionKeys: () => (keys ??= decryptionKeysOf(flags, terminal)),
    onNotice: noticesOn(terminal),
    onProgress: progressDisplay(terminal, format),
  };
}

/** Returns a listener that prints the notices of an operation on stderr. */
export function noticesOn(terminal: Terminal): (line: string) => void {
  return (line) => terminal.error(`${line}\n`);
}

/** Returns the request for a source that the user has named. */
export function namedSource(name: string, input: SourceInput): SourceRequest {
  return { ...sourceOptions(input), location: name };
}
