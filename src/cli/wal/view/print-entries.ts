import { counted } from '../../../base/counted.js';
import type { LogGap, LogOutline } from '../../../storage/offline/log-outline.js';
import type {
  DescribedEntry,
  EntryChoice,
  WalView,
} from '../../../tools/read/wal-view/wal-view.js';
import { LineBatch } from '../line-batch.js';
import { EntryTable, paragraphs, type TableOptions } from './entry-table.js';
import { walHeader } from './wal-header.js';

export interface PrintOptions extends TableOptions {
  readonly write: (content: string | Uint8Array) => Promise<void>;
  /** Whether compactions that follow each other share a line. Kubernetes makes 288 a day. */
  readonly foldsCompactions?: boolean;
}

/** Prints the header of a WAL, and the chosen entries below it. */
export async function printWal(
  view: WalView,
  choice: EntryChoice,
  options: PrintOptions,
): Promise<void> {
  await options.write(paragraphs(await walHeader(view), options.terminal));
  await printEntries(view, choice, options, '\n');
}

/** @param margin printed above the table, unless there are no entries */
export async function printEntries(
  view: WalView,
  choice: EntryChoice,
  options: PrintOptions,
  margin = '',
): Promise<void> {
  const { from = 0, to = Number.POSITIVE_INFINITY } = choice;
  const { outline } = view.parts.log.reader;
  const gaps = outline.gaps.filter((gap) => gap.to >= from && gap.from <= to);
  const table = new EntryTable(view, options);
  const lines = new LineBatch(options.write);
  let heading = `${margin}${table.heading()}\n`;
  /** The compactions since the last other entry. Only the first of them has a line. */
  let compactions = { count: 0, revision: 0 };
  const add = async (line: string): Promise<void> => {
    await lines.add(heading + line);
    heading = '';
  };
  const addNotesBefore = async (index: number): Promise<void> => {
    const { count, revision } = compactions;
    if (count > 1)
      await add(table.note(`${counted(count - 1, 'more compaction')}, up to revision ${revision}`));
    compactions = { count: 0, revision: 0 };
    for (let [gap] = gaps; gap !== undefined && gap.to < index; [gap] = gaps) {
      await add(table.note(gapWords(gap, outline)));
      gaps.shift();
    }
  };
  try {
    const notes = await view.describe(choice, async (described) => {
      const revision = options.foldsCompactions ? compactedRevision(described) : undefined;
      if (revision === undefined || compactions.count === 0) {
        await addNotesBefore(described.entry.index);
        await add(table.row(described));
      }
      if (revision !== undefined) compactions = { count: compactions.count + 1, revision };
    });
    await addNotesBefore(Number.POSITIVE_INFINITY);
    for (const note of notes) await add(table.note(note));
  } finally {
    await lines.flush();
  }
}

function compactedRevision({ logged, status, outcome }: DescribedEntry): number | undefined {
  const isRoutine = status === 'committed' && outcome.kind !== 'refused';
  return logged.kind === 'compaction' && isRoutine ? logged.request.revision : undefined;
}

function gapWords({ from, to, cause }: LogGap, { runs }: LogOutline): string {
  const before = runs.findLast(({ lastIndex }) => lastIndex < from)?.term;
  const after = runs.find(({ firstIndex }) => firstIndex > to)?.term;
  const terms = before && after && after > before ? `; term ${before} -> ${after}` : '';
  const fate = cause === 'snapshot' ? 'received as a snapshot' : 'missing';
  return `${counted(to - from + 1, 'entry', 'entries')} ${fate}${terms}`;
}
