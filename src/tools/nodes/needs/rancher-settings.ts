import { posix } from 'node:path';
import { isPlainList, isPlainObject, type PlainValue } from '../../../base/plain-value.js';
import type { FileTree } from '../../../base/platform/files/file-tree.js';
import { ToolError } from '../../../base/tool-error.js';
import { configIn } from '../../pods/copied-node.js';
import type { Setting } from './need.js';

/*
 * k3s and RKE2 turn `config.yaml` and its drop-ins into flags, which they put before those of the
 * command line. A variable counts only where no flag is given.
 */

const DROP_IN = /\.ya?ml$/i;
const SHORT_NAMES: Readonly<Record<string, string>> = { c: 'config', t: 'token' };

export interface RancherSettings {
  /** The path of `config.yaml`. */
  readonly config: string;
  /** The variables, the fields of the files, and the flags. The last of one name counts. */
  readonly settings: readonly Setting[];
  /** Why the server does not start with its files. */
  readonly refusals: readonly string[];
}

/** @param ofService the variables and flags of its unit */
export function rancherSettings(
  tree: FileTree,
  root: string,
  product: string,
  ofService: readonly Setting[],
): RancherSettings {
  const prefix = `${product.toUpperCase()}_`;
  const isVariable = ([name]: Setting): boolean => /^[A-Z]/.test(name);
  const variables = ofService.filter(isVariable);
  const flags = ofService
    .filter((each) => !isVariable(each))
    .map(([name, value]): Setting => [SHORT_NAMES[name] ?? name, value]);
  // Only for this file does the variable precede the flag.
  const named =
    new Map(variables).get(`${prefix}CONFIG_FILE`) ??
    flags.find(([name]) => name === 'config')?.[1];
  const config = named?.startsWith('/')
    ? named
    : posix.join(root, 'etc/rancher', product, 'config.yaml');
  const { fields, refusals } = mergedFields(tree, config);
  const variablesAsFlags = variables.flatMap(([name, value]): Setting[] =>
    name.startsWith(prefix) && name.endsWith('_FILE')
      ? [[name.slice(prefix.length).toLowerCase().replaceAll('_', '-'), value]]
      : [],
  );
  return {
    config,
    settings: [...variables, ...variablesAsFlags, ...fields, ...flags],
    refusals: refusals.map((refusal) => `${product} does not start with ${refusal}`),
  };
}

/** A field of a later file replaces that of an earlier one, unless its name ends with `+`. */
function mergedFields(tree: FileTree, config: string): { fields: Setting[]; refusals: string[] } {
  const dropIns = tree.namesIn(`${config}.d`).filter((name) => DROP_IN.test(name));
  const paths = [config, ...dropIns.sort().map((name) => `${config}.d/${name}`)];
  const values = new Map<string, readonly PlainValue[]>();
  const refusals: string[] = [];
  for (const path of paths.filter((each) => tree.find(each)?.kind === 'file')) {
    const content = fieldsIn(tree, path);
    if (content.refusal !== undefined) refusals.push(content.refusal);
    for (const [key, value] of content.fields) {
      const name = key.replace(/\+$/, '');
      const earlier = name === key ? [] : (values.get(name) ?? []);
      values.set(name, [...earlier, ...(isPlainList(value) ? value : [value])]);
    }
  }
  const fields = [...values].flatMap(([name, list]) =>
    list.map((value): Setting => [SHORT_NAMES[name] ?? name, String(value ?? '')]),
  );
  return { fields, refusals };
}

function fieldsIn(
  tree: FileTree,
  path: string,
): { readonly fields: [string, PlainValue][]; readonly refusal: string | undefined } {
  try {
    const { typed, yamlRefusal } = configIn(tree, path);
    const isMap = typed === null || isPlainObject(typed);
    const reason = yamlRefusal ?? (isMap ? undefined : 'it must be a map');
    return {
      fields: isPlainObject(typed) ? Object.entries(typed) : [],
      refusal: reason && `${path}: ${reason}`,
    };
  } catch (error) {
    if (!(error instanceof ToolError)) throw error;
    return { fields: [], refusal: error.message };
  }
}
