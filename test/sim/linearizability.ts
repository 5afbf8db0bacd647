/**
 * A sequential specification: defines how each call changes the state. States are compared by the
 * result of `show`.
 */
export interface SequentialModel<State, Call> {
  readonly initial: State;
  /**
   * Returns the state after a call with its actual response; undefined if that response is
   * impossible.
   */
  readonly step: (state: State, call: Call) => State | undefined;
  /**
   * Formats a state. Equal states must give equal strings, and different states different strings.
   */
  readonly show: (state: State) => string;
}

/** A call in a history; `end` is Infinity if there was no response. */
export interface Call<Content> {
  readonly start: number;
  readonly end: number;
  readonly content: Content;
}

/**
 * Whether overlapping calls can be put into one order that is consistent with the model and with
 * real time. Tries all orders (the algorithm of Wing and Gong, with Lowe's cache of tried states).
 * The running time is exponential in the worst case, so use it for short histories. Calls without
 * an end may be left out of the order.
 */
export function isLinearizable<State, Content>(
  calls: readonly Call<Content>[],
  model: SequentialModel<State, Content>,
): boolean {
  const byStart = [...calls].sort((a, b) => a.start - b.start);
  const tried = new Set<string>();
  const done = byStart.map(() => false);
  const search = (state: State): boolean => {
    const situation = `${done.map(Number).join('')} ${model.show(state)}`;
    if (tried.has(situation)) return false;
    tried.add(situation);
    let firstEnd = Number.POSITIVE_INFINITY;
    for (const [at, call] of byStart.entries()) {
      if (!done[at]) firstEnd = Math.min(firstEnd, call.end);
    }
    // Only calls without a response are left, and they need not have taken effect.
    if (firstEnd === Number.POSITIVE_INFINITY) return true;
    for (const [at, call] of byStart.entries()) {
      // The next call in the order must have started before any remaining call ended.
      if (call.start > firstEnd) break;
      if (done[at]) continue;
      const next = model.step(state, call.content);
      if (next === undefined) continue;
      done[at] = true;
      if (search(next)) return true;
      done[at] = false;
    }
    return false;
  };
  return search(model.initial);
}
