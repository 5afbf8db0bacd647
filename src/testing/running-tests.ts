import { ActionQueue } from './action-queue.js';
import type { Cluster } from './cluster.js';
import type { Checkpoint } from './root-access.js';

/** A test as its runner describes it. Only node:test does, and has subtests. */
type Test = { readonly fullName?: string } | undefined;

interface RunningTest {
  readonly test: Test;
  /** For a subtest with a checkpoint of its own: that of its parent, which applies again later. */
  readonly parentCheckpoint: Checkpoint | undefined;
  /** Whether a test other than its parents and subtests has run at the same time. */
  isConcurrent: boolean;
}

/**
 * Undoes what a test has done to a cluster, as soon as that takes nothing from another test. For
 * tests that run at the same time, this is when the last of them has ended. A subtest goes back to
 * the data that its parent had.
 */
export class RunningTests {
  readonly #cluster: Cluster;
  readonly #running: RunningTest[] = [];
  /** A test must not begin while an earlier one is being undone. */
  readonly #steps = new ActionQueue();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  begin(test: Test): Promise<void> {
    return this.#steps.run(async () => {
      const unrelated = this.#running.filter((other) => !isSubtest(test, other.test));
      for (const other of unrelated) other.isConcurrent = true;
      const isFirst = this.#running.length === 0;
      const isConcurrent = unrelated.length > 0;
      // If the parent has stopped the server, its subtests are meant to find it so.
      const isNested = !isFirst && !isConcurrent && this.#cluster.majority.exists;
      const parentCheckpoint = isNested ? this.#cluster.lastCheckpoint : undefined;
      this.#running.push({ test, parentCheckpoint, isConcurrent });
      if (isFirst || isNested) await this.#cluster.checkpoint();
    });
  }

  /** Does nothing for a test that has ended already. */
  end(test: Test): Promise<void> {
    return this.#steps.run(async () => {
      const at = this.#running.findIndex((each) => each.test === test);
      if (at < 0) return;
      const { parentCheckpoint, isConcurrent } = this.#running.splice(at, 1)[0] as RunningTest;
      if (parentCheckpoint !== undefined) {
        if (!isConcurrent) await this.#undo();
        this.#cluster.lastCheckpoint = parentCheckpoint;
      }
      if (this.#running.length === 0) await this.#undo();
    });
  }

  async #undo(): Promise<void> {
    await this.#cluster.fault('recover');
    await this.#cluster.rollback();
  }
}

function isSubtest(test: Test, parent: Test): boolean {
  return (
    parent?.fullName !== undefined && test?.fullName?.startsWith(`${parent.fullName} > `) === true
  );
}
