/**
 * Commands declare what other tools call them in phrases such as `rmdir FOLDER => FOLDER --prefix`
 * (see `phrase.ts`). A word in capitals is a placeholder for something that the user types. Most
 * accept any word. This file has those that demand a certain form, or that convert the word.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** What a name in capitals stands for in a phrase. */
interface Placeholder {
  /** Returns the word for the corrected line, or undefined if the typed word is something else. */
  readonly read: (word: string) => string | undefined;
  /**
   * Whether the placeholder accepts only words of a certain form, such as a number. A phrase with
   * such a placeholder is not suggested unless the user has typed a word of that form.
   */
  readonly isDistinct?: boolean;
}

/** The common kinds of Kubernetes objects, as kubectl spells and abbreviates them. */
const KINDS =
  /^(po|pods?|deploy|deployments?|svc|services?|cm|configmaps?|secrets?|ns|namespaces?|nodes?|rs|replicasets?|sts|statefulsets?|ds|daemonsets?|jobs?|cj|cronjobs?|ing|ingress(es)?|pvc?|persistentvolume(claim)?s?|sa|serviceaccounts?|crds?|(cluster)?rolebindings?|clusterroles?|networkpolic(y|ies))$/;

const ANY_WORD: Placeholder = { read: (word) => word };
/**
 * A path that becomes a prefix. It gets a slash at its end, because the prefix `/app` would also
 * select `/apple`.
 */
const FOLDER: Placeholder = { read: (word) => word.replace(/\/?\*?$/, '/') };

const PLACEHOLDERS: Readonly<Record<string, Placeholder>> = {
  /** Any word except the path of a member's data directory. */
  KEY: { read: (word) => (existsSync(join(word, 'member/wal')) ? undefined : word) },
  /** The name of a file, without the `@` that Consul puts before it. */
  FILE: { read: (word) => word.replace(/^@/, '') },
  FOLDER,
  NEW_FOLDER: FOLDER,
  NUMBER: distinct(/^\d+$/),
  SECONDS: distinct(/^\d+$/),
  REV: distinct(/^\d+$/),
  KIND: distinct(KINDS),
  SNAPSHOT: distinct(/\.(db|snap|snapshot)(\.gz|\.zst)?$/),
  /** `/app/*`, which becomes a prefix. */
  GLOB: { isDistinct: true, read: (word) => /^([^*?]*)\*$/.exec(word)?.[1] },
  /** Any other glob, which becomes a regular expression. */
  PATTERN: {
    isDistinct: true,
    read: (word) => (/\*.|\?/.test(word) ? globExpression(word) : undefined),
  },
  /** The URL of a bucket, or a directory that exists. */
  BACKUPS: {
    isDistinct: true,
    read: (word) => (word.includes('://') || existsSync(`${word}/.`) ? word : undefined),
  },
};

export function placeholderOf(name: string): Placeholder {
  return PLACEHOLDERS[name] ?? ANY_WORD;
}

/** Splits kubectl's `deployment/web` into two words. */
export function splitObject(word: string): string[] {
  const parts = word.split('/');
  return parts.length === 2 && parts[1] !== '' && KINDS.test(parts[0] ?? '') ? parts : [word];
}

function distinct(form: RegExp): Placeholder {
  return { isDistinct: true, read: (word) => (form.test(word) ? word : undefined) };
}

function globExpression(glob: string): string {
  const escaped = glob.replace(/[\\^$.+()|{}]/g, '\\$&');
  return `^${escaped.replaceAll('?', '.').replaceAll('*', '.*')}$`;
}
