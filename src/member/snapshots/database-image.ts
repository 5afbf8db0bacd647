import type { Backend, BackendSnapshot } from '../../storage/backend/backend.js';
import { backendImageSource } from '../../storage/bbolt/backend-image.js';
import {
  type ImageLayout,
  type ImageSource,
  planImage,
  writeImage,
} from '../../storage/bbolt/image.js';
import type { DatabaseFormat } from '../../storage/snap/snapshot-file.js';
import { Turns, type TurnsParts } from './turns.js';

export interface DatabaseImageParts extends TurnsParts {
  readonly backend: Pick<Backend, 'snapshot'>;
}

/** The state of a backend at one moment, as a file. The caller must close it. */
export interface DatabaseImage {
  readonly format: DatabaseFormat;
  readonly bytes: number;
  readonly view: BackendSnapshot;
  /**
   * Returns the contents of the file. They can be read only once. Other work can run between
   * blocks.
   */
  blocks(): AsyncGenerator<Buffer, void>;
  close(): void;
}

/**
 * Opens the current state of the backend as a file that etcd can read. Reads the same backend
 * snapshot twice: first to compute the file size, then to produce the contents. Writes continue
 * meanwhile, and memory use doesn't grow with the data.
 * @param isAwaited called periodically; if it returns false, this function returns undefined
 * @param mayCopy whether a copy of the backend's own file will do instead
 */
export async function openDatabaseImage(
  parts: DatabaseImageParts,
  isAwaited: () => boolean,
  mayCopy = false,
): Promise<DatabaseImage | undefined> {
  const view = await parts.backend.snapshot();
  const turns = new Turns(parts);
  try {
    const close = (): void => view.close();
    const copy = mayCopy ? view.copy?.() : undefined;
    if (copy !== undefined) {
      const blocks = () => inTurns(copy.blocks(), turns);
      return { format: 'lmdb', bytes: copy.bytes, view, blocks, close };
    }
    const source = backendImageSource(view);
    const layout = await plan(source, turns, isAwaited);
    if (layout === undefined) {
      view.close();
      return undefined;
    }
    const blocks = () => inTurns(writeImage(source, layout), turns);
    return { format: 'bbolt', bytes: layout.bytes, view, blocks, close };
  } catch (error) {
    view.close();
    throw error;
  }
}

async function plan(
  source: ImageSource,
  turns: Turns,
  isAwaited: () => boolean,
): Promise<ImageLayout | undefined> {
  const steps = planImage(source);
  try {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done) return step.value;
      await turns.yield();
      if (!isAwaited()) return undefined;
    }
  } finally {
    steps.return({ pageCount: 0, bytes: 0, root: 0, storeFreelist: false });
  }
}

async function* inTurns(blocks: Iterable<Buffer>, turns: Turns): AsyncGenerator<Buffer, void> {
  for (const block of blocks) {
    yield block;
    await turns.yield();
  }
}
