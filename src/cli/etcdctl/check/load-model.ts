import { CommandFailure, ExitCode } from '../../exit.js';

/** The size of the workload of `check perf` or `check datascale`, as `--load` chooses it. */
export type LoadModel = 's' | 'm' | 'l' | 'xl';

/** The values that shell completion offers for `--load`. */
export const LOAD_NAMES = ['small', 'medium', 'large', 'xLarge'];

const MODELS: ReadonlyMap<string, LoadModel> = new Map([
  ['s', 's'],
  ['small', 's'],
  ['m', 'm'],
  ['medium', 'm'],
  ['l', 'l'],
  ['large', 'l'],
  ['xl', 'xl'],
  ['xLarge', 'xl'],
]);

/** Returns the model that `--load` names. @throws CommandFailure */
export function loadModel(text: string): LoadModel {
  const model = MODELS.get(text);
  if (model !== undefined) return model;
  throw new CommandFailure(ExitCode.BadFeature, `unknown load option ${text}`);
}
