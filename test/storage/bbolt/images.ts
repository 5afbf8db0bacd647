import type { ImageOptions, ImageSource } from '../../../src/storage/bbolt/image.js';
import { planImage, writeImage } from '../../../src/storage/bbolt/image.js';

export type Rows = readonly (readonly [key: Buffer, value: Buffer])[];
/** Maps each bucket name to its rows, in key order. */
export type Content = Readonly<Record<string, Rows>>;

export function sourceOf(content: Content): ImageSource {
  return { buckets: Object.keys(content).sort(), rows: (bucket) => content[bucket] ?? [] };
}

/** Returns a complete bbolt file. */
export function imageOf(content: Content, options: ImageOptions = {}): Buffer {
  const source = sourceOf(content);
  const planning = planImage(source, options);
  let step = planning.next();
  while (!step.done) step = planning.next();
  return Buffer.concat([...writeImage(source, step.value)]);
}
