import type { CallMetadata } from './transport.js';

/**
 * Returns a function that computes a value from the metadata of a call and remembers the last
 * result. Consecutive calls usually have the same headers and therefore share one metadata object.
 */
export function metadataValue<T>(
  compute: (metadata: CallMetadata) => T,
): (metadata: CallMetadata) => T {
  let last: { readonly metadata: CallMetadata; readonly value: T } | undefined;
  return (metadata) => {
    if (last?.metadata !== metadata) last = { metadata, value: compute(metadata) };
    return last.value;
  };
}
