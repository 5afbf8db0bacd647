/**
 * Reads and changes the user's file of contexts, `contexts.yaml`. A context gives a name to a
 * cluster's endpoints, certificates and user, so that `--context prod` replaces those flags. It can
 * also name the cluster's backups, and mark the cluster as read-only. Users may edit the file by
 * hand, so every setting is checked.
 */

import type { Stats } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Document, isMap } from 'yaml';
import { parseYaml } from '../../base/bounded-yaml.js';
import { decodeText } from '../../base/decode-text.js';
import { isPlainList, isPlainObject, type PlainValue } from '../../base/plain-value.js';
import { isErrno } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import {
  accessOfOthers,
  homeDirectory,
  userDirectory,
} from '../../base/platform/files/user-files.js';
import { replaceFile } from '../../base/platform/files/whole-file.js';
import {
  acquireDirectoryLock,
  type DirectoryLock,
  DirectoryLockedError,
} from '../../base/platform/locks/directory-lock.js';
import { Secret } from '../../base/secret.js';
import { shellWord } from '../../base/shell-word.js';
import { shownText } from '../../base/shown-key.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import { ADDRESS_FLAGS, CONNECTION_FLAGS, GLOBAL_FLAGS } from '../catalog/global-flags.js';
import { readConfigFile } from '../decoding/config-file.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../terminal/terminal.js';

/** The global flags that a context can hold. */
export const CONTEXT_SETTINGS = [...CONNECTION_FLAGS, 'password'] as const;
export const PROMETHEUS_CREDENTIALS = ['prometheus-token-file', 'prometheus-login-file'] as const;
/** Settings that name a file or a directory, and are not global flags. */
const FILE_SETTINGS = [
  'identity',
  'passphrase-file',
  'data-dir',
  'wal-dir',
  'kubeconfig',
  'encryption-provider-config',
  'prometheus-cacert',
  ...PROMETHEUS_CREDENTIALS,
] as const;
const PATH_SETTINGS: readonly string[] = ['cacert', 'cert', 'key', 'static-pod', ...FILE_SETTINGS];
/** Matches a path that begins with `~/`. It is stored like that, and expanded when it is read. */
export const IN_HOME = /^~[/\\]/;
/** The setting with the directories and bucket URLs that hold the cluster's backups. */
export const BACKUPS = 'backups';
export const READ_ONLY = 'read-only';
/** The type of each setting that is not a global flag. */
const OWN_KINDS = new Map<string, keyof typeof KINDS>([
  [READ_ONLY, 'bool'],
  [BACKUPS, 'locations'],
  ['prometheus', 'string'],
  ['prometheus-selector', 'string'],
  ...FILE_SETTINGS.map((setting) => [setting, 'string'] as const),
]);
const LOCK_ATTEMPTS = 600;
const LOCK_PAUSE_MILLIS = 50;

/** The settings of one context, named as the flags of `context set`. Paths are absolute. */
export type Context = Readonly<Record<string, string | boolean | readonly string[] | Secret>>;

interface CommandLine {
  readonly values: Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
}

/**
 * Returns the contexts that a word of a command line may have meant. No command accepts a name from
 * a broken file, so that gives none, and does not stop a command that needs no context.
 */
export function usableContexts(
  { flags, given }: { readonly flags: CommandLine['values']; readonly given: ReadonlySet<string> },
  { environment }: Terminal,
): Promise<ReadonlyMap<string, Context>> {
  return new ContextsFile({ values: flags, given }, environment).all().catch((error: unknown) => {
    if (error instanceof CommandFailure) return new Map();
    throw error;
  });
}

/**
 * All methods throw CommandFailure. Their messages never quote a setting's value, because it could
 * be a password.
 */
export class ContextsFile {
  readonly path: string;
  readonly #environment: Terminal['environment'];

  constructor({ values, given }: CommandLine, environment: Terminal['environment']) {
    const named = String(values['contexts-file'] ?? '');
    if (named === '' && given.has('contexts-file')) {
      throw badArguments('--contexts-file must not be empty', { hint: EMPTY_HINT });
    }
    this.path = named || join(userDirectory('config', environment), 'contexts.yaml');
    this.#environment = environment;
  }

  /** Returns all contexts; none if there is no file. */
  async all(): Promise<Map<string, Context>> {
    const found = await this.#status();
    if (found === undefined) return new Map();
    const file = await readConfigFile(this.path);
    const { contexts = '', ...others } = this.#mapping(file, 'the file');
    const [other] = Object.keys(others);
    if (other !== undefined) throw this.#invalid(`it must begin with "contexts:", not "${other}"`);
    const entries = Object.entries(this.#mapping(contexts, '"contexts"')).map(
      ([name, settings]) => [name, this.#context(name, settings)] as const,
    );
    // Whoever can change the file can redirect the user's commands and logins to another server.
    const hasPassword = entries.some(([, { password }]) => password !== undefined);
    const { reads, writes } = accessOfOthers(found.mode);
    if (found.isFile() && (writes || (reads && hasPassword))) {
      const reason = writes ? 'other users may change it' : 'other users may read its passwords';
      throw this.#invalid(reason, `chmod 600 ${shellWord(this.path)}`);
    }
    return new Map(entries);
  }

  async get(name: string): Promise<Context> {
    if (name === '') throw badArguments('--context must not be empty', { hint: EMPTY_HINT });
    const all = await this.all();
    const context = all.get(name);
    if (context !== undefined) return context;
    throw badArguments(`there is no context ${shownText(name)} in ${this.path}`, {
      hint:
        all.size > 0
          ? `there are: ${[...all.keys()].join(', ')}`
          : '"etcdkit context set" adds one',
    });
  }

  /**
   * Changes settings of a context, and keeps the rest of the file with its comments.
   * @param changes an undefined value removes the setting; undefined removes the context
   */
  async change(name: string, changes: Readonly<Partial<Context>> | undefined): Promise<void> {
    const problem = nameProblem(name);
    if (problem !== undefined) throw badArguments(problem);
    const lock = await this.#lock();
    try {
      await this.#rewrite(name, changes);
    } finally {
      await lock.release();
    }
  }

  /**
   * Locks the file's directory, so that two commands that change the file at the same time do not
   * overwrite each other's change.
   */
  async #lock(): Promise<DirectoryLock> {
    for (let attempt = 1; ; attempt++) {
      try {
        await nodeFs.makeDirectory(dirname(this.path), { recursive: true, mode: 0o700 });
        return await acquireDirectoryLock(dirname(this.path));
      } catch (error) {
        if (!(error instanceof DirectoryLockedError)) throw fileFailure('write', this.path, error);
        if (attempt === LOCK_ATTEMPTS)
          throw new CommandFailure(
            ExitCode.Error,
            `another process has locked the directory of ${shownText(this.path)}`,
          );
      }
      await sleep(LOCK_PAUSE_MILLIS);
    }
  }

  async #rewrite(name: string, changes: Readonly<Partial<Context>> | undefined): Promise<void> {
    // This throws if the present file is invalid or unsafe, so that such a file is not changed.
    await this.all();
    const old = await this.#status();
    const text = old === undefined ? '' : decodeText(await readFile(this.path));
    // Scalars stay text, so that a password such as 007 keeps its spelling.
    const document = parseYaml(text, { schema: 'failsafe', merge: true });
    if (document.errors.some(({ code }) => code === 'MULTIPLE_DOCS')) {
      throw this.#invalid('it has several documents');
    }
    if (!isMap(document.contents)) document.contents = document.createNode({}) as never;
    if (!isMap(document.get('contexts'))) document.set('contexts', document.createNode({}));
    if (changes === undefined) document.deleteIn(['contexts', name]);
    else {
      applyChanges(document, name, changes);
      // Refuse to write a context that could not be read back.
      this.#context(name, document.toJS({ maxAliasCount: -1 }).contexts[name]);
    }
    try {
      const options = old && { access: { uid: old.uid, gid: old.gid, mode: 0o600 } };
      const content = document.toString({ lineWidth: 0, collectionStyle: 'block' });
      await replaceFile(nodeFs, this.path, content, options);
    } catch (error) {
      throw fileFailure('write', this.path, error);
    }
  }

  #status(): Promise<Stats | undefined> {
    return stat(this.path).catch((error: unknown) => {
      if (isErrno(error, 'ENOENT')) return undefined;
      throw fileFailure('open', this.path, error);
    });
  }

  /** Checks the settings of one context as the file has them, and converts them. */
  #context(name: string, settings: PlainValue): Context {
    const problem = nameProblem(name);
    if (problem !== undefined) throw this.#invalid(problem);
    const context: Record<string, Context[string]> = {};
    for (const [setting, value] of Object.entries(this.#mapping(settings, `"${name}"`))) {
      context[setting] = this.#setting(name, setting, value);
    }
    if (!ADDRESS_FLAGS.some((setting) => context[setting])) {
      throw this.#invalid(`"${name}" needs endpoints`);
    }
    return withSeparatePassword(context);
  }

  /**
   * Checks and converts one setting of the context `name`. An unknown setting is refused, because a
   * misspelt `read-only` would otherwise leave the cluster writable.
   */
  #setting(name: string, setting: string, value: PlainValue): Context[string] {
    const globalFlag = CONTEXT_SETTINGS.find((each) => each === setting);
    const kind = globalFlag === undefined ? OWN_KINDS.get(setting) : GLOBAL_FLAGS[globalFlag].kind;
    if (kind === undefined) {
      const hint = `the settings are ${[...CONTEXT_SETTINGS, ...OWN_KINDS.keys()].join(', ')}`;
      throw this.#invalid(`"${name}" has the unknown setting "${setting}"`, hint);
    }
    const parsed = parsedValue(kind, value);
    if (parsed === undefined) throw this.#invalid(`${setting} of "${name}" must be ${KINDS[kind]}`);
    // `context list` prints the URL.
    if (setting === 'prometheus' && !isPublicUrl(String(parsed))) {
      throw this.#invalid(
        `prometheus of "${name}" must be an HTTP or HTTPS URL without a login or a query`,
        `credentials belong in ${PROMETHEUS_CREDENTIALS.join(' or ')}`,
      );
    }
    if (setting === BACKUPS && Array.isArray(parsed))
      return parsed.map((each) => (each.includes('://') ? each : this.#pathOf(each)));
    return isPath(setting, parsed) ? this.#pathOf(String(parsed)) : parsed;
  }

  /** Expands `~/`, and takes a relative path as relative to the directory of the contexts file. */
  #pathOf(text: string): string {
    const inHome = IN_HOME.test(text)
      ? join(homeDirectory(this.#environment), text.slice(2))
      : text;
    return resolve(dirname(this.path), inHome);
  }

  #mapping(value: PlainValue, what: string): Readonly<Record<string, PlainValue>> {
    if (value === null || value === '') return {};
    if (isPlainObject(value)) return value;
    throw this.#invalid(`${what} must be a mapping of names to values`);
  }

  #invalid(reason: string, hint?: string): CommandFailure {
    return new CommandFailure(ExitCode.InvalidInput, shownText(`${this.path}: ${reason}`), {
      hint,
    });
  }
}

/** Edits the settings of one context in the YAML document, and adds the context if it is new. */
function applyChanges(document: Document, name: string, changes: Readonly<Partial<Context>>): void {
  const path = ['contexts', name];
  if (!document.hasIn(path)) document.setIn(path, document.createNode({}));
  for (const [setting, value] of Object.entries(changes)) {
    if (value === undefined) document.deleteIn([...path, setting]);
    else if (value instanceof Secret) document.setIn([...path, setting], value.reveal());
    else document.setIn([...path, setting], Array.isArray(value) ? value : String(value));
  }
}

/**
 * Splits `user: NAME:PASSWORD` into two settings, so that this password is protected like any
 * other: `context list` hides it, and the file must not be readable by other users.
 */
function withSeparatePassword(context: Context): Context {
  if ('password' in context) return { ...context, password: new Secret(String(context.password)) };
  const [, user, password] = /^([^:]*):(.*)$/s.exec(String(context.user ?? '')) ?? [];
  return user !== undefined && password
    ? { ...context, user, password: new Secret(password) }
    : context;
}

/**
 * Whether the value of a setting is a path. `kubeconfig: none` is not: like `--kubeconfig none`, it
 * says that no kubeconfig is to be used.
 */
export function isPath(setting: string, value: Context[string]): boolean {
  return PATH_SETTINGS.includes(setting) && !(setting === 'kubeconfig' && value === 'none');
}

/** The types of settings, each with the words that an error uses for it. */
const KINDS = {
  bool: 'true or false',
  string: 'a text',
  strings: 'a list of addresses',
  locations: 'a directory or URL, or a list of them',
} as const;

/** Returns undefined if the value is not of that kind. */
function parsedValue(kind: keyof typeof KINDS, value: PlainValue): Context[string] | undefined {
  switch (kind) {
    case 'locations':
      return parsedLocations(isPlainList(value) ? value : [value]);
    case 'strings':
      return parsedEndpoints(isPlainList(value) ? value : [value]);
    case 'string':
      return typeof value === 'string' && value !== '' ? value : undefined;
    case 'bool':
      return typeof value === 'string' ? parsedBoolean(value) : undefined;
  }
}

function isPublicUrl(text: string): boolean {
  return /^https?:\/\/[^@?#]+$/i.test(text) && URL.canParse(text);
}

function parsedLocations(items: readonly PlainValue[]): string[] | undefined {
  const isValid = items.every((item) => typeof item === 'string' && item !== '');
  return isValid ? items.map(String) : undefined;
}

/** An item may hold several endpoints with commas between them. None may name another context. */
function parsedEndpoints(items: readonly PlainValue[]): string[] | undefined {
  const endpoints = items.flatMap((item) =>
    typeof item === 'string' ? item.split(',').map((each) => each.trim()) : '',
  );
  const isValid = (text: string) => /^\S+$/.test(text) && contextNameIn(text) === undefined;
  return endpoints.length > 0 && endpoints.every(isValid) ? endpoints : undefined;
}

function parsedBoolean(text: string): boolean | undefined {
  if (/^(true|yes|on)$/i.test(text)) return true;
  return /^(false|no|off)$/i.test(text) ? false : undefined;
}

/** Returns why a context cannot have this name, or undefined if it can. */
function nameProblem(name: string): string | undefined {
  if (contextNameIn(`context:${name}`) !== undefined) return undefined;
  return `the name ${shownText(name)} must begin with a letter, followed by letters, digits, ".", "_" or "-"`;
}
