/**
 * Finds etcd's arguments in the command of a unit or a container. A wrapper that `wrappers.ts` could
 * not follow can change any setting, so settings that pass through one have a gap.
 */

import type { Variable, Word } from '../../../pods/written.js';
import { commandsIn, expanded, type Launch } from './launch.js';
import { NO_SCRIPTS, SHELL, scriptIn, type Unwrapped, unwrapped } from './wrappers.js';

interface ServerCommand extends Pick<Launch, 'program' | 'words'> {
  readonly gaps: readonly string[];
}

const ETCD_IMAGE = /(^|[/-])(etcd|etcdkit)(-(amd64|arm|arm64|ppc64le|s390x|fips))?([:@]|$)/;

export function wrapperGap(wrapper: string): string {
  return `what ${wrapper} does before it starts etcd`;
}

/** Returns undefined unless the command is etcd itself. */
export function directServer({ words }: Unwrapped): ServerCommand | undefined {
  const named = serverIn(words);
  return named?.at === 0 ? { ...named.server, gaps: [] } : undefined;
}

/** Returns undefined if nothing suggests that the command starts etcd. */
export function wrappedServer(
  words: readonly Word[],
  variables: readonly Variable[],
): ServerCommand | undefined {
  const program = words[0]?.text ?? '';
  const shellAt = words.findIndex(({ text }) => SHELL.test(text));
  const named = serverIn(words);
  const server = shellAt < 0 ? named?.server : serverInScript(words.slice(shellAt), variables);
  const gaps = [wrapperGap(shellAt < 0 ? program : 'its shell script')];
  if (server !== undefined) return { ...server, gaps };
  const hasSettings = variables.some(({ name }) => /^ETCD_(NAME$|DATA_DIR$|LISTEN_)/.test(name));
  const isEtcdScript = /etcd[^/]*\.sh$/.test(words[shellAt + 1]?.text ?? '');
  return hasSettings || isEtcdScript ? { program: 'etcd', words: [], gaps } : undefined;
}

/** @param entrypoint empty if that of the image is used */
export async function serverOfContainer(
  image: string,
  entrypoint: readonly Word[],
  args: readonly Word[],
  variables: readonly Variable[],
): Promise<(ServerCommand & Pick<Launch, 'variables' | 'hasShell'>) | undefined> {
  const first = args[0]?.text ?? '-';
  const usesImageCommand = entrypoint.length === 0 && (first.startsWith('-') || first === 'serve');
  const words = [...entrypoint, ...args];
  const inner = await unwrapped({ words, variables }, NO_SCRIPTS);
  // The paths of a container are resolved without a working directory.
  const direct = inner.directory === undefined ? directServer(inner) : undefined;
  const server = usesImageCommand
    ? serverOfImage(image, args.slice(first === 'serve' ? 1 : 0), variables)
    : (direct ?? wrappedServer(words, variables));
  if (server === undefined) return undefined;
  const hasScript = entrypoint.length === 0 && /bitnami/.test(image);
  return {
    program: /etcdkit/.test(image) ? 'etcdkit' : server.program,
    words: server.words,
    variables: direct ? inner.variables : variables,
    hasShell: inner.hasShell,
    gaps: hasScript ? [wrapperGap("the script in Bitnami's image")] : server.gaps,
  };
}

function serverOfImage(
  image: string,
  words: readonly Word[],
  variables: readonly Variable[],
): ServerCommand | undefined {
  if (ETCD_IMAGE.test(image)) return { program: 'etcd', words, gaps: [] };
  const names = [...words.map(({ text }) => text), ...variables.map(({ name }) => name)];
  if (!names.some((name) => /^(--?|ETCD_)listen.(client|peer).urls/i.test(name))) return undefined;
  return { program: 'etcd', words, gaps: [wrapperGap('the entry point of its image')] };
}

function serverInScript(words: readonly Word[], variables: readonly Variable[]) {
  const commands = words.map(scriptIn).flatMap((word) => commandsIn(word.text, word));
  // A script may call etcd several times, as in `etcd --version`. Take the call with the most words.
  const [server] = commands
    .flatMap((command) => serverIn(command)?.server ?? [])
    .sort((a, b) => b.words.length - a.words.length);
  if (server === undefined) return undefined;
  const assigned = new Set(commands.flat().map(({ text }) => /^(\w+)=/.exec(text)?.[1]));
  const unchanged = variables.filter(({ name }) => !assigned.has(name));
  const expand = (word: Word): Word[] => {
    const text = expanded(word.text, unchanged);
    // A variable that stands alone, such as $OPTIONS, may hold several flags.
    const texts = word.text.startsWith('$') ? text.trim().split(/\s+/) : [text];
    return texts.map((each) => ({ ...word, text: each }));
  };
  return { ...server, words: server.words.flatMap(expand) };
}

/** Finds the word that starts etcd or `etcdkit serve`, and the arguments after it. */
function serverIn(
  words: readonly Word[],
): { readonly at: number; readonly server: Pick<Launch, 'program' | 'words'> } | undefined {
  for (const [at, { text }] of words.entries()) {
    const next = words[at + 1]?.text ?? '-';
    if (/(^|\/)etcdkit(\.js)?$/.test(text) && next === 'serve') {
      return { at, server: { program: 'etcdkit', words: words.slice(at + 2) } };
    }
    // The word `etcd` is not the program in `--data-dir=/var/lib/etcd` or `--name etcd`.
    const isValue = /^-|=/.test(text) || /^--name$/.test(words[at - 1]?.text ?? '');
    if (!isValue && /(^|\/)etcd(\.js)?$/.test(text) && /^([-$\\#]|$)/.test(next)) {
      const program = text.endsWith('.js') ? 'etcdkit' : 'etcd';
      return { at, server: { program, words: words.slice(at + 1) } };
    }
  }
  return undefined;
}
