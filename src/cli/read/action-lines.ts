/**
 * The lines that show the changes of one action to a person, such as
 * `~ deployment/web  replicas: 2 -> 5`, and the command that takes the action back. `history` and
 * the plans of `revert` print them.
 */

import { etcdkitLine } from '../../base/command-variables.js';
import { type Colours, coloursFor, NO_COLOURS } from '../../base/platform/colours.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import { namespaceOf, type ObjectName } from '../../tools/decoding/object-name.js';
import { type ActionChange, runsText } from '../../tools/write/actions/action.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import { factWords } from '../output/fact-words.js';
import { textWidth } from '../output/text-width.js';
import type { Terminal } from '../terminal/terminal.js';
import { CONTINUATION, filledLines } from './change-lines.js';
import { type ChangedFields, fieldsText, fittedFields } from './fields-text.js';

const SIGNS = { created: '+', changed: '~', deleting: '-', deleted: '-' } as const;
const COLOURS = { created: 'green', changed: 'yellow', deleting: 'red', deleted: 'red' } as const;
/** Names are padded to at most this width. */
const MAX_NAME_COLUMNS = 36;
/** A line that counts changes names at most this many kinds. */
const MAX_KINDS = 6;
/**
 * Matches the beginnings of field paths that users of kubectl usually leave out. For example,
 * `spec.template.spec.containers[web].image` is shortened to `containers[web].image`.
 */
const USUAL_PATH = /^(?:metadata\.|spec\.(?:jobTemplate\.spec\.)?(?:template\.spec\.)?)/;

export interface LineStyle {
  readonly colours: Colours;
  /** Whether values, leases and causes are shown too. The lines that scripts read lack them. */
  readonly showsFacts: boolean;
  /** Undefined if lines may have any length. */
  readonly columns: number | undefined;
  /** The one namespace that the user has named, which the lines then leave out. */
  readonly namespace: string | undefined;
}

/** @param isTerminal whether the lines go to a terminal; only then are they coloured and clipped */
export function lineStyle(
  terminal: Terminal,
  isTerminal: boolean | undefined,
  namespaces: readonly string[] = [],
): LineStyle {
  return {
    colours: isTerminal ? coloursFor(true, terminal.environment) : NO_COLOURS,
    showsFacts: isTerminal === true,
    columns: isTerminal ? terminal.columns : undefined,
    namespace: namespaces.length === 1 ? namespaces[0] : undefined,
  };
}

/**
 * Returns a line for each of the first `limit` changes, and one line that counts the others. If
 * only one change would be left over, it is listed in place of that count.
 */
export function changeLines(
  changes: readonly ActionChange[],
  limit: number,
  style: LineStyle,
): string {
  const listed = changes.slice(0, changes.length > limit + 1 ? limit : undefined);
  const names = listed.map(({ key, object }) => nameText(key, object, style.namespace));
  const width = Math.min(MAX_NAME_COLUMNS, Math.max(...names.map(textWidth)));
  const lines = listed.map((change, index) => {
    const { effect, object } = change;
    const name = names[index] ?? '';
    const padding = ' '.repeat(Math.max(0, width - textWidth(name)));
    const start = `  ${SIGNS[effect]} ${name}`;
    const details =
      effect === 'deleting'
        ? 'waits for its finalizers'
        : fieldsAfter(start + padding, briefFields(change, object), style.columns);
    const parts = [details, ...(style.showsFacts ? actionFacts(change) : [])];
    const rest = parts.some(Boolean) ? filledLines([start + padding, ...parts], style.columns) : '';
    return `  ${style.colours[COLOURS[effect]](start.trimStart())}${rest.slice(start.length)}\n`;
  });
  const others = changes.slice(listed.length);
  return lines.join('') + (others.length > 0 ? `  and ${countsText(others)}\n` : '');
}

/** Returns fields that fit on the line after `start`, or else on a line of their own. */
function fieldsAfter(start: string, change: ChangedFields, columns: number | undefined): string {
  if (columns === undefined) return fieldsText(change);
  const beside = fittedFields(change, columns - textWidth(`${start}  `));
  return beside ?? fieldsText(change, columns - CONTINUATION);
}

export function actionFacts({ facts, effect }: ActionChange): string[] {
  return facts === undefined ? [] : factWords(facts, effect === 'deleted');
}

/**
 * Returns the name under which a key is shown: the key itself, or `deployment/web in shop` for a
 * Kubernetes object.
 * @param namespace the namespace that the user has named; it is left out of the names of its
 *   objects
 */
export function nameText(
  key: Buffer,
  object: ObjectName | undefined,
  namespace: string | undefined,
): string {
  if (object === undefined) return shownKey(key);
  const name = shownText(`${object.kind}/${object.name}`);
  if (namespaceOf(object) === namespace) return name;
  if (object.namespace !== '') return `${name} in ${shownText(object.namespace)}`;
  return namespace === undefined ? name : `${name} (outside ${shownText(namespace)})`;
}

/**
 * Returns the changed fields, for a Kubernetes object with shortened paths: see
 * `USUAL_PATH`. If the fields concern only one container, `containers[web].image` becomes `image`.
 */
export function briefFields(change: ChangedFields, object: ObjectName | undefined): ChangedFields {
  if (object === undefined) return change;
  const paths = change.fields.map(({ path }) => path.replace(USUAL_PATH, ''));
  const containers = new Set(paths.flatMap((path) => /^containers\[[^\]]*\]\./.exec(path) ?? []));
  const [container = ''] = containers.size === 1 ? containers : [];
  const fields = change.fields.map((field, index) => ({
    ...field,
    path: paths[index]?.replace(container, '') ?? '',
  }));
  return { ...change, fields };
}

/**
 * Returns the `revert` command that takes back the changes of some revisions. Its `--merge` keeps
 * later changes of the same keys.
 * @param connection the flags with which the command reaches the cluster
 */
export function takeBackCommand(
  runs: readonly RevisionRun[],
  connection: readonly string[],
): string {
  return etcdkitLine(['revert', '--rev', runsText(runs), '--merge', ...connection]);
}

function countsText(changes: readonly ActionChange[]): string {
  const counts = new Map<string, number>();
  for (const { object, effect } of changes) {
    const name = `${object?.resource ?? 'keys'} ${effect === 'deleting' ? 'deleted' : effect}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  const kinds = [...counts].sort(([, a], [, b]) => b - a);
  const parts = kinds.slice(0, MAX_KINDS).map(([name, count]) => `${shownText(name)} (${count})`);
  return `${changes.length} more: ${parts.join(', ')}${kinds.length > MAX_KINDS ? ', ...' : ''}`;
}
