import { failureText } from '../../tools/diagnose/top/member-probe.js';

/** Runs the slow tasks of a page, one at a time, and remembers why the last task failed. */
export class Work {
  readonly #onEnd: () => void;
  #isRunning = false;
  #failure: string | undefined;

  /** @param onEnd called whenever a task has ended */
  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Why the last task failed; undefined if it succeeded. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Starts a task, unless another task is running. */
  start(work: () => Promise<void>): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    work()
      .then(
        () => {
          this.#failure = undefined;
        },
        (error: unknown) => {
          this.#failure = failureText(error);
        },
      )
      .finally(() => {
        this.#isRunning = false;
        this.#onEnd();
      });
  }
}
