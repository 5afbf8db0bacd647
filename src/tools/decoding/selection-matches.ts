import { shellWord } from '../../base/shell-word.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { ObjectKey } from './object-key.js';
import { NAMESPACES_DIRECTORY, type Selection } from './object-selector.js';

/**
 * Tracks which namespaces and names of a selection have matched an object. With `--name web,wbe`, a
 * command can then fail for the misspelled name instead of succeeding with half of the objects.
 */
export class SelectionMatches {
  readonly #selection: Selection;
  readonly #unseenNamespaces: Set<string>;
  readonly #unseenNames: Set<string>;
  #isEmpty = true;

  constructor(selection: Selection) {
    this.#selection = selection;
    this.#unseenNamespaces = new Set(selection.namespaces);
    this.#unseenNames = new Set(selection.names);
  }

  /** Notes a selected object. */
  see({ directory, namespace, name }: ObjectKey): void {
    this.#isEmpty = false;
    this.#unseenNamespaces.delete(directory === NAMESPACES_DIRECTORY ? name : namespace);
    this.#unseenNames.delete(name);
  }

  /** Returns a part of the selection that has matched no object, if there is one. */
  unmatched(): Selection | undefined {
    const selection = this.#selection;
    if (this.#isEmpty) return selection;
    if (this.#unseenNames.size > 0) return { ...selection, names: [...this.#unseenNames] };
    if (this.#unseenNamespaces.size === 0) return undefined;
    return { ...selection, namespaces: [...this.#unseenNamespaces] };
  }
}

/** @throws ToolError if one of the selected kinds is unknown, as a misspelled one is */
export function requireKnownKinds({
  unknownKinds,
}: {
  readonly unknownKinds: readonly string[];
}): void {
  if (unknownKinds.length === 0) return;
  throw new ToolError('invalid-argument', `unknown --kind ${unknownKinds.map(shellWord).join()}`, {
    hint: 'it is neither built into Kubernetes nor a custom resource here; "etcdkit data du --by kind" lists the kinds',
  });
}

/** Returns the flags that make a selection, as words of a command line. */
function selectionWords(selection: Selection): string[] {
  const { namespaces, kinds, names, registryPrefix, content } = selection;
  const values = {
    namespace: [...namespaces, ...(content?.releaseNamespaces ?? [])].join(),
    kind: kinds.join(),
    name: names.join(),
    selector: content?.labelText ?? '',
    release: content?.releases.join() ?? '',
    'registry-prefix': registryPrefix ?? '',
  };
  return Object.entries(values).flatMap(([name, value]) => (value ? [`--${name}`, value] : []));
}

/**
 * Returns the error for a selection that matches nothing.
 * @param where completes the sentence: `in backup.db at revision 17`
 */
export function nothingSelected(
  { selection, prefix }: { readonly selection: Selection; readonly prefix: string },
  where: string,
  hint?: string,
): ToolError {
  const words = selectionWords({ ...selection, registryPrefix: undefined }).map(shellWord);
  const verb = words.length === 0 ? 'is' : `matches ${words.join(' ')}`;
  const message = `no Kubernetes object under ${shownKey(Buffer.from(prefix))} ${verb} ${where}`;
  return new ToolError('failed', message, { hint });
}
