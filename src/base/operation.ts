/** How far one step of an operation has come. */
export interface StepProgress {
  /** What is being done, such as `unpacking`. */
  readonly step: string;
  readonly done: number;
  readonly total: number;
  /** True in the last report of a step, which is also made if the step fails. */
  readonly isLast: boolean;
}

/** The options of every long operation. */
export interface OperationOptions {
  /** Ends the operation, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((progress: StepProgress) => void) | undefined;
}

/** Runs one step of an operation. `report` throws if the operation has been aborted. */
export async function runStep<T>(
  step: string,
  { signal, onProgress }: OperationOptions,
  work: (report: (done: number, total: number) => void) => Promise<T>,
): Promise<T> {
  signal?.throwIfAborted();
  let last = { step, done: 0, total: 0, isLast: false };
  try {
    return await work((done, total) => {
      signal?.throwIfAborted();
      last = { step, done, total, isLast: false };
      onProgress?.(last);
    });
  } finally {
    onProgress?.({ ...last, isLast: true });
  }
}
