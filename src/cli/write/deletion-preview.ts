import { counted } from '../../base/counted.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import type { DeleteRangeRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { JsonObject, jsonBytes } from '../output/go-json.js';
import { shownKey } from '../output/shown-value.js';
import type { Terminal } from '../terminal/terminal.js';
import { checkOneWrite } from './unchecked.js';

const SAMPLE_KEYS = 10;

/**
 * Returns the output of `del --dry-run`: the number of keys that would be deleted, and the first
 * few.
 * @throws ShortfallError if the user may not delete them
 */
export async function deletionPreview(
  { key, rangeEnd }: DeleteRangeRequest,
  { client, options }: { readonly client: Client; readonly options: CallOptions },
  terminal: Terminal,
  asJson: boolean,
): Promise<string> {
  const request = { key, rangeEnd, limit: SAMPLE_KEYS, keysOnly: true };
  const { kvs, count } = await client.kv.range(request, options);
  const unchecked = await checkOneWrite({ key, rangeEnd }, { client, options }, terminal);
  if (asJson) {
    const json = new JsonObject()
      .requiredNumber('would_delete', count)
      .list('keys', kvs, (keyValue) => jsonBytes(keyValue.key))
      .list('unchecked', unchecked ?? [], (question) => JSON.stringify(question));
    return `${json}\n`;
  }
  const lines = [`${counted(count, 'key')} would be deleted`];
  for (const keyValue of kvs) lines.push(`  ${shownKey(keyValue.key)}`);
  if (count > kvs.length) lines.push(`  and ${count - kvs.length} more`);
  return `${lines.join('\n')}\n`;
}
