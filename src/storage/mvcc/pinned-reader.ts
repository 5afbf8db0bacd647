import type { MvccMetrics } from './metrics.js';
import { MvccReader } from './reader.js';
import type { MvccState } from './state.js';

/**
 * Reads the store as it was when the reader was created. The reader stays valid over many turns of
 * the event loop. Close it soon, because compactions wait for it.
 */
export class PinnedReader extends MvccReader {
  readonly #revision: number;
  readonly #compactRevision: number;
  readonly #isCurrent: () => boolean;
  readonly #onClose: () => void;

  constructor(
    state: MvccState,
    metrics: MvccMetrics,
    isCurrent: () => boolean,
    onClose: () => void,
  ) {
    super(state, metrics);
    this.#revision = state.currentRevision;
    this.#compactRevision = state.compactRevision;
    this.#isCurrent = isCurrent;
    this.#onClose = onClose;
  }

  override get revision(): number {
    return this.#revision;
  }

  override get compactRevision(): number {
    return this.#compactRevision;
  }

  /**
   * False after a snapshot from the leader has replaced the store's contents. The caller must then
   * start again.
   */
  get isCurrent(): boolean {
    return this.#isCurrent();
  }

  close(): void {
    this.#onClose();
  }
}
