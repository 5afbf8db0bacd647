import type { PlainValue } from '../../../../base/plain-value.js';
import { decodeValue } from '../../../decoding/decode-value.js';
import { listAt, textAt } from '../../../decoding/object-fields.js';
import { DEFAULT_REGISTRY_PREFIX, parseObjectKey } from '../../../decoding/object-key.js';
import { narrowPages } from '../../../sources/narrow-pages.js';
import { type KeySource, keyAt, prefixRange } from '../../../sources/source.js';
import type { HeldObject, TerminatingNamespace } from '../facts.js';

/** Bounds of the search, so that it puts little load on the member. */
const MAX_NAMESPACES = 20;
const MAX_READ_OBJECTS = 100;

type Found = { -readonly [Name in keyof TerminatingNamespace]: TerminatingNamespace[Name] } & {
  readonly held: HeldObject[];
};

/**
 * Finds the Kubernetes namespaces that are being deleted, and the objects with finalizers in them.
 * Without such a namespace, only the namespaces are read.
 */
export async function terminatingNamespaces(source: KeySource): Promise<TerminatingNamespace[]> {
  const prefix = DEFAULT_REGISTRY_PREFIX;
  const found = new Map<string, Found>();
  const range = prefixRange(Buffer.from(`${prefix}namespaces/`));
  for await (const { keyValues } of narrowPages(source, { range })) {
    for (const { key, value } of keyValues) {
      const { object, kind } = decodeValue(key, value) ?? {};
      const since = textAt(object, 'metadata', 'deletionTimestamp');
      if (kind !== 'Namespace' || since === undefined || found.size >= MAX_NAMESPACES) continue;
      const name = key.subarray(range.key.length).toString();
      const finalizers = textsAt(object, 'metadata', 'finalizers');
      found.set(name, {
        name,
        since,
        finalizers: textsAt(object, 'spec', 'finalizers'),
        conditions: listAt(object, 'status', 'conditions').flatMap((condition) =>
          textAt(condition, 'status') === 'True' ? (textAt(condition, 'message') ?? []) : [],
        ),
        objects: 0,
        held: finalizers.length > 0 ? [{ resource: 'namespaces', name, finalizers }] : [],
      });
    }
  }
  if (found.size === 0) return [];
  const all = { range: prefixRange(Buffer.from(prefix)), keysOnly: true };
  for await (const { keyValues } of narrowPages(source, all)) {
    for (const { key } of keyValues) {
      const id = parseObjectKey(key.toString(), prefix);
      const namespace = id && id.directory !== 'events' ? found.get(id.namespace) : undefined;
      if (id === undefined || namespace === undefined) continue;
      if (++namespace.objects > MAX_READ_OBJECTS) continue;
      const stored = await keyAt(source, key);
      const object = stored && decodeValue(key, stored.value)?.object;
      const finalizers = textsAt(object, 'metadata', 'finalizers');
      if (finalizers.length > 0)
        namespace.held.push({ resource: id.resource, name: id.name, finalizers });
    }
  }
  return [...found.values()];
}

function textsAt(object: PlainValue | undefined, ...path: string[]): string[] {
  return listAt(object, ...path).filter((item) => typeof item === 'string');
}
