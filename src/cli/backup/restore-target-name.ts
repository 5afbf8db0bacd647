import type { Flags } from '../../base/flags/declaration.js';
import { isPresent } from '../../base/platform/files/path-kinds.js';
import { shellWord } from '../../base/shell-word.js';
import { isIpAddress } from '../../protocol/net/address.js';
import type { ParsedArguments } from '../args/flag-set.js';
import type { Context } from '../connection/contexts-file.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/*
 * `backup restore --to` takes a new directory or a running cluster. A context's name without
 * `context:`, or a host without its port, is also a valid name of a directory. Creating that would
 * let users believe that their cluster has its data back.
 */

/** Other endings are too common in names of directories, such as `restored.etcd`. */
const HOST_NAME = /^(?:localhost|[\w.-]+\.(?:com|net|org|io|cloud|lan|local|internal|svc))$/i;
const CLIENT_PORT = 2379;

/** @throws CommandFailure if `--to` names no existing directory, and may mean a cluster */
export async function requireDirectoryName(
  input: ParsedArguments<Flags>,
  terminal: Terminal,
): Promise<void> {
  const to = String(input.flags.to);
  if (to === '' || to === '-' || /[/\\]/.test(to) || isPresent(to)) return;
  const { usableContexts } = await import('../connection/contexts-file.js');
  const contexts = await usableContexts(input, terminal);
  const isHost =
    isIpAddress(to) ||
    HOST_NAME.test(to) ||
    [...contexts.values()].some((context) => hostsOf(context).includes(to));
  if (!contexts.has(to) && !isHost) return;
  const address = `${to.includes(':') ? `[${to}]` : to}:${CLIENT_PORT}`;
  const [what, cluster] = contexts.has(to) ? ['a context', `context:${to}`] : ['a host', address];
  throw badArguments(`--to ${to} could be ${what} or a new directory. Nothing was restored.`, {
    hint: `for the keys of the running cluster: --to=${shellWord(cluster)} --all-keys\nfor a data directory on this machine: --to=${shellWord(`./${to}`)}`,
  });
}

function hostsOf({ endpoints = '' }: Context): string[] {
  return String(endpoints)
    .split(',')
    .map((endpoint) => endpoint.replace(/^\w+:\/\//, '').replace(/:\d+\/?$/, ''));
}
