/** Runs asynchronous actions one after the other. A failed action does not stop the next. */
export class ActionQueue {
  #last: Promise<void> = Promise.resolve();

  run(action: () => Promise<void>): Promise<void> {
    const done = this.#last.then(action);
    this.#last = done.catch(() => {});
    return done;
  }
}
