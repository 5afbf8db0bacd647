import { argumentText } from '../../base/argument-bytes.js';
import { startsWith } from '../../base/bytes.js';
import { shellWord } from '../../base/shell-word.js';

export interface RevertWordsOptions {
  /** Limits the command to this key. */
  readonly key?: Buffer | undefined;
  /** Whether `key` is a prefix. Default: false. */
  readonly isPrefix?: boolean | undefined;
  /** The flags with which it reaches the cluster. */
  readonly connection?: readonly string[] | undefined;
}

/** Returns the words of the command that takes revisions back. They are not quoted. */
export function revertWords(
  revisions: readonly number[],
  { key, isPrefix, connection = [] }: RevertWordsOptions = {},
): string[] {
  const runs: [first: number, last: number][] = [];
  for (const revision of [...new Set(revisions)].sort((a, b) => a - b)) {
    const run = runs.at(-1);
    if (run?.[1] === revision - 1) run[1] = revision;
    else runs.push([revision, revision]);
  }
  const list = runs.map(([first, last]) => (first === last ? first : `${first}..${last}`));
  const word = key === undefined ? '' : argumentText(key);
  const operand = word.startsWith('-') ? ['--', word] : [word];
  const only = word === '' ? [] : isPrefix ? operand : ['--exact', '--', word];
  return ['etcdkit', 'revert', `--rev=${list.join()}`, ...connection, ...only];
}

/** An undo consists of at most this many commands. */
const MAX_SCOPES = 100;

interface Scope {
  readonly key: Buffer;
  readonly isPrefix: boolean;
  readonly revisions: Set<number>;
}

/**
 * Builds the command that takes writes back. `revert` reads the history of its whole range, so a
 * restricted user gets one command for each permitted prefix.
 */
export class Undo {
  /** Whether a key was given to a lease, from which the undo has to take it. */
  takesLeased = false;
  readonly #scopes: Scope[] = [];
  readonly #mayRead: (prefix: Buffer) => Promise<boolean>;

  constructor(mayRead: (prefix: Buffer) => Promise<boolean>) {
    this.#mayRead = mayRead;
  }

  /** Called before keys are written, because afterwards the connection may be lost. */
  async prepare(keys: readonly { readonly key: Buffer }[]): Promise<void> {
    for (const { key } of keys) {
      if (this.#scopeOf(key) !== undefined) continue;
      // Bisects for the shortest readable prefix. Most users may read the empty one.
      let [low, high] = [0, this.#scopes.length < MAX_SCOPES ? key.length + 1 : 0];
      for (let length = 0; low < high; length = (low + high) >> 1) {
        if (await this.#mayRead(key.subarray(0, length))) high = length;
        else low = length + 1;
      }
      const isPrefix = low <= key.length;
      this.#scopes.push({ key: key.subarray(0, low), isPrefix, revisions: new Set() });
    }
  }

  add(key: Buffer, revision: number): void {
    this.#scopeOf(key)?.revisions.add(revision);
  }

  /** The last writes are taken back first, so that a renamed key always has a name. */
  command(flags: readonly string[] = []): string | undefined {
    const connection = this.takesLeased ? [...flags, '--take-leased'] : flags;
    const lines = this.#scopes
      .filter(({ revisions }) => revisions.size > 0)
      .map((scope) => revertWords([...scope.revisions], { ...scope, connection }))
      .map((words) => words.map(shellWord).join(' '));
    return lines.reverse().join(' && ') || undefined;
  }

  #scopeOf(key: Buffer): Scope | undefined {
    return this.#scopes.find((scope) =>
      scope.isPrefix ? startsWith(key, scope.key) : key.equals(scope.key),
    );
  }
}
