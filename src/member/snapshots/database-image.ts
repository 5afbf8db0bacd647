import type { Backend, BackendSnapshot } from '../../storage/backend/backend.js';
import { backendImageSource } from '../../storage/bbolt/backend-image.js';
import {
  type ImageLayout,
  type ImageSource,
  planImage,
  writeImage,
} from '../../storage/bbolt/image.js';
import { Turns, type TurnsParts } from './turns.js';

export interface DatabaseImageParts extends TurnsParts {
  readonly backend: Pick<Backend, 'snapshot'>;
}

/** The state of a backend at one moment, as a bbolt file. The caller must close it. */
export interface DatabaseImage {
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
 */
export async function openDatabaseImage(
  parts: DatabaseImageParts,
  isAwaited: () => boolean,
): Promise<DatabaseImage | undefined> {
  const view = await parts.backend.snapshot();
  const turns = new Turns(parts);
  try {
    const source = backendImageSource(view);
    const layout = await plan(source, turns, isAwaited);
    if (layout === undefined) {
      view.close();
      return undefined;
    }
    return {
      bytes: layout.bytes,
      view,
      blocks: () => blocksOf(source, layout, turns),
      close: () => view.close(),
    };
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

async function* blocksOf(
  source: ImageSource,
  layout: ImageLayout,
  turns: Turns,
): AsyncGenerator<Buffer, void> {
  for (const block of writeImage(source, layout)) {
    yield block;
    await turns.yield();
  }
}
