import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { PROVIDER_CONFIG_FLAG } from '../decoding/decode-flags.js';
import { badArguments } from '../exit.js';
import { SELECTION_FLAGS, type SelectionValues, selectionOf } from './selection-flags.js';

/** The flags of the commands that change Kubernetes objects. */
export const OBJECT_WRITE_FLAGS = {
  kubeconfig: valueFlag(
    'string',
    '',
    "change and delete Kubernetes objects through the API server of this file, with kubectl (default: the context's; none: write to etcd)",
  ),
  ...PROVIDER_CONFIG_FLAG,
};

/** The flags of the commands that restore Kubernetes objects. */
export const OBJECT_RESTORE_FLAGS = {
  ...SELECTION_FLAGS,
  'with-dependencies': boolFlag(
    'also restore the deleted Kubernetes objects that the selected ones need, such as volumes and CRDs',
  ),
  settle: valueFlag(
    'duration',
    '2s',
    'how long to let Kubernetes settle after each step of a restore, and before the objects are checked',
  ),
  ...OBJECT_WRITE_FLAGS,
};

/**
 * Tells the two kinds of restore apart. Returns the selection if flags such as `--namespace` choose
 * Kubernetes objects, and undefined if the command is to restore a key or a range of keys.
 * @param keyFlags the names of the flags that only make sense for keys, and so exclude a selection
 * @throws CommandFailure
 */
export function restoredSelection(
  flags: SelectionValues & { readonly settle: number },
  given: ReadonlySet<string>,
  keyFlags: readonly string[],
): Selection | undefined {
  if (flags.settle < 0) throw badArguments('--settle must not be negative');
  const selection = selectionOf(flags);
  if (selection === undefined) return undefined;
  const { namespaces, kinds, names, content } = selection;
  if (namespaces.length + kinds.length + names.length === 0 && content === undefined) {
    throw badArguments('--registry-prefix needs --namespace, --kind or --name');
  }
  const other = keyFlags.find((name) => given.has(name));
  if (other !== undefined)
    throw badArguments(`--namespace, --kind and --name cannot be used with --${other}`);
  return selection;
}
