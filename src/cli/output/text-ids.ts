/**
 * The commands that show stored records print ids as 64-bit numbers with `-w json`, as etcd does.
 * `jq` and JavaScript round such numbers, so `-w jsonl` has the same lines with ids as strings.
 */

import { type Terminal, withErrorOutput } from '../terminal/terminal.js';
import { hexId, leaseId } from './go-text.js';

/** The ids of leases, members and clusters. Commands take them in hexadecimal. */
const HEX_FIELDS = /^"(ID|member_?ID|node_id|NodeID|ClusterID|vote)"$/;
/**
 * Matches a string, with the integer after it if it is the name of a field, or else an integer that
 * may be beyond 2^53. Strings are matched whole, so that nothing inside them is changed.
 */
const TOKEN = /("[^"\\]*(?:\\.[^"\\]*)*")(?::(-?\d+)(?![\d.e]))?|(?<![\d.])-?\d{16,}(?![\d.e])/g;

/** @param json whole lines of compact JSON */
export function withTextIds(json: string): string {
  return json.replace(TOKEN, (token, name?: string, digits?: string) => {
    if (name === undefined) return `"${token}"`;
    if (digits === undefined) return token;
    if (name === '"lease"') return `${name}:"${leaseId(BigInt(digits))}"`;
    if (HEX_FIELDS.test(name)) return `${name}:"${hexId(BigInt(digits))}"`;
    const isId = name === '"id"' || !Number.isSafeInteger(Number(digits));
    return isId ? `${name}:"${digits}"` : token;
  });
}

/** Returns the same terminal, for a command that writes whole lines of JSON. */
export function textIdTerminal(terminal: Terminal): Terminal {
  const copy = withErrorOutput(terminal, (content) => terminal.error(content));
  // latin1 keeps each byte as it is, also in the answer of a decoder that is not UTF-8.
  const out = (content: string | Uint8Array): void =>
    terminal.out(Buffer.from(withTextIds(Buffer.from(content).toString('latin1')), 'latin1'));
  return Object.assign(copy, { out });
}
