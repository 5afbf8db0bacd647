import { isErrno } from './errno.js';

/** How often an operation is repeated, and the pause before each repetition, in ms. */
const RETRIES = 40;
const RETRY_MILLIS = 50;

/**
 * Repeats an operation that Windows refuses because another program has the file open. Virus
 * scanners and the search index open every new file for a moment.
 */
export async function retryWhileInUse<Result>(operation: () => Promise<Result>): Promise<Result> {
  for (let retries = RETRIES; ; retries--) {
    try {
      return await operation();
    } catch (error) {
      if (retries === 0 || !isErrno(error, 'EBUSY', 'EPERM', 'EACCES')) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MILLIS));
  }
}
