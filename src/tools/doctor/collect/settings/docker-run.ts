/** Reads a command line of `docker run`, or the same of Podman or nerdctl. */

import type { Fs } from '../../../../base/platform/files/fs.js';
import type { Variable, Word } from '../../../pods/written.js';
import { launchOfContainer, variableOf, volumeOf } from './container.js';
import { type Launch, readText } from './launch.js';
import { dockerVariables } from './variable-files.js';

/** The options that take no value. */
const SWITCH =
  /^(-[ditPq]+|--(rm|rmi|detach|interactive|tty|init|privileged|read-only|replace|quiet|publish-all|sig-proxy|no-healthcheck|no-hosts|oom-kill-disable|env-host))$/;

/**
 * Returns undefined if the command is of another kind, or runs another program than etcd.
 * @param outer the variables of the command, which the container gets only if `-e` names them
 */
export async function launchOfDockerRun(
  fs: Fs,
  words: readonly Word[],
  outer: readonly Variable[],
): Promise<Launch | undefined> {
  const runAt = words.findIndex(({ text }) => text === 'run');
  if (runAt < 0 || !/(^|\/)(docker|podman|nerdctl)$/.test(words[0]?.text ?? '')) return undefined;
  const { options, rest } = splitOptions(words.slice(runAt + 1));
  const [image, ...command] = rest;
  if (image === undefined) return undefined;
  const all = (...names: string[]) => options.filter(({ name }) => names.includes(name));
  const gaps = all('--volumes-from', '--env-host').map(({ name }) => `what ${name} adds`);
  const fromFiles: Variable[][] = [];
  for (const { text: path } of all('--env-file')) {
    const text = path.startsWith('/') ? await readText(fs, path) : undefined;
    if (text === undefined) gaps.push(`the variables in ${path}`);
    else fromFiles.push(dockerVariables(path, text, outer));
  }
  const volumes = [...all('-v', '--volume', '--tmpfs'), ...all('--mount').map(shortMount)];
  return launchOfContainer({
    image,
    entrypoint: all('--entrypoint').slice(-1),
    command,
    variables: [...fromFiles.flat(), ...all('-e', '--env').map((each) => variableOf(each, outer))],
    volumes: volumes.map((each) => volumeOf(each)),
    user: {
      name: all('-u', '--user').at(-1)?.text,
      groups: all('--group-add').map(({ text }) => text),
      namespace: all('--userns', '--uidmap').at(-1)?.text,
    },
    network: all('--net', '--network').at(-1)?.text,
    ports: all('-p', '--publish').map(({ text }) => text),
    gaps,
  });
}

/** Returns the options before the image, each with its value as `text`, and the other words. */
function splitOptions(words: readonly Word[]) {
  const options: (Word & { readonly name: string })[] = [];
  let at = 0;
  for (; words[at]?.text.startsWith('-'); at++) {
    const word = words[at] as Word;
    const [, name = '', attached] = /^(--[^=]+|-.)(.+)?$/s.exec(word.text) ?? [];
    const text = SWITCH.test(word.text)
      ? ''
      : (attached?.replace(/^=/, '') ?? words[++at]?.text ?? '');
    options.push({ ...word, name, text });
  }
  return { options, rest: words.slice(at) };
}

/** Turns `type=bind,source=A,target=B` into `A:B:rw`. */
function shortMount(word: Word): Word {
  const source = /(?:^|,)(?:source|src)=([^,]*)/.exec(word.text)?.[1] ?? '';
  const target = /(?:^|,)(?:target|destination|dst)=([^,]*)/.exec(word.text)?.[1] ?? '';
  const isReadOnly = /(^|,)(readonly|ro)(=(true|1))?(,|$)/.test(word.text);
  return { ...word, text: `${source}:${target}:${isReadOnly ? 'ro' : 'rw'}` };
}
