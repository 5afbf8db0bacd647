import type { Fs } from '../../base/platform/files/fs.js';
import { type WholeFile, withWholeFile } from '../../base/platform/files/whole-file.js';
import { nextTurn } from '../../base/platform/time/real-timers.js';
import {
  type ImageLayout,
  type ImageOptions,
  type ImageSource,
  planImage,
  writeImage,
} from './image.js';

/** Blocks are written to the file once this many bytes have been collected. */
const WRITE_BYTES = 1024 * 1024;
/** Number of planning steps in one turn of the event loop. */
const STEPS_PER_TURN = 64;

export interface WriteFileOptions extends ImageOptions {
  /** Called periodically with the number of bytes written and the length of the whole file. */
  readonly onProgress?: (writtenBytes: number, totalBytes: number) => void;
}

/**
 * Writes a bbolt file as a {@link WholeFile}. Use `backendImageSource` to write a backend snapshot.
 *
 * @returns the length of the file in bytes
 */
export async function writeBboltFile(
  fs: Fs,
  path: string,
  source: ImageSource,
  options: WriteFileOptions = {},
): Promise<number> {
  const layout = await plan(source, options);
  await withWholeFile(fs, path, {}, (file) => writePart(file, source, layout, options));
  return layout.bytes;
}

async function plan(source: ImageSource, options: ImageOptions): Promise<ImageLayout> {
  const steps = planImage(source, options);
  for (let count = 1; ; count++) {
    const step = steps.next();
    if (step.done) return step.value;
    if (count % STEPS_PER_TURN === 0) await nextTurn();
  }
}

async function writePart(
  file: WholeFile,
  source: ImageSource,
  layout: ImageLayout,
  { onProgress = () => {} }: WriteFileOptions,
): Promise<void> {
  let waiting: Buffer[] = [];
  let written = 0;
  let length = 0;
  for (const block of writeImage(source, layout)) {
    waiting.push(block);
    length += block.length;
    if (length - written < WRITE_BYTES) continue;
    await file.write(waiting);
    waiting = [];
    written = length;
    onProgress(written, layout.bytes);
  }
  await file.write(waiting);
  onProgress(layout.bytes, layout.bytes);
}
