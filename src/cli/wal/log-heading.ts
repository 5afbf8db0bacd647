import type { LogOutline } from '../../storage/offline/log-outline.js';
import type { LogSnapshot } from '../../tools/wal/open-log.js';
import { JsonObject, jsonArray } from '../output/go-json.js';
import { hexId } from '../output/go-text.js';
import { ROW_HEADER } from './entry-rows.js';

/*
 * What `dump-logs` prints before and after the entries: as text in the words of etcd-dump-logs, or
 * as the first and the last object of `-w json`.
 */

/** The data printed before the entries of a log. */
export interface Heading {
  /** The snapshot after which the dump starts, if there is one. */
  readonly snapshot: LogSnapshot | undefined;
  /** The index of the first entry, if the user specified it. */
  readonly startIndex: number | undefined;
  readonly outline: LogOutline;
  /** Index of the first entry to show. */
  readonly from: number;
  /** Entries from this index on are left out. */
  readonly endIndex: number;
  readonly hasDecoder: boolean;
}

/** Returns the lines above the entries. */
export function logHeading({
  snapshot,
  startIndex,
  outline,
  from,
  endIndex,
  hasDecoder,
}: Heading): string {
  const { memberId, clusterId } = outline.identity;
  const { term, commit, vote } = outline.hardState;
  const { entries, lastIndex } = shownEntries(outline, from, endIndex);
  const lines =
    startIndex === undefined
      ? ['Snapshot:', snapshotText(snapshot), 'Start dumping log entries from snapshot.']
      : [`Start dumping log entries from index ${startIndex}.`];
  lines.push(
    'WAL metadata:',
    `nodeID=${hexId(memberId)} clusterID=${hexId(clusterId)} term=${term} commitIndex=${commit} vote=${hexId(vote)}`,
    `WAL entries: ${entries}`,
    ...(entries > 0 ? [`lastIndex=${lastIndex}`] : []),
    ROW_HEADER + (hasDecoder ? '\tdecoder_status\tdecoded_data' : ''),
    '',
  );
  return lines.join('\n');
}

/**
 * Returns the data of {@link logHeading} as a JSON object. Ids are hexadecimal, except in
 * `conf_state`.
 */
export function logJson({ snapshot, startIndex, outline, from, endIndex }: Heading): string {
  const { memberId, clusterId } = outline.identity;
  const { term, commit, vote } = outline.hardState;
  const { entries, lastIndex } = shownEntries(outline, from, endIndex);
  const json = new JsonObject().requiredString('record', 'log');
  if (startIndex !== undefined) json.requiredNumber('start_index', startIndex);
  json.message('snapshot', snapshot, snapshotJson);
  json
    .requiredString('node_id', hexId(memberId))
    .requiredString('cluster_id', hexId(clusterId))
    .requiredNumber('term', term)
    .requiredNumber('commit_index', commit)
    .requiredString('vote', hexId(vote))
    .requiredNumber('entries', entries);
  if (entries > 0) json.requiredNumber('last_index', lastIndex);
  return json.boolean('torn', outline.torn !== undefined).toString();
}

/** Returns the lines below the entries. */
export function footer(types: string, count: number): string {
  return `\nEntry types (${types}) count is : ${count}\n`;
}

export function endJson(types: string, count: number, isIncomplete: boolean): string {
  return new JsonObject()
    .requiredString('record', 'end')
    .requiredString('entry_types', types)
    .requiredNumber('count', count)
    .boolean('incomplete', isIncomplete)
    .toString();
}

function shownEntries(
  { runs }: LogOutline,
  from: number,
  endIndex: number,
): { entries: number; lastIndex: number } {
  const shown = { entries: 0, lastIndex: 0 };
  for (const { firstIndex, lastIndex } of runs) {
    const last = Math.min(lastIndex, endIndex - 1);
    const count = last - Math.max(firstIndex, from) + 1;
    if (count <= 0) continue;
    shown.entries += count;
    shown.lastIndex = last;
  }
  return shown;
}

function snapshotText(snapshot: LogSnapshot | undefined): string {
  if (snapshot === undefined) return 'empty';
  const { term, index, confState } = snapshot;
  const nodes = confState.voters.map(hexId).join(' ');
  return `term=${term} index=${index} nodes=[${nodes}] confstate=${confStateJson(confState)}`;
}

function snapshotJson({ term, index, confState }: LogSnapshot): string {
  return new JsonObject()
    .requiredNumber('term', term)
    .requiredNumber('index', index)
    .strings('nodes', confState.voters.map(hexId))
    .raw('conf_state', confStateJson(confState))
    .toString();
}

/** Formats the struct like Go's encoding/json, which always writes `auto_leave`. */
function confStateJson(state: LogSnapshot['confState']): string {
  const json = new JsonObject();
  const add = (name: string, ids: readonly bigint[]) =>
    json.raw(name, ids.length === 0 ? undefined : jsonArray(ids.map(String)));
  add('voters', state.voters);
  add('learners', state.learners);
  add('voters_outgoing', state.votersOutgoing);
  add('learners_next', state.learnersNext);
  return json.requiredBoolean('auto_leave', state.autoLeave).toString();
}
