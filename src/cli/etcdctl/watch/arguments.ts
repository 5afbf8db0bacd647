/**
 * etcdctl's flags, arguments and environment variables of `watch`. They are parsed both on the
 * command line and in each line that `watch -i` reads.
 */

import { boolFlag, type FlagValues, valueFlag } from '../../../base/flags/declaration.js';
import { quoteGo } from '../../../base/go-format.js';
import type { WatchOptions } from '../../../client/watcher.js';
import type { ParsedArguments } from '../../args/flag-set.js';
import { keyRange } from '../../args/key-range.js';

export const WATCH_FLAGS = {
  interactive: boolFlag('read watch commands from standard input', { short: 'i' }),
  prefix: boolFlag('watch every key that starts with the given one'),
  rev: valueFlag('int', '0', 'begin with the changes of this revision'),
  'prev-kv': boolFlag('also print the value that a key had before each change'),
  'progress-notify': boolFlag('request periodic progress notifications while nothing changes'),
};

export type WatchFlags = FlagValues<typeof WATCH_FLAGS>;

/** Variables that set the key and the end of its range. */
export const WATCH_VARIABLES = ['ETCDCTL_WATCH_KEY', 'ETCDCTL_WATCH_RANGE_END'] as const;

/** The arguments are wrong. The message is etcdctl's. */
export class WatchArgumentError extends Error {
  override readonly name = 'WatchArgumentError';
}

/** Key and range end from the environment; empty if not set. */
export interface WatchEnvironment {
  readonly key: string;
  readonly rangeEnd: string;
}

/** @throws WatchArgumentError if there is a range end without a key */
export function watchEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
): WatchEnvironment {
  const key = environment.ETCDCTL_WATCH_KEY ?? '';
  const rangeEnd = environment.ETCDCTL_WATCH_RANGE_END ?? '';
  if (key === '' && rangeEnd !== '') {
    throw new WatchArgumentError(
      `ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${quoteGo(rangeEnd)}`,
    );
  }
  return { key, rangeEnd };
}

/** What to watch, and the command to run for each event. */
export interface WatchArguments {
  readonly keys: readonly string[];
  readonly exec: readonly string[];
}

/**
 * Splits the arguments at `--` into the keys to watch and the program to run for each event: `watch
 * foo -- echo changed`. This differs from etcdctl, which searches backwards for the program's first
 * word, and so misreads `watch foo -- echo echo`.
 * @throws WatchArgumentError
 */
export function watchArguments(
  input: Pick<ParsedArguments<typeof WATCH_FLAGS>, 'positionals' | 'beforeDash'>,
  environment: WatchEnvironment,
): WatchArguments {
  const { positionals, beforeDash } = input;
  const given = positionals.slice(0, beforeDash);
  const exec = beforeDash === undefined ? [] : positionals.slice(beforeDash);
  if (beforeDash !== undefined && exec.length === 0) {
    throw new WatchArgumentError('bad number of arguments (found separator --, but no commands)');
  }
  if (given.length === 0 && environment.key === '') {
    throw new WatchArgumentError('bad number of arguments');
  }
  if (given.length > 0 && environment.key !== '') {
    throw new WatchArgumentError('bad number of arguments (found conflicting environment key)');
  }
  const fromEnvironment = [environment.key, environment.rangeEnd].filter((text) => text !== '');
  return { keys: [...fromEnvironment, ...given], exec };
}

/**
 * Returns the options of the watch. `keys` is a key and an optional range end. With three or more
 * elements, only the first is used, and there is no range end.
 * @throws WatchArgumentError
 */
export function watchOptions(keys: readonly string[], flags: WatchFlags): WatchOptions {
  const [key = '', end] = keys;
  const rangeEnd = keys.length === 2 ? end : undefined;
  if (rangeEnd !== undefined && flags.prefix) {
    throw new WatchArgumentError('`range_end` and `--prefix` are mutually exclusive');
  }
  return {
    ...keyRange(key, rangeEnd, { prefix: flags.prefix, 'from-key': false }),
    startRevision: flags.rev,
    prevKv: flags['prev-kv'],
    progressNotify: flags['progress-notify'],
    requireLeader: true,
  };
}
