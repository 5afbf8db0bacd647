let keepCompiled: (() => void) | undefined;

/** Sets a function that saves the compiled code of this process for later processes to reuse. */
export function onTypicalRun(keep: () => void): void {
  keepCompiled = keep;
}

/**
 * Call this when the process has used most of the code that processes usually need. Only functions
 * that have run are compiled and can be saved.
 */
export function ranTypically(): void {
  keepCompiled?.();
}
