import { type Colours, coloursFor } from '../../../base/platform/colours.js';
import { shownText } from '../../../base/shown-key.js';
import type { DescribedWrite } from '../../../tools/read/wal-view/describe-write.js';
import { isClusterEvent } from '../../../tools/read/wal-view/member-survey.js';
import type { DescribedEntry, WalView } from '../../../tools/read/wal-view/wal-view.js';
import { isExact, type TimeBounds } from '../../../tools/sources/time/chronology.js';
import { timeText } from '../../../tools/sources/time/moment.js';
import { fillLines } from '../../catalog/wrap.js';
import { clipped, clippedInMiddle, textWidth } from '../../output/text-width.js';
import { briefFields } from '../../read/action-lines.js';
import { fieldsText, fittedFields } from '../../read/fields-text.js';
import type { Terminal } from '../../terminal/terminal.js';
import {
  leaseEndWords,
  leaseWords,
  type Members,
  requestWords,
  valueWords,
  writeWords,
} from './entry-words.js';

/** Bounds that are at most this far apart are shown as one estimated time. */
const ESTIMATE_MILLIS = 15_000;
/** For a terminal that does not tell its width. */
const DEFAULT_COLUMNS = 80;
const TIME_WIDTH = '~12:00:00'.length;
const FIELD_INDENT = '      ';
const GAP = '  ';

const STATUS_MARKS = {
  replaced: 'overwritten',
  uncertain: 'may be overwritten',
  pending: 'may be uncommitted',
} as const;

export interface TableOptions {
  readonly terminal: Terminal;
  /** Whether each write and each changed field gets a line of its own. */
  readonly listsFields: boolean;
  /** Whether the entries are being written now, so that they have times but no revisions. */
  readonly isLive?: boolean;
}

/** Formats the entries of a WAL as a table with one line for each, cut to the terminal's width. */
export class EntryTable {
  readonly #members: Members;
  readonly #colours: Colours;
  readonly #listsFields: boolean;
  readonly #knowsOutcomes: boolean;
  /** A column of width 0 is left out. */
  readonly #widths: Readonly<Record<'line' | 'index' | 'time' | 'revision', number>>;
  #day = '';

  constructor({ parts }: WalView, { terminal, listsFields, isLive = false }: TableOptions) {
    const { entries, survey, outcomes, chronology } = parts;
    this.#members = { self: entries.outline.identity.memberId, names: survey.names };
    this.#colours = coloursFor(terminal.outIsTerminal, terminal.environment);
    this.#listsFields = listsFields;
    this.#knowsOutcomes = !isLive && (outcomes.beginsEmpty || outcomes.facts !== undefined);
    const widthOf = (heading: string, most: number) => Math.max(heading.length, `${most}`.length);
    this.#widths = {
      line: lineWidth(terminal),
      index: widthOf('INDEX', entries.outline.lastIndex),
      time: isLive || chronology.evidence.length > 0 ? TIME_WIDTH : 0,
      revision: this.#knowsOutcomes ? widthOf('REVISION', outcomes.revisions.last.low) : 0,
    };
  }

  heading(): string {
    return this.#colours.bold(`${this.#cells('INDEX', ' TIME', 'REVISION')}ENTRY`);
  }

  /** Returns a line that stands for entries which are not listed. */
  note(text: string): string {
    return this.#colours.dim(clipped(this.#cells('...', '', '') + text, this.#widths.line));
  }

  /** Returns the line of an entry, below the date if that has changed. */
  row(described: DescribedEntry): string {
    const { entry, outcome, time, writes } = described;
    const { day, clock } = shownTime(time);
    const date = day === '' || day === this.#day ? [] : [this.#colours.dim(day)];
    this.#day = day || this.#day;
    const cells = this.#cells(`${entry.index}`, clock, `${outcome.revision ?? ''}`);
    // The mark changes what the line means, so the words are cut to leave room for it.
    const mark = this.#markOf(described);
    const suffix = clipped(mark && `${GAP}[${mark}]`, Math.floor(this.#widths.line / 2));
    const room = this.#widths.line - textWidth(suffix);
    const [words, ...continued] = this.#wordsOf(described, room - cells.length);
    const text = clipped(cells + words, room);
    const indent = this.#cells('', '', '') + GAP;
    const below = continued.map((each) => clipped(indent + each, this.#widths.line));
    const isEvent = writes.length === 0 && isClusterEvent(entry);
    const line = (isEvent ? this.#colours.cyan(text) : text) + this.#colours.yellow(suffix);
    const details = this.#listsFields
      ? writes.flatMap((each) => fieldLines(each, writes.length > 1, this.#widths.line))
      : [];
    return [...date, line, ...below, ...details].join('\n');
  }

  /** The keys of a lease, a value and its changes get a second line, if the first has no room. */
  #wordsOf(described: DescribedEntry, room: number): string[] {
    const { logged, writes, moreWrites } = described;
    const user = 'caller' in logged ? logged.caller.username : '';
    // etcd revokes an expired lease in the name of root.
    const isNamed = user !== '' && !(logged.kind === 'leaseRevoke' && user === 'root');
    const [only] = writes.length + moreWrites === 1 && !this.#listsFields ? writes : [];
    const [value, sender] = [only && valueWords(only), isNamed && `by ${shownText(user)}`];
    const [words, deleted] = [requestWords(described, this.#members), leaseEndWords(described)];
    const request = only === undefined ? words : clippedInMiddle(words, room);
    if (deleted !== '') {
      const lines = [joined(request, sender), joined(deleted, value)];
      return textWidth(lines.join(': ')) > room ? lines : [lines.join(': ')];
    }
    // The end of a line may be cut off. Every Kubernetes object is written by the same user.
    const [start, end] = only?.object ? [request, sender] : [joined(request, sender), undefined];
    const rest = joined(end, only && leaseWords(only));
    const fitsAsItIs = textWidth(joined(start, value)) <= room;
    if (fitsAsItIs || only === undefined) return [joined(start, value, rest)];
    // Of a new Kubernetes object only the size is shown, which is not worth a line.
    if (!only.change?.fields.length)
      return value && !only.object ? [joined(start, rest), value] : [joined(start, value, rest)];
    const change = briefFields(only.change, only.object);
    const beside = fittedFields(change, room - textWidth(start + GAP));
    if (beside !== undefined) return [joined(start, beside, rest)];
    return [joined(start, rest), fieldsText(change, room - GAP.length)];
  }

  #markOf({ entry, logged, status, outcome, writes }: DescribedEntry): string {
    if (!entry.isVerified) return 'not verified';
    if (status !== undefined && status !== 'committed') return STATUS_MARKS[status];
    const { kind, reason, changesKeys, succeeded } = outcome;
    switch (kind) {
      case 'refused':
        return reason ? `refused: ${reason.replace(/^(etcdserver: |mvcc: )+/, '')}` : 'refused';
      case 'comparison-failed':
        return 'comparison failed';
      case 'no-effect':
        return writes.length > 0 ? 'no effect' : '';
      case 'unknown':
        if (writes.length > 0 && changesKeys === false) return 'changed nothing';
        // Without a database hardly any outcome is known, which the header says once.
        return this.#knowsOutcomes && logged.kind !== 'idle' ? 'outcome unknown' : '';
      default:
        return succeeded === false ? 'failure branch' : '';
    }
  }

  #cells(index: string, time: string, revision: string): string {
    const widths = this.#widths;
    return [
      index.padStart(widths.index),
      ...(widths.time > 0 ? [time.padEnd(widths.time)] : []),
      ...(widths.revision > 0 ? [revision.padStart(widths.revision)] : []),
      '',
    ].join(GAP);
  }
}

/** Breaks sentences at the terminal's width. Each begins a line, and each line ends with a break. */
export function paragraphs(sentences: readonly string[], terminal: Terminal): string {
  const lines = sentences.flatMap((text) => fillLines(text.split(' '), lineWidth(terminal)));
  return lines.map((line) => `${line}\n`).join('');
}

function joined(...parts: (string | false | undefined)[]): string {
  return parts.filter(Boolean).join(GAP);
}

function lineWidth({ outIsTerminal, columns = DEFAULT_COLUMNS }: Terminal): number {
  return outIsTerminal ? columns : Number.POSITIVE_INFINITY;
}

function fieldLines(write: DescribedWrite, isNamed: boolean, width: number): string[] {
  const { fields = [], moreFields = 0 } = write.change ?? {};
  const lines = fields.map((field) => fieldsText({ fields: [field], moreFields: 0 }));
  if (moreFields > 0) lines.push(`and ${moreFields} more`);
  if (fields.length === 0) lines.push(valueWords(write));
  lines.push(leaseWords(write));
  return [
    ...(isNamed ? [`    ${writeWords(write)}`] : []),
    ...lines
      .filter(Boolean)
      .flatMap((line) => fillLines(line.split(' '), width - FIELD_INDENT.length))
      .map((line) => FIELD_INDENT + line),
  ];
}

function shownTime(bounds: TimeBounds): { day: string; clock: string } {
  const [sign, millis] = estimateOf(bounds);
  if (millis === undefined) return { day: '', clock: '' };
  const [, date, clock, zone = ''] = /^(.*)T(.{8})(.*)$/.exec(timeText(millis)) ?? [];
  return { day: `${date}, UTC${zone.replace('Z', '')}`, clock: `${sign}${clock}` };
}

/** Returns one time, and a sign for how it is meant: exactly, about, after, before or in doubt. */
function estimateOf(bounds: TimeBounds): [sign: string, millis: number | undefined] {
  const { notBefore, notAfter, isDoubtful } = bounds;
  if (isDoubtful) return ['?', notBefore ?? notAfter];
  if (notBefore === undefined) return ['<', notAfter && Math.ceil(notAfter / 1000) * 1000];
  if (isExact(bounds)) return [' ', notBefore];
  const isNarrow = notAfter !== undefined && notAfter - notBefore <= ESTIMATE_MILLIS;
  return isNarrow ? ['~', Math.round((notBefore + notAfter) / 2)] : ['>', notBefore];
}
