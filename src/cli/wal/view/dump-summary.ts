import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { DecodeOptions } from '../../../tools/decoding/decode-value.js';
import type { DumpChoice } from '../../../tools/read/wal-view/log-dump.js';
import { summarizeLog } from '../../../tools/read/wal-view/log-summary.js';
import { WalView } from '../../../tools/read/wal-view/wal-view.js';
import { compareWals } from '../../../tools/wal/divergence.js';
import type { LogDisplay } from '../log-reading.js';
import { type ComparedMember, divergenceJson, printDivergence } from './print-divergence.js';
import { type PrintOptions, printWal } from './print-entries.js';
import { printLeaders } from './print-leaders.js';

/* What `dump-logs` shows to a person: one member's entries, or the differences between members. */

export interface SummaryOptions extends PrintOptions {
  readonly display: LogDisplay;
  readonly decoding: DecodeOptions;
}

/** @throws CommandFailure if some of the chosen entries cannot be read */
export async function dumpSummary(choice: DumpChoice, options: SummaryOptions): Promise<void> {
  const { display, decoding } = options;
  const reading = { decoding, onProgress: display.onProgress };
  display.requireComplete(
    await summarizeLog(nodeFs, choice, reading, (view, shown) => printWal(view, shown, options)),
  );
}

/** @throws CommandFailure if a WAL is damaged */
export async function dumpMembers(
  paths: readonly string[],
  {
    asJson,
    showsEvents,
    count,
  }: { readonly asJson: boolean; readonly showsEvents: boolean; readonly count: number },
  options: SummaryOptions,
): Promise<void> {
  const { display, decoding } = options;
  const reading = { decoding, onProgress: display.onProgress };
  const members: ComparedMember[] = [];
  try {
    for (const path of paths)
      members.push({ path, view: await WalView.open(nodeFs, path, reading) });
    const ranges = await compareWals(members.map(({ view }) => view.parts.entries));
    if (showsEvents) await printLeaders(members, ranges, asJson, options);
    else if (asJson) await display.write(divergenceJson(members, ranges));
    else await printDivergence(members, ranges, count, options);
    const limits = (kind: 'faults' | 'notes'): string[] =>
      members.flatMap(({ path, view }) =>
        view.parts.log.limits()[kind].map((text) => `${path}: ${text}`),
      );
    display.requireComplete({ faults: limits('faults'), notes: limits('notes') });
  } finally {
    for (const { view } of members) await view.close();
  }
}
