/**
 * A context is a named set of connection settings in the user's file of contexts. This file merges
 * a context into the flags of a command, for `Session`.
 */

import { defaultValues } from '../../base/flags/flag-set.js';
import { secretText } from '../../base/flags/secret-flags.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import { ADDRESS_FLAGS, GLOBAL_FLAGS } from '../catalog/global-flags.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { CONTEXT_SETTINGS, type Context, ContextsFile, READ_ONLY } from './contexts-file.js';
import type { EnvironmentTarget } from './environment.js';
import { ReadOnlyGuard } from './read-only-guard.js';

/**
 * Settings that only make sense together. If a flag or a variable sets one of a group, the context
 * supplies none of that group. For example, `--cert` must not be combined with the context's `key`.
 */
const GROUPS: readonly (readonly string[])[] = [
  ADDRESS_FLAGS,
  ['cert', 'key'],
  ['user', 'auth-jwt-token'],
];

interface CommandLine {
  /** The flags of the command line, without those that variables have set. */
  readonly given: ReadonlySet<string>;
}

export interface AppliedContext {
  readonly name: string;
  readonly settings: Context;
  /** The flags that have their values from the context. */
  readonly supplied: ReadonlySet<string>;
  readonly guard: ReadOnlyGuard | undefined;
}

/**
 * Reads the context that `--context NAME` or `--endpoints context:NAME` names, and copies its
 * settings into the flags. A flag that the command line or a variable has set keeps its value;
 * `named-twice.ts` checks that a variable does not lead to another cluster, and `login-scope.ts`
 * says which logins count.
 * @throws CommandFailure
 */
export async function applyContext(
  target: EnvironmentTarget,
  terminal: Terminal,
): Promise<AppliedContext> {
  const { values, given } = target;
  const asEndpoint = contextNameIn(String(values.endpoints));
  if (asEndpoint !== undefined) {
    if (given.has('context') && values.context !== asEndpoint) {
      throw badArguments(`two contexts are given: ${values.context} and ${asEndpoint}`);
    }
    values.endpoints = defaultValues(GLOBAL_FLAGS).endpoints;
    given.delete('endpoints');
  }
  const name = asEndpoint ?? String(values.context);
  const context = await new ContextsFile(target, terminal.environment).get(name);
  const chosen = new Set(given);
  const isChosen = (setting: string): boolean =>
    (GROUPS.find((group) => group.includes(setting)) ?? [setting]).some((each) => chosen.has(each));
  for (const setting of CONTEXT_SETTINGS) {
    if (!(setting in context) || isChosen(setting)) continue;
    // The context's password belongs to the context's user, and must not be sent for another one.
    if (setting === 'password' && isChosen('user')) continue;
    values[setting] = setting === 'user' ? secretText(String(context.user)) : context[setting];
    given.add(setting);
  }
  return {
    name,
    settings: context,
    supplied: new Set([...given].filter((setting) => !chosen.has(setting))),
    guard: context[READ_ONLY] ? new ReadOnlyGuard(name) : undefined,
  };
}

/**
 * Returns the flags with which to open a second cluster that is named `context:NAME`, as in `--to
 * context:staging`. The result keeps the timeouts and limits of the command. The command's
 * endpoints, certificates and login belong to the first cluster, and are reset, so that the context
 * supplies them.
 * @param own the values of the command's flags
 */
export function contextTarget(
  name: string,
  own: Readonly<Record<string, unknown>>,
  { given }: CommandLine,
): EnvironmentTarget {
  const defaults: Record<string, unknown> = defaultValues(GLOBAL_FLAGS);
  const values: Record<string, unknown> = { ...own, context: name };
  for (const setting of [...CONTEXT_SETTINGS, 'auth-jwt-token'])
    values[setting] = defaults[setting];
  const kept = given.has('contexts-file') ? ['contexts-file'] : [];
  return { flags: GLOBAL_FLAGS, values, given: new Set(['context', ...kept]) };
}
