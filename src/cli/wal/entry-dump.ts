import { argumentBytes } from '../../base/argument-bytes.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { decodeEntryContent, type EntryContent } from '../../tools/wal/decode-entry.js';
import { withoutSecrets } from '../../tools/wal/hidden-secrets.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { entryJson, entryRow, marksText, type ShownEntry } from './entry-rows.js';
import { type Line, LineBatch } from './line-batch.js';
import { StreamDecoder } from './stream-decoder.js';

/** Formats an entry, without a line break at the end. Returns undefined to leave the entry out. */
export type EntryText = (entry: ShownEntry, content: EntryContent) => string | undefined;

interface EntryDumpOptions {
  readonly terminal: Terminal;
  readonly write: (content: string | Uint8Array) => Promise<void>;
  readonly asJson: boolean;
  readonly decoding: DecodeOptions;
  /** Returns an entry as text without a line break at its end, or undefined to leave it out. */
  readonly entryText: (entry: ShownEntry, content: EntryContent) => Line | undefined;
}

/**
 * Prints whole entries, for `dump-logs` and `wal grep`. If the user has named a decoder program,
 * each entry is sent to it, and its answer is printed with the entry.
 */
export class EntryDump {
  readonly #options: EntryDumpOptions;
  readonly #lines: LineBatch;
  #decoder: StreamDecoder | undefined;

  constructor(options: EntryDumpOptions) {
    this.#options = options;
    this.#lines = new LineBatch(options.write);
  }

  /** @param command the command line of the program that `--stream-decoder` names */
  startDecoder(command: string): void {
    this.#decoder = new StreamDecoder(command, this.#options.terminal);
  }

  /**
   * Prints an entry. The caller must wait for the promise before the next call.
   * @throws CommandFailure if the decoder ended
   */
  take(entry: ShownEntry, content: EntryContent): Promise<void> | undefined {
    if (this.#decoder !== undefined) return this.#takeDecoded(entry, this.#decoder);
    const text = this.#options.entryText(entry, content);
    return text === undefined ? undefined : this.#lines.add(text);
  }

  /**
   * Writes the buffered lines and ends the decoder.
   * @throws CommandFailure if the decoder failed
   */
  async end(): Promise<void> {
    await this.#lines.flush();
    await this.#decoder?.end(this.#options.terminal);
  }

  /** Writes the buffered lines and stops the decoder. Also used after a failed dump. */
  async close(): Promise<void> {
    this.#decoder?.kill();
    await this.#lines.flush();
  }

  async #takeDecoded(entry: ShownEntry, decoder: StreamDecoder): Promise<void> {
    const { asJson } = this.#options;
    const content = decodeEntryContent(entry);
    const row = (): string => entryRow(entry, withoutSecrets(content, this.#options.decoding));
    const answer = await decoder.decode(entry.data);
    if (answer === undefined) {
      // etcd-dump-logs prints the row before it reads the decoder's answer, so its output ends with
      // the row and `EOF`.
      if (!asJson) await this.#lines.add(`${row()}EOF`);
      await this.end();
      const text = 'the stream decoder ended before the last entry';
      throw new CommandFailure(ExitCode.Error, text);
    }
    const { status, data } = answer;
    if (!asJson) {
      await this.#addBytes(`${row()}\t${status}\t${data}${marksText(entry)}`);
      return;
    }
    const json = entryJson(entry, content, this.#options.decoding)
      .requiredString('decoder_status', status)
      .requiredString('decoded_data', data);
    await this.#addBytes(json.toString());
  }

  /**
   * Adds a line that keeps the bytes of a decoder's answer unchanged, even if they are not UTF-8.
   */
  #addBytes(line: string): Promise<void> | undefined {
    return this.#lines.add((text) => text.addBytes(argumentBytes(line)));
  }
}
