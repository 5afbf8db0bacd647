import type {
  Compare,
  RequestOp,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { commandUsage } from '../../catalog/help.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import type { LineReader } from '../../terminal/line-reader.js';
import type { Terminal } from '../../terminal/terminal.js';
import { parseCompare } from './compare.js';
import type { LeaseExists } from './compared-lease.js';
import { parseRequest } from './request.js';

/**
 * Reads the input of the command `txn`, which describes a transaction in three sections: the
 * conditions, the requests to run if all conditions hold, and the requests to run otherwise. A
 * blank line ends each section. If the input ends before the last blank line, this fails with `EOF`
 * and nothing is sent, as in etcdctl.
 * @param interactive whether to print a prompt for each section
 * @param explainsEnd whether the error `EOF` gets a hint that says which blank line is missing
 * @throws CommandFailure
 */
export async function readTxn(
  reader: LineReader,
  terminal: Terminal,
  interactive: boolean,
  explainsEnd: boolean,
  leaseExists: LeaseExists,
): Promise<TxnRequest> {
  const section = async <Item>(
    prompt: string,
    name: string,
    parse: (line: string) => Promise<Item>,
  ): Promise<Item[]> => {
    if (interactive) terminal.out(`${prompt}\n`);
    const items = await readSection(reader, parse);
    if (items !== undefined) return items;
    const hint = `nothing was sent: the input lacks the empty line after the ${name}. The conditions, the success requests and the failure requests each end with one`;
    throw new CommandFailure(ExitCode.InvalidInput, 'EOF', explainsEnd ? { hint } : {});
  };
  const readInput = () => reader.readRest();
  const request = (line: string): Promise<RequestOp> =>
    parseRequest(line, readInput, (usage, flags) =>
      terminal.error(`${commandUsage(usage, flags)}\n`),
    );
  const compare = await section<Compare>('compares:', 'conditions', (line) =>
    parseCompare(line, leaseExists),
  );
  const success = await section('success requests (get, put, del):', 'success requests', request);
  const failure = await section('failure requests (get, put, del):', 'failure requests', request);
  return { compare, success, failure };
}

/** Returns undefined if the input ends before the blank line. */
async function readSection<Item>(
  reader: LineReader,
  parse: (line: string) => Promise<Item>,
): Promise<Item[] | undefined> {
  const items: Item[] = [];
  for (;;) {
    const raw = await reader.readLine();
    if (raw === undefined) return undefined;
    const line = raw.trim();
    if (line === '') return items;
    items.push(await parse(line));
  }
}
