import { counted } from '../../base/counted.js';
import { coloursFor } from '../../base/platform/colours.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { BackupCheck } from '../../tools/backup/restore/check-backups.js';
import { textWidth } from '../catalog/wrap.js';
import type { Terminal } from '../terminal/terminal.js';
import { drillScreen, isNodeCheck, nodeAdvice, nodeNotes, readinessJson } from './drill-report.js';

interface ReportOptions {
  readonly isJson: boolean;
  readonly drill: boolean;
  readonly quiet: boolean;
}

/**
 * Turns the results of `backup verify` into a line each. On a terminal, the drill of a control plane
 * gets one screen instead, so the results of a backup wait there until all have arrived.
 */
export class VerifyReport {
  readonly #terminal: Terminal;
  readonly #options: ReportOptions;
  #waiting: BackupCheck[] = [];
  readonly #notes: string[] = [];
  readonly #advice: string[] = [];
  readonly #notesOnScreen = new Set<string>();

  constructor(terminal: Terminal, options: ReportOptions) {
    this.#terminal = terminal;
    this.#options = options;
  }

  /** Returns the text that is due. */
  add(check: BackupCheck): string {
    const { isJson, drill, quiet } = this.#options;
    if (isJson || !drill || quiet || !this.#terminal.outIsTerminal) return this.#lineOf(check);
    const earlier = this.#waiting[0]?.name === check.name ? '' : this.flush();
    this.#waiting.push(check);
    return earlier;
  }

  /** Returns the text of the results that wait. */
  flush(): string {
    const checks = this.#waiting.splice(0);
    const nodes = checks.filter(isNodeCheck);
    const isOnScreen = (check: BackupCheck): boolean =>
      check.state === 'sound' ||
      isNodeCheck(check) ||
      (check.part === 'at_rest' && nodes.some(({ node }) => node === (check.node ?? node)));
    if (nodes.length === 0 || !checks.every(isOnScreen))
      return checks.map((check) => this.#lineOf(check)).join('');
    for (const note of nodes.flatMap(({ start }) => start.untriedKeys))
      this.#notesOnScreen.add(note);
    const colours = coloursFor(true, this.#terminal.environment);
    return drillScreen(checks, nodeClock.wallMillis(), textWidth(this.#terminal), colours);
  }

  /** Returns what goes to standard error at the end. */
  notes(limitations: Iterable<string>): string {
    const notes = [...limitations, ...this.#notes].filter((note) => !this.#notesOnScreen.has(note));
    const lines = this.#options.quiet ? [] : notes.map((note) => `Note: ${note}\n`);
    return [...lines, ...this.#advice].join('');
  }

  #lineOf(check: BackupCheck): string {
    const { isJson, drill, quiet } = this.#options;
    const isHidden = quiet && check.state === 'sound';
    if (isNodeCheck(check) && !isHidden) {
      this.#notes.push(...nodeNotes(check));
      this.#advice.push(...nodeAdvice(check));
    }
    if (isJson) return `${jsonOf(check)}\n`;
    return isHidden ? '' : `${textOf(check, drill)}\n`;
  }
}

/** The JSON field `isSound` for each result. It is null if the check cannot tell. */
const IS_SOUND = {
  sound: true,
  damaged: false,
  failed: false,
  doubtful: null,
  unreadable: null,
  refused: null,
} as const;

function jsonOf(check: BackupCheck): string {
  const { name, part, state, ...facts } = check;
  const start = isNodeCheck(check) && { start: undefined, ...readinessJson(check.start) };
  const result = { isSound: IS_SOUND[state], ...facts, ...start };
  return JSON.stringify(part === 'snapshot' ? { name, ...result } : { name, [part]: result });
}

const PART_NAMES = {
  snapshot: '',
  changes: ', later changes',
  files: ', files',
  at_rest: ', at-rest keys',
} as const;

function textOf(check: BackupCheck, isDrilled: boolean): string {
  const node = 'node' in check && check.node ? ` of ${check.node}` : '';
  return `${check.name}${PART_NAMES[check.part]}${node}: ${resultText(check, isDrilled)}`;
}

function resultText(check: BackupCheck, isDrilled: boolean): string {
  if (check.state === 'damaged')
    return `${check.part === 'at_rest' || 'start' in check ? 'failed' : 'damaged'}: ${check.problem}`;
  if (check.state === 'doubtful') return `doubtful: ${check.problem}`;
  if (check.state === 'failed') return `intact, but its last drill failed: ${check.problem}`;
  if (check.state !== 'sound') return `not checked: ${check.problem}`;
  switch (check.part) {
    case 'snapshot': {
      const used = isDrilled ? ', restored and used' : '';
      return `sound${used} (revision ${check.revision}, ${counted(check.keys, 'key')})`;
    }
    case 'changes':
      return `sound until ${check.until} (revision ${check.revision})`;
    case 'files':
      return `sound (${counted(check.count, 'file')} as of ${check.time})`;
    case 'at_rest':
      return `sound (values decrypted with ${check.keys.join(' and ')})`;
  }
}
