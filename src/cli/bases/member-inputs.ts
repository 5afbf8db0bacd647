import { isAbsolute, join, normalize, parse, resolve, sep } from 'node:path';
import { asBuffer } from '../../base/bytes.js';
import { isError } from '../../base/errors.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../base/platform/files/temporary-directory.js';
import type { ArchiveOptions } from '../../tools/sources/open/member-archive.js';
import { asDataDirectory, memberFormOf } from '../../tools/sources/open/member-form.js';
import { type Terminal, withErrorOutput } from '../terminal/terminal.js';

/**
 * The temporary data directories that a command reads in place of archives. Reports and suggested
 * commands must name what the user typed. So `cp1.tar.gz` is unpacked to `TEMPORARY/cp1.tar.gz`, and
 * `TEMPORARY/` is removed from all output, which keeps any quoting of the name right.
 */
export class MemberInputs {
  readonly #directories: TemporaryDirectory[] = [];
  readonly #replacements: [temporary: string, shown: string][] = [];

  get hasCopies(): boolean {
    return this.#directories.length > 0;
  }

  /** @throws ToolError */
  async open(name: string, options: ArchiveOptions): Promise<string> {
    const form = await memberFormOf(name);
    if (form === undefined) return name;
    const path = await asDataDirectory(name, form, () => this.#newPath(name), options);
    if (form === 'renamed member') this.#replacements.unshift([join(path, 'member'), path]);
    return path;
  }

  /** Returns a text without the paths of temporary directories. */
  shown(text: string): string {
    return this.#replacements.reduce((rest, [from, to]) => rest.replaceAll(from, () => to), text);
  }

  showOn(terminal: Terminal): Terminal {
    if (!this.hasCopies) return terminal;
    const shown = (content: string | Uint8Array): string | Uint8Array => {
      if (typeof content === 'string') return this.shown(content);
      const bytes = asBuffer(content);
      const hasPath = this.#directories.some(({ path }) => bytes.includes(path));
      return hasPath ? this.shown(bytes.toString()) : content;
    };
    const wrapped = withErrorOutput(terminal, (content) => terminal.error(shown(content)));
    wrapped.out = (content) => terminal.out(shown(content));
    return wrapped;
  }

  /** Removes the temporary paths from an error's message and hint. */
  correct(error: unknown): void {
    if (!isError(error) || !this.hasCopies) return;
    if (this.shown(error.message) !== error.message) error.message = this.shown(error.message);
    if ('hint' in error && typeof error.hint === 'string') error.hint = this.shown(error.hint);
  }

  async close(): Promise<void> {
    for (const directory of this.#directories) await directory.remove();
  }

  async #newPath(name: string): Promise<string> {
    const directory = await temporaryDirectory('etcdkit-source-');
    this.#directories.push(directory);
    // A name that begins with `..` would lead out of the temporary directory.
    const shown = isAbsolute(name) || normalize(name).startsWith('.') ? resolve(name) : name;
    const { root } = parse(shown);
    this.#replacements.push([resolve(directory.path) + sep, root]);
    return resolve(directory.path, shown.slice(root.length));
  }
}
