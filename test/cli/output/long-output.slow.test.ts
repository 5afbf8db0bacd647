import { constants } from 'node:buffer';
import { describe, expect, it } from 'vitest';
import { createPrinter } from '../../../src/cli/output/create-printer.js';
import { blocksOf, type Output } from '../../../src/cli/output/output.js';
import type { OutputFormat } from '../../../src/cli/output/output-format.js';
import type { Printer } from '../../../src/cli/output/printer.js';
import {
  DeleteRangeResponse,
  RangeResponse,
  TxnResponse,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Event, KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { IS_EXHAUSTIVE } from '../../support/scale.js';

/** Without it, only the cheaper cases go past the limit of a string. */
const HAS_ALL = IS_EXHAUSTIVE;
const VALUE = Buffer.alloc(1_000_000, 'a');
const KEY_VALUE = KeyValue.create({
  key: Buffer.from('k'),
  value: VALUE,
  modRevision: 2,
  version: 1,
});

const RESULTS = {
  get: (printer: Printer, kvs: KeyValue[]) => printer.getOutput(RangeResponse.create({ kvs })),
  del: (printer: Printer, prevKvs: KeyValue[]) =>
    printer.deleteRangeOutput(DeleteRangeResponse.create({ prevKvs })),
  txn: (printer: Printer, kvs: KeyValue[]) => {
    const response = { $case: 'responseRange', value: RangeResponse.create({ kvs }) } as const;
    return printer.txnOutput(TxnResponse.create({ responses: [{ response }] }));
  },
  watch: (printer: Printer, kvs: KeyValue[]) =>
    printer.watchOutput({
      header: undefined,
      events: kvs.map((kv) => Event.create({ kv })),
      compactRevision: 0,
      canceled: false,
      created: false,
      cancelReason: '',
      error: undefined,
    }),
};

type Result = keyof typeof RESULTS;
const ALL: readonly Result[] = ['get', 'del', 'txn', 'watch'];

/** The results that a format supports, and those that always go past the limit. */
const CASES: readonly [name: string, OutputFormat, readonly Result[], readonly Result[]][] = [
  ['json', 'json', ALL, ['get', 'txn']],
  ['simple', 'simple', ALL, ALL],
  ['simple --hex', 'simple', ALL, ['get']],
  ['fields', 'fields', ALL, []],
  ['jsonl', 'jsonl', ALL, ['get']],
  ['csv', 'csv', ['get', 'watch'], []],
  ['yaml', 'yaml', ALL, []],
  ['protobuf', 'protobuf', ALL, []],
  ['raw', 'raw', ['watch'], ['watch']],
];

function lengthOf(output: Output): number {
  let length = 0;
  for (const block of blocksOf(output)) length += block.length;
  return length;
}

describe.each(CASES)('-w %s', (name, format, results, always) => {
  it.each(results)('prints all of a long result of %s, in short parts', async (result) => {
    const outputOf = async (count: number) =>
      RESULTS[result](
        await createPrinter(format, name.endsWith('--hex')),
        Array.from({ length: count }, () => KEY_VALUE),
      );
    // From three keys on, a length within protobuf has the same number of bytes.
    const three = lengthOf(await outputOf(3));
    const each = lengthOf(await outputOf(4)) - three;
    expect(each).toBeGreaterThanOrEqual(VALUE.length);
    const count =
      HAS_ALL || always.includes(result) ? Math.ceil(constants.MAX_STRING_LENGTH / each) + 1 : 8;
    let length = 0;
    for (const part of await outputOf(count)) {
      if (typeof part === 'string') expect(part.length).toBeLessThan(2 * each);
      length += lengthOf([part]);
    }
    const longerLengths = format === 'protobuf' && result === 'txn' && count > 8 ? 2 : 0;
    expect(length).toBe(three + (count - 3) * each + longerLengths);
  });
});
