import { argumentText } from '../../base/argument-bytes.js';

export interface RevertWordsOptions {
  /** Limits the command to this key. */
  readonly key?: Buffer | undefined;
  /** The flags with which it reaches the cluster. */
  readonly connection?: readonly string[] | undefined;
}

/** Returns the words of the command that takes revisions back. They are not quoted. */
export function revertWords(
  revisions: readonly number[],
  { key, connection = [] }: RevertWordsOptions = {},
): string[] {
  const runs: [first: number, last: number][] = [];
  for (const revision of [...new Set(revisions)].sort((a, b) => a - b)) {
    const run = runs.at(-1);
    if (run?.[1] === revision - 1) run[1] = revision;
    else runs.push([revision, revision]);
  }
  const list = runs.map(([first, last]) => (first === last ? first : `${first}..${last}`));
  const only = key === undefined ? [] : ['--exact', '--', argumentText(key)];
  return ['etcdkit', 'revert', `--rev=${list.join()}`, ...connection, ...only];
}
