import { argumentText } from '../../base/argument-bytes.js';
import { type KeyText, keyBytes } from '../../base/bytes.js';
import { etcdkitLine } from '../../base/command-variables.js';
import { type Action, JOINED_BY_TIME_NOTE, runsText } from '../../tools/write/actions/action.js';
import { OBSTACLES, type Obstacle } from '../../tools/write/actions/taken-back.js';
import { revertWords } from '../../tools/write/undo.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import type { Change, Span, TakeBack } from './page/api.js';

/*
 * The page changes nothing itself. Beside each change and action it shows a command line that the
 * user can paste to take it back. This file builds those command lines.
 */

const UNTYPABLE: TakeBack = {
  command: undefined,
  text: 'No command line can name this key, because it has a zero byte.',
};

/** Stands in for a command that `revert` would refuse. */
export function noTakeBack(obstacle: Obstacle): TakeBack {
  return { command: undefined, text: `No undo: ${OBSTACLES[obstacle]}.` };
}

/** The commands that take changes back. */
export interface TakeBackCommands {
  /** @param obstacle why `revert` would refuse it */
  ofChange(
    change: Pick<Change, 'key' | 'revision' | 'action' | 'gap'>,
    obstacle?: Obstacle,
  ): TakeBack;
  ofAction(action: Pick<Action, 'runs' | 'isJoinedByTime'>): TakeBack;
  /** Takes back all changes of a prefix in a span. Undefined if no single command can do that. */
  ofSpan(prefix: KeyText, span: Span, namespace?: string): TakeBack | undefined;
}

/** How a command reaches the cluster. */
interface Target {
  readonly connection: readonly string[];
  /** Returns the flag that names the shown timeline, if that is known by now. */
  readonly timelineFlags?: () => readonly string[];
}

function takeBack(key: KeyText, text: string, words: readonly string[]): TakeBack {
  return key.includes('\0') ? UNTYPABLE : { text, command: etcdkitLine(words) };
}

function operand(key: KeyText): string[] {
  const word = argumentText(keyBytes(key));
  return word.startsWith('-') ? ['--', word] : [word];
}

/**
 * Returns the commands for a page that shows a running cluster. All of them are `revert`.
 * @param sources further flags for each command: `--from` for other sources of the history, and the
 *   flags that name the files for decrypting backups and values
 */
export function inCluster(target: Target, sources: readonly string[]): TakeBackCommands {
  const connection = (): string[] => [
    ...target.connection,
    ...sources,
    ...(target.timelineFlags?.() ?? []),
  ];
  return {
    ofChange({ key, revision, gap }, obstacle) {
      if (obstacle !== undefined) return noTakeBack(obstacle);
      const words = revertWords([revision], {
        key: keyBytes(key),
        connection: connection(),
      });
      if (gap !== undefined) words[1] = `--rev=${gap.from}..${gap.to}`;
      return takeBack(key, 'To revert it:', words);
    },
    ofAction({ runs, isJoinedByTime }) {
      const words = ['revert', `--rev=${runsText(runs)}`, '--merge', ...connection()];
      const doubt = isJoinedByTime ? `Note: ${JOINED_BY_TIME_NOTE}. ` : '';
      return takeBack('', `${doubt}It keeps later changes, shows its plan and asks first:`, words);
    },
    ofSpan(prefix, { from, to }, namespace) {
      const selection = namespace ? [`--namespace=${namespace}`] : prefix ? [] : ['--all-keys'];
      const prefixFlag = prefix === '' || meansPrefix(prefix, false) ? [] : ['--prefix'];
      const keys = [...selection, ...prefixFlag, ...(prefix ? operand(prefix) : [])];
      const flags = [`--start-rev=${from}`, `--end-rev=${to}`, ...connection()];
      return takeBack(prefix, 'It shows its plan and asks first:', ['revert', ...flags, ...keys]);
    },
  };
}

/**
 * Returns the commands for a page that shows a file or backups. They write the earlier value into
 * the running cluster.
 * @param source the flags that name a file or backups
 */
export function fromFile(target: Target, source: readonly string[]): TakeBackCommands {
  const { connection, timelineFlags } = target;
  // `undelete` can choose a timeline only in a single store.
  const isOneSource = source.filter((flag) => flag.startsWith('--from=')).length === 1;
  return {
    ofChange({ key, revision, action, gap }) {
      // A creation is taken back with `revert`, and not with `del`, because a revert first checks
      // that the key has not changed since.
      if (action === 'created')
        return inCluster(target, source).ofChange({ key, revision, action, gap });
      const flags = [...connection, ...source, `--rev=${(gap?.from ?? revision) - 1}`, '--exact'];
      if (isOneSource) flags.push(...(timelineFlags?.() ?? []));
      if (action === 'changed') flags.push('--overwrite');
      const text = 'To write the value from before this change into the running cluster:';
      return takeBack(key, text, ['undelete', ...flags, ...operand(key)]);
    },
    ofAction: (action) => inCluster(target, source).ofAction(action),
    ofSpan: () => undefined,
  };
}
