import type { DumpHeading } from '../../tools/read/wal-view/log-dump.js';
import type { LogSearchResult } from '../../tools/replay/log-search.js';
import type { LogSnapshot } from '../../tools/wal/open-log.js';
import { JsonObject, jsonArray } from '../output/go-json.js';
import { hexId } from '../output/go-text.js';
import type { OutputFormat } from '../output/output-format.js';
import { jsonDocument } from './entry-documents.js';
import { ROW_HEADER } from './entry-rows.js';

/*
 * What `dump-logs` prints before and after the entries: as text in the words of etcd-dump-logs, or
 * as the first and the last object of `-w json`.
 */

/** Returns what is printed above the entries. */
export function headingText(
  heading: DumpHeading,
  format: OutputFormat,
  hasDecoder: boolean,
): string {
  return format === 'simple'
    ? plainHeading(heading, hasDecoder)
    : inFormat(logJson(heading), format);
}

/** Returns what is printed below the entries. */
export function footerText(
  { count, limits }: LogSearchResult,
  format: OutputFormat,
  types: string,
): string {
  if (format === 'simple') return `\nEntry types (${types}) count is : ${count}\n`;
  const json = new JsonObject()
    .requiredString('record', 'end')
    .requiredString('entry_types', types)
    .requiredNumber('count', count)
    .boolean('incomplete', limits.faults.length > 0);
  return inFormat(json.toString(), format);
}

/** Converts the heading or the footer to a format. `-w k8s` prints nothing but objects. */
function inFormat(json: string, format: OutputFormat): string {
  return format === 'k8s' ? '' : `${format === 'yaml' ? jsonDocument(json) : json}\n`;
}

function plainHeading(heading: DumpHeading, hasDecoder: boolean): string {
  const { snapshot, startIndex, outline, entries, lastIndex } = heading;
  const { memberId, clusterId } = outline.identity;
  const { term, commit, vote } = outline.hardState;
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
 * Returns the data of {@link plainHeading} as a JSON object. Ids are hexadecimal, except in
 * `conf_state`.
 */
function logJson({ snapshot, startIndex, outline, entries, lastIndex }: DumpHeading): string {
  const { memberId, clusterId } = outline.identity;
  const { term, commit, vote } = outline.hardState;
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
