import { argumentText } from '../../base/argument-bytes.js';
import { keyText } from '../../base/bytes.js';
import { counted } from '../../base/counted.js';
import { type PlainValue, plainObject } from '../../base/plain-value.js';
import { shownText } from '../../base/shown-key.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import type { ReadResult } from '../../tools/read/read.js';
import { restoreText } from '../../tools/read/restore-text.js';
import type { Restore } from '../../tools/sources/lineage.js';
import { isExact } from '../../tools/sources/time/chronology.js';
import {
  type ActionChange,
  firstRevisionOf,
  JOINED_BY_TIME_NOTE,
  runsText,
  shownChanges,
  titleOf,
} from '../../tools/write/actions/action.js';
import type { ActionsSummary, ListedAction } from '../../tools/write/actions/actions-question.js';
import { OBSTACLES } from '../../tools/write/actions/taken-back.js';
import { joinedRuns } from '../../tools/write/touched-keys.js';
import { keyFields, type RecordFormat, recordText } from '../output/key-records.js';
import { writeOutput } from '../output/output.js';
import { changeLines, type LineStyle, lineStyle, takeBackCommand } from '../read/action-lines.js';
import { DayClock, summaryMembers } from '../read/change-lines.js';
import type { AnswerPrinter } from '../sources/open-keys.js';
import type { Terminal } from '../terminal/terminal.js';
import type { HistoryPrinter } from './history-printer.js';

/** An action has at most this many lines for its changes. */
const LISTED_CHANGES = 8;
/** A longer list of revisions is not shown in the title. The undo command below it has them all. */
const MAX_REVISION_CHARACTERS = 24;

/**
 * Without times, a loop of a script is one action for each revision. If at least `least` similar
 * ones follow each other, a terminal shows only the `first` and the `last` ones.
 */
const FOLD = { least: 10, first: 1, last: 2 };

interface ActionPrinterOptions {
  readonly terminal: Terminal;
  /** The format of records, such as JSON lines; undefined if the output is text for people. */
  readonly format: RecordFormat | undefined;
  readonly selection: Selection | undefined;
  /** The flags with which `revert` reaches the cluster; undefined if that is not known. */
  readonly connection: readonly string[] | undefined;
  /** Prints which revisions were read, and which namespaces were deleted. */
  readonly history: Pick<HistoryPrinter, 'end'>;
}

/**
 * Prints the answer of `history` as actions, such as one `helm upgrade`: for each a title, the
 * changed keys, and the command that takes it back.
 */
export class ActionPrinter implements AnswerPrinter<ListedAction, ActionsSummary> {
  readonly #options: ActionPrinterOptions;
  readonly #style: LineStyle;
  readonly #clock = new DayClock();
  #count = 0;
  /** Similar actions that are not yet printed, and what they have in common. */
  readonly #similar: ListedAction[] = [];
  #likeness: string | undefined;
  readonly #shownRestores = new Set<Restore>();

  constructor(options: ActionPrinterOptions) {
    const { terminal, selection } = options;
    const namespaces = [selection?.namespaces, selection?.content?.releaseNamespaces].flatMap(
      (names) => names ?? [],
    );
    this.#options = options;
    this.#style = lineStyle(terminal, terminal.outIsTerminal, namespaces);
  }

  async part(listed: ListedAction): Promise<void> {
    const { terminal, format } = this.#options;
    this.#count++;
    if (format) return writeOutput(terminal, [this.#record(listed, format)]);
    const likeness = terminal.outIsTerminal ? likenessOf(listed) : undefined;
    if (likeness !== this.#likeness) await this.#printSimilar();
    this.#likeness = likeness;
    if (likeness === undefined) await writeOutput(terminal, [this.#text(listed)]);
    else this.#similar.push(listed);
  }

  async end(result: ReadResult<ActionsSummary>): Promise<void> {
    const { terminal, format, history } = this.#options;
    const { folded } = result.summary;
    const routine = [...folded.values()].reduce((sum, count) => sum + count, 0);
    const actions = counted(this.#count, 'action');
    const others = `, and ${counted(routine, 'routine change')} such as heartbeats (--all shows them)`;
    await this.#printSimilar();
    if (format === undefined)
      await writeOutput(terminal, this.#restoreLines(result.summary.restores, Infinity));
    if (format === undefined && this.#count + routine > 0)
      await writeOutput(terminal, [
        `${this.#count > 0 ? '\n' : ''}${actions}${routine > 0 ? others : ''}\n`,
      ]);
    await history.end(
      format ? result : { ...result, summary: { ...result.summary, restores: [] } },
    );
  }

  #printSimilar(): Promise<void> {
    const all = this.#similar.splice(0);
    const hidden =
      all.length < FOLD.least ? [] : all.splice(FOLD.first, all.length - FOLD.first - FOLD.last);
    const texts = all.map((listed) => this.#text(listed));
    if (hidden.length > 0) {
      const list = runsText(joinedRuns(hidden.flatMap(({ action }) => action.runs)));
      const where = list.length > MAX_REVISION_CHARACTERS ? '' : ` in revisions ${list}`;
      const line = `... ${hidden.length} similar actions${where}; --fields lists their changes`;
      texts.splice(FOLD.first, 0, `${this.#style.colours.dim(line)}\n`);
    }
    return writeOutput(this.#options.terminal, texts);
  }

  #text(listed: ListedAction): string {
    const { action, isTakenBack, obstacle } = listed;
    const { bold, dim, green, yellow } = this.#style.colours;
    const { heading, when } = this.#clock.read(action.time);
    const list = runsText(action.runs);
    const revisions =
      list.length > MAX_REVISION_CHARACTERS
        ? `from revision ${action.runs[0]?.first}`
        : `${/\D/.test(list) ? 'revisions' : 'revision'} ${list}`;
    const isCreation = [...action.changes.values()].every(({ effect }) => effect === 'created');
    const title = [
      when,
      bold(shownText(titleOf(action))),
      action.user && `by user ${shownText(action.user)}`,
      dim(revisions),
      isTakenBack && green(isCreation ? 'taken back or deleted' : 'taken back'),
    ];
    const command = isTakenBack || obstacle ? undefined : this.#commandOf(listed);
    return [
      ...this.#restoreLines(listed.restores, firstRevisionOf(action)),
      heading,
      `${title.filter(Boolean).join('  ')}\n`,
      changeLines(shownChanges(action), LISTED_CHANGES, this.#style),
      command === undefined ? '' : `  ${dim('undo:')} ${command}\n`,
      command !== undefined && action.isJoinedByTime ? `  ${yellow(JOINED_BY_TIME_NOTE)}\n` : '',
      obstacle && this.#options.connection ? `  ${dim(`no undo: ${OBSTACLES[obstacle]}`)}\n` : '',
    ].join('');
  }

  /** Returns a line for each restore before a revision, unless it has been shown. */
  #restoreLines(restores: readonly Restore[], before: number): string[] {
    const due = restores.filter((each) => each.revision < before && !this.#shownRestores.has(each));
    for (const restore of due) this.#shownRestores.add(restore);
    return due.map((restore) => `${this.#style.colours.bold(restoreText(restore))}\n`);
  }

  #record(listed: ListedAction, format: RecordFormat): string {
    const { action, isTakenBack, obstacle } = listed;
    // A script that reverts the newest action first removes the later changes on its way.
    const hasCommand = obstacle === undefined || obstacle === 'changed-again';
    const members = [
      ['action', titleOf(action)],
      ['user', action.user],
      ...summaryMembers({ time: action.time, fields: [], moreFields: 0 }),
      ['revisions', runsText(action.runs)],
      ['joined_by_time', action.isJoinedByTime || undefined],
      ['taken_back', isTakenBack],
      ['obstacle', obstacle],
      ['command', hasCommand ? this.#commandOf(listed) : undefined],
      ['changes', [...action.changes.values()].map((change) => changeRecord(change, format))],
    ] as const;
    return recordText(definedMembers(members), format);
  }

  #commandOf({ action, canBeTakenBack, timelineFlags }: ListedAction): string | undefined {
    const { connection } = this.#options;
    if (connection === undefined || !canBeTakenBack) return undefined;
    // An entry for a gap in the history is about one key, but the revisions of the gap have changed
    // other keys too. So the command names the key, which is impossible if that has a NUL byte.
    const [only] = action.gap ? action.changes.values() : [];
    if (only?.key.includes(0)) return undefined;
    const key = only ? ['--exact', '--', argumentText(only.key)] : [];
    const flags = [...connection, ...timelineFlags, ...key];
    return takeBackCommand(action.runs, flags);
  }
}

/**
 * Returns what an action shares with similar ones. Undefined if it is never folded: if it has
 * several changes, or if times show it to be an action of its own.
 */
function likenessOf({ action, restores }: ListedAction): string | undefined {
  const [change, other] = action.changes.values();
  if (change === undefined || other !== undefined || action.gap || isExact(action.time))
    return undefined;
  const key = keyText(change.key);
  const directory = key.slice(0, key.lastIndexOf('/') + 1);
  const paths = change.fields.map(({ path }) => path);
  // Values without fields show no likeness, so a setting could vanish among another key's writes.
  const place = change.effect === 'changed' && paths.every((path) => path === '') ? key : directory;
  const restoreCount = restores.filter(({ revision }) => revision < change.first).length;
  return JSON.stringify([action.writer, action.user, change.effect, place, paths, restoreCount]);
}

function changeRecord(change: ActionChange, format: RecordFormat): PlainValue {
  const { key, object, effect, first } = change;
  return definedMembers([
    ...keyFields(key, format),
    ['object', object && `${object.kind}/${object.name}`],
    ['namespace', object?.namespace || undefined],
    ['effect', effect],
    ['revision', first],
    ...summaryMembers({ ...change, time: { notBefore: undefined, notAfter: undefined } }),
  ]);
}

function definedMembers(members: readonly (readonly [string, PlainValue | undefined])[]) {
  return plainObject(
    members.flatMap(([name, value]) => (value === undefined ? [] : [[name, value] as const])),
  );
}
