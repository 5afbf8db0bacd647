import { requireNoShortfall } from '../../base/shortfall.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { type CheckedWrite, WriteCheck } from '../../tools/write/write-check.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Tells the user what a dry run could not find out.
 * @returns the field `unchecked` of the JSON result, which is left out if there is nothing
 */
export function tellUnchecked(
  unchecked: readonly string[],
  terminal: Terminal,
): string[] | undefined {
  for (const question of unchecked) terminal.error(`Note: a dry run cannot tell ${question}\n`);
  return unchecked.length === 0 ? undefined : [...unchecked];
}

/**
 * Checks the one request of `put` or `del`. Returns what {@link tellUnchecked} does.
 * @throws ShortfallError if the request would be refused
 */
export async function checkOneWrite(
  write: CheckedWrite,
  { client, options }: { readonly client: Client; readonly options: CallOptions },
  terminal: Terminal,
): Promise<string[] | undefined> {
  const check = new WriteCheck(client, () => options);
  const refusal = await check.refusalOf(write);
  if (refusal !== undefined) {
    const text =
      refusal === 'denied'
        ? 'no role of this user permits that write'
        : 'the request is larger than the --max-request-bytes of this command';
    requireNoShortfall([{ kind: 'not-written', text }], 'nothing would be written');
  }
  return tellUnchecked(check.unchecked, terminal);
}
