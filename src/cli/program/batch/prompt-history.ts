/**
 * The history of the interactive prompt of `batch`, which the arrow keys recall. It is saved in a
 * file between sessions. Lines that may contain a password are neither recalled nor saved.
 */

import { appendFile, chmod, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isErrno } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isAllowed, unlessMissing } from '../../../base/platform/files/places.js';
import { accessOfOthers, userDirectory } from '../../../base/platform/files/user-files.js';
import { replaceFile } from '../../../base/platform/files/whole-file.js';
import { hasUrlSecret } from '../../../base/url-secrets.js';
import type { Terminal } from '../../terminal/terminal.js';

/**
 * Number of lines that are recalled. When the file has grown to more than twice this number, only
 * this many of its newest lines are kept.
 */
const MAX_LINES = 1_000;
const MAX_LINE_LENGTH = 4_096;

/**
 * Patterns of lines that may contain a secret. They are matched against the raw text and allow for
 * abbreviations, so that they also catch a mistyped line, which cannot be parsed.
 */
const SECRETS = [
  // --password, --auth-jwt-token
  /(^|\s)-\S*(pas+w|token)/i,
  // --passphrase, which is meant as the secret itself
  /(^|\s)-\S*pas+phrase[=\s]/i,
  // --user NAME:PASSWORD and -u NAME:PASSWORD
  /(^|\s)-\S*use?r[=\s]+('[^']*|"[^"]*|\S*):/,
  /(^|\s)-u.*:/,
  // user add NAME:PASSWORD, and a password as a further argument
  /(^|\s)us(er?)?\s.*:/,
  /(^|\s)us(er?)?\s+(add|passwd)\s+\S+\s+[^\s-]/,
  // A put whose key or value speaks of a secret
  /(^|\s)pu?t?\s.*(passw|pwd|secret|token|credential)/i,
];

/** Whether a line stays out of the history: it may have a password, or begins with a space. */
export function isPrivateLine(line: string): boolean {
  if (line.length > MAX_LINE_LENGTH || line.startsWith(' ')) return true;
  return hasUrlSecret(line) || SECRETS.some((pattern) => pattern.test(line));
}

/**
 * The lines that were typed at this and earlier prompts, in a file that only the user can read. If
 * the file cannot be used, there is one warning, and the history lasts only for this session.
 */
export class PromptHistory {
  /** The newest first. */
  #lines: string[] = [];
  readonly #terminal: Terminal;
  readonly #path: string;
  #hasFailed = false;

  private constructor(terminal: Terminal) {
    this.#terminal = terminal;
    this.#path = join(userDirectory('state', terminal.environment), 'history');
  }

  static async open(terminal: Terminal): Promise<PromptHistory> {
    const history = new PromptHistory(terminal);
    await history.#read().catch((error: unknown) => {
      if (!isErrno(error, 'ENOENT')) history.#giveUp(error);
    });
    return history;
  }

  get lines(): readonly string[] {
    return this.#lines;
  }

  /**
   * Adds a line that the user has typed.
   * @param isCommand whether the line begins with a known command. Any other line may be a password
   *   that was typed at the wrong moment, so it can be recalled but is not saved in the file.
   */
  async add(line: string, isCommand: boolean): Promise<void> {
    if (isPrivateLine(line) || line === this.#lines[0]) return;
    this.#lines = [line, ...this.#lines].slice(0, MAX_LINES);
    if (!isCommand || this.#hasFailed) return;
    try {
      await nodeFs.makeDirectory(dirname(this.#path), { recursive: true, mode: 0o700 });
      const old = await stat(this.#path).catch(unlessMissing);
      // Not for a device: users link the file to /dev/null.
      if (old?.isFile() && accessOfOthers(old.mode).reads)
        await isAllowed(chmod(this.#path, 0o600));
      await appendFile(this.#path, `${line}\n`, { mode: 0o600 });
    } catch (error) {
      this.#giveUp(error);
    }
  }

  async #read(): Promise<void> {
    const all = (await readFile(this.#path, 'utf8')).split('\n').filter((line) => line !== '');
    const kept = all.slice(-MAX_LINES);
    this.#lines = kept.toReversed();
    if (all.length > 2 * MAX_LINES) await replaceFile(nodeFs, this.#path, `${kept.join('\n')}\n`);
  }

  #giveUp(error: unknown): void {
    this.#hasFailed = true;
    this.#terminal.error(
      `Warning: no history is saved: ${fileErrorText('open', this.#path, error)}\n`,
    );
  }
}
