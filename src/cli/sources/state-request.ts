/**
 * Turns `--from`, `--rev` and `--time` into a request to open sources, and into the state that is
 * wanted of them. Several sources of one cluster are joined into one history.
 */

import { nodeFs } from '../../base/platform/files/node-fs.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import type { SourceRequest } from '../../tools/sources/open/open-source.js';
import type { WantedState } from '../../tools/sources/time/time-report.js';
import { badArguments } from '../exit.js';
import { wantedState } from './chosen-time.js';
import { type SourceInput, sourceOptions } from './named-source.js';
import type { KeysRequest } from './open-keys.js';
import { type ChosenState, chosenState, type StateFlags } from './source-flags.js';

type Input = Pick<SourceInput, 'terminal' | 'format' | 'flags'>;

interface Reading {
  /**
   * Whether a store of backups is opened as one history of all its backups. Otherwise only the one
   * state that is asked for is unpacked.
   */
  readonly readsChanges?: boolean | undefined;
  /** Default: what `--rev` and `--time` say. */
  readonly state?: ChosenState | undefined;
}

/**
 * Returns the request that opens the named sources as one joined source, and the state that the
 * user wants to read from it.
 * @param names the paths or URLs of the sources. If there are none, the request is undefined, which
 *   means the cluster of `--endpoints`.
 * @throws CommandFailure
 */
export async function stateRequest(
  names: readonly string[],
  input: Input & { readonly flags: StateFlags },
  { readsChanges, state = chosenState(input.flags) }: Reading = {},
): Promise<{ readonly request: SourceRequest | undefined; readonly wanted: WantedState }> {
  const sorted: string[] = [];
  // Only the first location of a request may be a running cluster, so an endpoint goes to the
  // front.
  for (const name of new Set(names))
    sorted[(await isEndpoint(nodeFs, name)) ? 'unshift' : 'push'](name);
  const [location, ...others] = sorted;
  const wanted = await wantedState(others.length === 0 ? location : undefined, state);
  const isOneSource = location !== undefined && others.length === 0;
  if (state.timeline !== undefined && (!isOneSource || wanted.moment !== undefined))
    throw badArguments('--timeline needs one --from with a directory or bucket of backups');
  if (location === undefined) return { request: undefined, wanted };
  const options = sourceOptions({ ...input, state: wanted.state, readsRevisions: true });
  return { request: { ...options, location, others, readsChanges }, wanted };
}

/**
 * Returns the request for the cluster of `--endpoints`, joined with the named backups or data
 * directories, which supply the revisions that the cluster has compacted.
 */
export function clusterRequest(names: readonly string[], input: Input): KeysRequest {
  return { ...sourceOptions(input), others: [...new Set(names)] };
}

/**
 * Returns the sources of a command that also accepts one as its last argument.
 * @throws CommandFailure
 */
export function sourceNames(
  from: readonly string[],
  argument: string | undefined,
): readonly string[] {
  if (argument === undefined) return from;
  if (from.length === 0) return [argument];
  throw badArguments(withoutUrlSecrets(`two sources are given: ${from[0]} and ${argument}`), {
    hint: 'to join them, name each with --from',
  });
}
