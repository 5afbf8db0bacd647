/** Runs asynchronous actions one after the other. A failed action does not stop the next. */
export class ActionQueue {
  #last: Promise<unknown> = Promise.resolve();

  run<Result>(action: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(action);
    this.#last = done.catch(() => {});
    return done;
  }
}
