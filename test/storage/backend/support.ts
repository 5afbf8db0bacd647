import type {
  Backend,
  BackendSnapshot,
  Bucket,
  Row,
} from '../../../src/storage/backend/backend.js';
import type { BatchLimits } from '../../../src/storage/backend/batch-timer.js';

/** Opens the database of the running test. */
export type OpenBackend = (limits?: BatchLimits) => Promise<Backend>;

export const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/** Returns rows as latin1 strings. */
export function texts(rows: Iterable<Row>): [string, string][] {
  return [...rows].map(([key, value]) => [key.toString('latin1'), value.toString('latin1')]);
}

export function put(backend: Backend, key: string, value: string, bucket: Bucket = 'key'): void {
  backend.put(bucket, bytes(key), bytes(value));
}

export function get(
  view: Backend | BackendSnapshot,
  key: string,
  bucket: Bucket = 'key',
): string | undefined {
  return view.get(bucket, bytes(key))?.toString('latin1');
}

/** Returns all rows of a bucket as strings. */
export function all(view: Backend | BackendSnapshot, bucket: Bucket = 'key'): [string, string][] {
  return texts(view.range(bucket, bytes('\x00')));
}
