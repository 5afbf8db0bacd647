import { argumentText } from '../../base/argument-bytes.js';
import { startsWith } from '../../base/bytes.js';
import { etcdkitLine } from '../../base/command-variables.js';

/*
 * Builds the `etcdkit revert --rev=...` command that is printed after a write, with which the user
 * can take that write back.
 */

export interface RevertWordsOptions {
  /** Limits the command to this key. */
  readonly key?: Buffer | undefined;
  /** Whether `key` is a prefix. Default: false. */
  readonly isPrefix?: boolean | undefined;
  /** The connection flags that the command needs. */
  readonly connection?: readonly string[] | undefined;
}

/** Returns the arguments of `etcdkit` that take revisions back. They are not quoted. */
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
  const prefixFlag = word.endsWith('/') ? [] : ['--prefix'];
  const only = word === '' ? [] : isPrefix ? [...prefixFlag, ...operand] : ['--exact', '--', word];
  return ['revert', `--rev=${list.join()}`, ...connection, ...only];
}

/**
 * Maximum number of prefixes that get an undo command of their own (see {@link Undo}). One last
 * command without a prefix covers all remaining keys.
 */
const MAX_SCOPES = 100;

/** A prefix or a single key that the user may read, with the revisions that have written there. */
interface Scope {
  readonly key: Buffer;
  readonly isPrefix: boolean;
  readonly revisions: Set<number>;
}

/**
 * Collects the revisions of a write. `revert` reads the history of its whole range of keys, which
 * etcd refuses to a user who may read only some prefixes. Such a user gets one command for each
 * permitted prefix, joined by `&&`. Everybody else gets a single command.
 */
export class Undo {
  /** Whether a write has attached a key to a lease. The undo then needs `--take-leased`. */
  takesLeased = false;
  readonly #scopes: Scope[] = [];
  readonly #mayRead: (prefix: Buffer) => Promise<boolean>;

  constructor(mayRead: (prefix: Buffer) => Promise<boolean>) {
    this.#mayRead = mayRead;
  }

  /**
   * Finds a readable prefix for each key. That asks the server, so it is done before the keys are
   * written: if the connection is lost afterwards, the undo can still be printed.
   */
  async prepare(keys: readonly { readonly key: Buffer }[]): Promise<void> {
    for (const { key } of keys) {
      if (this.#scopeOf(key) !== undefined) continue;
      // A binary search for the shortest prefix of the key that the user may read. It tries the
      // empty prefix first, because most users may read everything.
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

  has(revision: number): boolean {
    return this.#scopes.some(({ revisions }) => revisions.has(revision));
  }

  /**
   * Returns the command, or undefined if nothing was written. The last writes are taken back first,
   * so that the undo of a rename restores the old key before it deletes the new one.
   */
  command(flags: readonly string[] = []): string | undefined {
    const connection = this.takesLeased ? [...flags, '--take-leased'] : flags;
    const lines = this.#scopes
      .filter(({ revisions }) => revisions.size > 0)
      .map((scope) => revertWords([...scope.revisions], { ...scope, connection }))
      .map((words) => etcdkitLine(words));
    return lines.reverse().join(' && ') || undefined;
  }

  #scopeOf(key: Buffer): Scope | undefined {
    return this.#scopes.find((scope) =>
      scope.isPrefix ? startsWith(key, scope.key) : key.equals(scope.key),
    );
  }
}
