import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { errorMessage } from '../base/errors.js';
import { ToolError } from '../base/tool-error.js';
import type { FaultResult } from './faults.js';
import { FAULT_VARIABLE } from './program-environment.js';

/** What `serveFaults` returns. Nothing else is contacted. */
const FAULT_URL = /^http:\/\/(127\.0\.0\.1):(\d{1,5})(\/[0-9a-f]{32})$/;

/**
 * Asks the `exec` that has set up this environment for a fault, and waits until it has taken effect.
 * @throws ToolError
 */
export async function requestFault(
  environment: Readonly<Record<string, string | undefined>>,
  words: readonly string[],
): Promise<FaultResult> {
  const url = environment[FAULT_VARIABLE] ?? '';
  const [, host, port, base] = FAULT_URL.exec(url) ?? [];
  if (base === undefined) {
    const reason = url === '' ? 'is not set' : 'is not a URL that it gives';
    throw new ToolError(
      'failed',
      `fault works only in a program that "etcdkit exec" runs: ${FAULT_VARIABLE} ${reason}`,
    );
  }
  const path = [base, ...words.map(encodeURIComponent)].join('/');
  try {
    const call = request({ host, port, path, method: 'POST', agent: false }).end();
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    const { members, warning, error } = (await json(response)) as Partial<FaultResult> & {
      error?: string;
    };
    if (response.statusCode === 200 && members !== undefined) return { members, warning };
    if (error === undefined) throw new Error('another program has its port');
    throw new ToolError(response.statusCode === 400 ? 'invalid-argument' : 'failed', error);
  } catch (error) {
    if (error instanceof ToolError) throw error;
    const reason =
      error instanceof SyntaxError ? 'another program has its port' : errorMessage(error);
    throw new ToolError('failed', `the "etcdkit exec" of ${FAULT_VARIABLE} has ended: ${reason}`);
  }
}
