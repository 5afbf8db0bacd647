/** The account of what the intake has not read. */

import { counted } from '../../../base/counted.js';

/** Further files are only counted. */
const MAX_REMEMBERED_FILES = 1000;
const MAX_FILES_WITHOUT_ETCD = 10_000;
const MAX_LISTED_FILES = 10;

export class Account {
  /** The files of other programs. */
  skippedFiles = 0;
  /** Omissions that leave no doubt about the result, such as the future of `journalctl -f`. */
  readonly remarks: string[] = [];
  /** The files in directories and archives that are empty, or have no line of etcd. */
  readonly filesWithoutEtcd: string[] = [];
  readonly #reasons = new Map<string, string>();
  #forgotten = 0;

  /** Notes a file that may have lines of etcd which the rules do not get. */
  addUnread(source: string, reason: string): void {
    if (this.#reasons.has(source)) return;
    if (this.#reasons.size < MAX_REMEMBERED_FILES) this.#reasons.set(source, reason);
    else this.#forgotten++;
  }

  addWithoutEtcd(source: string): void {
    if (this.filesWithoutEtcd.length < MAX_FILES_WITHOUT_ETCD) this.filesWithoutEtcd.push(source);
  }

  get unreadCount(): number {
    return this.#reasons.size + this.#forgotten;
  }

  get unreadSources(): readonly string[] {
    return [...this.#reasons.keys()];
  }

  get unreadTexts(): readonly string[] {
    const listed = [...this.#reasons].slice(0, MAX_LISTED_FILES);
    const more = this.unreadCount - listed.length;
    return [
      ...listed.map(([source, reason]) => `${source === '-' ? 'the log' : source}: ${reason}`),
      ...(more > 0 ? [`${counted(more, 'more file')} that could not be read`] : []),
    ];
  }
}
