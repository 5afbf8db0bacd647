import type { SourceRequest } from '../../tools/sources/open/open-source.js';
import { type WantedState, wantedState } from './chosen-time.js';
import { namedSource, type SourceInput } from './named-source.js';
import { chosenState, type StateFlags } from './source-flags.js';

type StateInput = Pick<SourceInput, 'terminal' | 'format'> & {
  readonly flags: SourceInput['flags'] & StateFlags;
};

/**
 * Returns how to open a source, and which state of it `--rev` or `--time` asks for.
 * @param name undefined for the cluster of `--endpoints`, which needs no request
 * @throws CommandFailure
 */
export async function stateRequest(
  name: string | undefined,
  input: StateInput,
): Promise<{ readonly request: SourceRequest | undefined; readonly wanted: WantedState }> {
  const wanted = await wantedState(name, chosenState(input.flags));
  const options = { ...input, state: wanted.state, readsRevisions: true };
  return { request: name === undefined ? undefined : namedSource(name, options), wanted };
}
