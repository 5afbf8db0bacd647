import { BUCKETS, type Bucket } from '../../../storage/backend/backend.js';
import { isBucketName } from './scan-keys.js';

/**
 * Finds an unknown bucket in place of a known one. A changed byte in a name leaves all pages
 * readable, but makes the rows of that bucket seem absent.
 * @param names those of the buckets that a file has
 * @returns a phrase such as `is damaged: ...`, or undefined if no wanted bucket is affected
 */
export function renamedBucketFault(
  names: readonly string[],
  wanted: readonly Bucket[] = BUCKETS,
): string | undefined {
  const hasUnknown = names.some((name) => !isBucketName(Buffer.from(name, 'latin1')));
  const absent = hasUnknown ? wanted.find((bucket) => !names.includes(bucket)) : undefined;
  return absent && `is damaged: the bucket ${absent} has lost its name`;
}
