import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** What a name in capitals stands for in a phrase. */
interface Placeholder {
  /** Returns the word for the corrected line, or undefined if the typed word is something else. */
  readonly read: (word: string) => string | undefined;
  /** Whether the word is recognized by its form. The phrase then applies only if it is there. */
  readonly isDistinct?: boolean;
}

const KINDS =
  /^(po|pods?|deploy|deployments?|svc|services?|cm|configmaps?|secrets?|ns|namespaces?|nodes?|rs|replicasets?|sts|statefulsets?|ds|daemonsets?|jobs?|cj|cronjobs?|ing|ingress(es)?|pvc?|persistentvolume(claim)?s?|sa|serviceaccounts?|crds?|(cluster)?rolebindings?|clusterroles?|networkpolic(y|ies))$/;

const ANY_WORD: Placeholder = { read: (word) => word };
/** Without the slash, the prefix `/app` would also select `/apple`. */
const FOLDER: Placeholder = { read: (word) => word.replace(/\/?\*?$/, '/') };

const PLACEHOLDERS: Readonly<Record<string, Placeholder>> = {
  KEY: { read: (word) => (existsSync(join(word, 'member/wal')) ? undefined : word) },
  /** Consul writes `@file`. */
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
