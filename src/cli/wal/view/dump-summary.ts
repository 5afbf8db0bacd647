import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { DecodeOptions } from '../../../tools/decoding/decode-value.js';
import { type EntryChoice, WalView } from '../../../tools/read/wal-view/wal-view.js';
import type { MemberPlace } from '../../../tools/replay/examination/member-files.js';
import { compareWals } from '../../../tools/wal/divergence.js';
import { FoundEntries } from '../../../tools/wal/found-entries.js';
import { limitsOfDump } from '../../../tools/wal/log-limits.js';
import type { LogDisplay } from '../log-reading.js';
import { type ComparedMember, divergenceJson, printDivergence } from './print-divergence.js';
import { type PrintOptions, printWal } from './print-entries.js';
import { printLeaders } from './print-leaders.js';

/* What `dump-logs` shows to a person: one member's entries, or the differences between members. */

export interface SummaryOptions extends Omit<PrintOptions, 'write'> {
  readonly display: LogDisplay;
  readonly decoding: DecodeOptions;
}

export interface DumpChoice extends Pick<EntryChoice, 'isWanted'> {
  readonly from: number;
  /** Undefined for the end of the WAL. */
  readonly to: number | undefined;
  readonly last: number | undefined;
}

/** @throws CommandFailure if some of the chosen entries cannot be read */
export async function dumpSummary(
  place: MemberPlace,
  choice: DumpChoice,
  options: SummaryOptions,
): Promise<void> {
  const { display } = options;
  const { last, isWanted, to = Number.POSITIVE_INFINITY } = choice;
  // With `--last 0` the header is all that is asked for, so it describes the whole WAL.
  const isTail = isWanted === undefined && choice.to === undefined && last !== 0;
  const view = await openView(place, options, isTail ? last : undefined);
  try {
    const { log, entries } = view.parts;
    let shown: EntryChoice = { ...choice, withReplaced: true };
    let { from } = choice;
    if (last !== undefined) {
      const found = new FoundEntries(last);
      await entries.entries(
        (entry) => (isWanted?.(entry) === false ? undefined : found.add(entry)),
        shown,
      );
      shown = { ...shown, ...found.choice() };
      if (isTail)
        from = Math.max(from, Math.min(shown.from ?? 0, entries.outline.lastIndex - last + 1));
    }
    await printWal(view, shown, { ...options, write: display.write });
    const { faults, notes } = log.limits({ from, to });
    const purged =
      isTail && last !== undefined ? [] : limitsOfDump(log.reader, { from, to }).faults;
    display.requireComplete({ notes, faults: [...new Set([...purged, ...faults])] });
  } finally {
    await view.close();
  }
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
  const { display } = options;
  const members: ComparedMember[] = [];
  try {
    for (const path of paths)
      members.push({ path, view: await openView({ dataDirectory: path }, options) });
    const ranges = await compareWals(members.map(({ view }) => view.parts.entries));
    const printing = { ...options, write: display.write };
    if (showsEvents) await printLeaders(members, ranges, asJson, printing);
    else if (asJson) await display.write(divergenceJson(members, ranges));
    else await printDivergence(members, ranges, count, printing);
    const limits = (kind: 'faults' | 'notes'): string[] =>
      members.flatMap(({ path, view }) =>
        view.parts.log.limits()[kind].map((text) => `${path}: ${text}`),
      );
    display.requireComplete({ faults: limits('faults'), notes: limits('notes') });
  } finally {
    for (const { view } of members) await view.close();
  }
}

function openView(
  { dataDirectory, walDirectory }: MemberPlace,
  { display, decoding }: SummaryOptions,
  last?: number,
): Promise<WalView> {
  const options = { decoding, last, onProgress: display.onProgress };
  return walDirectory
    ? WalView.open(nodeFs, walDirectory, { ...options, dataDirectory })
    : WalView.open(nodeFs, dataDirectory, options);
}
