/**
 * Returns a function whose result was asked for after its call. Calls that are made while a question
 * is on its way share the next one.
 */
export function sharedCall<Result>(ask: () => Promise<Result>): () => Promise<Result> {
  let asking: Promise<unknown> = Promise.resolve();
  let next: Promise<Result> | undefined;
  const begin = (): Promise<Result> => {
    next = undefined;
    const answer = ask();
    asking = answer;
    return answer;
  };
  return () => {
    next ??= asking.then(begin, begin);
    return next;
  };
}
