import { existsSync } from 'node:fs';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { KindName } from '../../tools/decoding/resources.js';
import { badArguments } from '../exit.js';

const KIND_AND_NAME = /^([a-z][a-z\d.-]*)\/([^/]+)$/i;

export interface NamedSelection {
  readonly selection: Selection | undefined;
  /** The other arguments. */
  readonly positionals: readonly string[];
}

/**
 * Lets users name an object as they do with kubectl: `history -n shop deployment/web`. If
 * `--namespace` is given and the first argument has the form KIND/NAME, the argument is moved into
 * the selection. An argument is left alone if it is an existing file, or if it looks like a
 * Kubernetes key without its leading slash, such as `registry/pods`.
 * @param at the index of that argument, if others come before it
 * @throws CommandFailure
 */
export function withNamedObject(
  selection: Selection | undefined,
  positionals: readonly string[],
  at = 0,
): NamedSelection {
  const first = positionals[at] ?? '';
  const [, kind, name] = KIND_AND_NAME.exec(first) ?? [];
  const isPrefix = kind === 'registry' || `${selection?.registryPrefix}/`.startsWith(`${kind}/`);
  if (!selection?.namespaces.length || !kind || !name || isPrefix || existsSync(first))
    return { selection, positionals };
  if (selection.kinds.length + selection.names.length > 0)
    throw badArguments(`${kind}/NAME cannot be used with --kind or --name`);
  // As in kubectl, the namespace does not matter to an object that has none.
  const namespaces = new KindName(kind).builtIn?.isClusterWide ? [] : selection.namespaces;
  return {
    selection: { ...selection, namespaces, kinds: [kind], names: [name] },
    positionals: positionals.toSpliced(at, 1),
  };
}
