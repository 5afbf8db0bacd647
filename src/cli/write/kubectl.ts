import { createReadStream } from 'node:fs';
import { stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { isErrno } from '../../base/platform/errno.js';
import { temporaryDirectory } from '../../base/platform/files/temporary-directory.js';
import { shownText } from '../../base/shown-key.js';
import { ApiServer, type Kubectl } from '../../tools/kubernetes/objects/api-server.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../terminal/terminal.js';

/*
 * With `--kubeconfig`, existing Kubernetes objects are changed through the API server, which
 * validates them. The requests are sent by running `kubectl`, because it knows every way of logging
 * in that a kubeconfig can name. This file starts it.
 */

/**
 * An API server gives up on a request after a minute, and kubectl may have to log in before that.
 */
const TIMEOUT_MILLIS = 120_000;
const MAX_ANSWER_BYTES = 64 * 1024 * 1024;
const MAX_KUBECONFIG_BYTES = 16 * 1024 * 1024;
/** Environment variables through which kubectl would find a cluster that the user has not named. */
const AMBIENT_VARIABLES = /^(KUBECONFIG|KUBERNETES_(MASTER|SERVICE_.*))$/i;

/**
 * Returns the API server of a kubeconfig's current context. kubectl is started only when needed.
 * @throws CommandFailure if the file cannot be read
 */
export async function apiServerOf(path: string, { environment }: Terminal): Promise<ApiServer> {
  const piped = await contentIfPipe(path);
  const variables = Object.entries(environment).filter(([name]) => !AMBIENT_VARIABLES.test(name));
  const env = { ...Object.fromEntries(variables), KUBERC: 'off' };
  const run: Kubectl = async (args, input) => {
    const directory = piped && (await temporaryDirectory('etcdkit-kubeconfig-'));
    try {
      const file = directory ? join(directory.path, 'config') : path;
      if (piped) await writeFile(file, piped, { mode: 0o600 });
      return await kubectl([`--kubeconfig=${file}`, ...args], env, input);
    } finally {
      await directory?.remove();
    }
  };
  let server: Promise<Server> | undefined;
  return new ApiServer(path, async (args, input) => {
    server ??= serverOf(run, path);
    return run(withServerPath(args, await server), input);
  });
}

/** The cluster of a kubeconfig's current context. */
interface Server {
  readonly url: string;
  readonly tlsName: string;
}

/**
 * The URL of a server behind a proxy, such as Rancher, has a path. Up to 1.33, kubectl drops that
 * path from `--raw` requests, while later releases keep it. To work with both, this moves the path
 * from the server's URL to the start of the request's path.
 */
function withServerPath(args: readonly string[], { url, tlsName }: Server): readonly string[] {
  const [, origin, path] = /^(https?:\/\/[^/]+)(\/.*[^/])\/*$/i.exec(url) ?? [];
  if (path === undefined) return args;
  return [
    ...args.map((arg) => arg.replace(/^--raw=/, (flag) => flag + path)),
    `--server=${origin}`,
    // With `--server`, kubectl ignores this setting of the file.
    ...(tlsName === '' ? [] : [`--tls-server-name=${tlsName}`]),
  ];
}

async function kubectl(
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  input: string | undefined,
): ReturnType<Kubectl> {
  const { execa } = await import('execa');
  const result = await execa('kubectl', args, {
    env,
    extendEnv: false,
    // Without input, stdin is not a pipe: even writing nothing to a pipe fails if kubectl has
    // already exited.
    ...(input === undefined ? { stdin: 'ignore' as const } : { input }),
    reject: false,
    stripFinalNewline: false,
    timeout: TIMEOUT_MILLIS,
    maxBuffer: MAX_ANSWER_BYTES,
  });
  const { failed, timedOut, stdout, stderr } = result;
  if (!failed || stderr) return { failed, stdout, stderr };
  if (isErrno(result, 'ENOENT')) return { failed, stdout, stderr: 'kubectl is not on the PATH' };
  const cause = result instanceof Error ? result.message : '';
  return { failed, stdout, stderr: timedOut ? 'it gave no answer' : cause };
}

/**
 * Returns the content of a kubeconfig that is a pipe, as with `<(command)`, and undefined for a
 * regular file. A pipe can be read only once, but kubectl needs the file each time it starts.
 */
async function contentIfPipe(path: string): Promise<Buffer | undefined> {
  try {
    if ((await stat(path)).isFile()) return undefined;
    return await buffer(createReadStream(path, { end: MAX_KUBECONFIG_BYTES }));
  } catch (error) {
    throw fileFailure('open', path, error);
  }
}

/**
 * Asks kubectl for the server of the kubeconfig's current context. A file without one is refused,
 * because kubectl would then turn to a default address.
 */
async function serverOf(run: Kubectl, path: string): Promise<Server> {
  const { failed, stdout, stderr } = await run([
    'config',
    'view',
    '--minify',
    '--output=jsonpath={.clusters[0].cluster.server} {.clusters[0].cluster.tls-server-name}',
  ]);
  const [url = '', tlsName = ''] = stdout.trimEnd().split(' ');
  if (!failed && url !== '') return { url, tlsName };
  const reason = shownText(stderr.trim() || 'its current context names no server');
  throw new CommandFailure(ExitCode.Error, `cannot use the kubeconfig ${path}: ${reason}`, {
    hint: '--kubeconfig=none writes what is safe directly to etcd',
  });
}
