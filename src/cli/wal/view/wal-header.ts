import { counted } from '../../../base/counted.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { shortVersion } from '../../../base/release.js';
import { shownText } from '../../../base/shown-key.js';
import type { Bounds } from '../../../member/replay/outcomes/outcome.js';
import { endOf } from '../../../storage/offline/log-coverage.js';
import { datedPeriod } from '../../../tools/read/log-period.js';
import type { WalView } from '../../../tools/read/wal-view/wal-view.js';
import { timeText } from '../../../tools/sources/time/moment.js';
import { neededFiles } from '../../../tools/wal/needed-files.js';
import { memberWords } from './entry-words.js';

type Parts = WalView['parts'];

/** Returns the sentences that say whose WAL this is, what it spans, and how its database relates. */
export async function walHeader({ parts }: WalView): Promise<string[]> {
  const sentences = [
    identitySentence(parts),
    extentSentence(parts),
    timeSentence(parts),
    databaseSentence(parts),
    await filesSentence(parts),
    laterTermSentence(parts),
  ];
  return sentences.filter((text) => text !== '');
}

function identitySentence({ log, survey }: Parts): string {
  const { memberId, clusterId } = log.reader.outline.identity;
  if (memberId === 0n) return 'The WAL does not say which member wrote it.';
  const version = shortVersion(log.facts?.version || survey.version || '');
  const program = log.facts?.path.endsWith('.lmdb') ? 'etcdkit, cluster version' : 'etcd';
  const release = version ? `, ${log.facts ? program : 'version'} ${shownText(version)}` : '';
  const removal = log.facts?.removedMembers.has(memberId)
    ? ' It was removed from the cluster.'
    : '';
  return `Member ${memberWords(memberId, survey.names)} of cluster ${clusterId.toString(16)}${release}.${removal}`;
}

function extentSentence(parts: Parts): string {
  const { log, files, outcomes } = parts;
  const { firstIndex, lastIndex, lastTerm } = log.reader.outline;
  if (lastIndex === 0) return 'The WAL has no entries.';
  // The name of a file has the index at which it begins.
  const first = hasReadAllFiles(parts) ? firstIndex : Math.max(1, files.files[0]?.index ?? 0);
  const entries = `Entries ${first} to ${lastIndex}, up to term ${lastTerm}`;
  const { first: before, last } = outcomes.revisions;
  if (!Number.isFinite(last.high)) return `${entries}.`;
  if (isTail(parts) || before.high >= last.low)
    return `${entries}; last revision ${boundsText(last)}.`;
  const start = `${before.high + 1}${before.low < before.high ? ' (or earlier)' : ''}`;
  return `${entries}; revisions ${start} to ${boundsText(last)}.`;
}

function boundsText({ low, high }: Bounds): string {
  return low === high ? `${low}` : `${low} (or later)`;
}

function hasReadAllFiles({ log, files }: Parts): boolean {
  return log.reader.files.files.length === files.files.length;
}

function isTail(parts: Parts): boolean {
  return parts.entries !== parts.log.reader || !hasReadAllFiles(parts);
}

function timeSentence(parts: Parts): string {
  const period = datedPeriod(parts.chronology);
  if (period === undefined) return '';
  if (isTail(parts)) return `The last known time is ${timeText(period.endMillis)}.`;
  return `Known times: ${timeText(period.startMillis)} to ${timeText(period.endMillis)}.`;
}

function databaseSentence({ log, outcomes, files }: Parts): string {
  const { facts, databaseProblem, reader } = log;
  const effect = outcomes.beginsEmpty ? '' : ', so outcomes and revisions are unknown';
  if (databaseProblem !== undefined)
    return `The database cannot be used${effect}: ${shownText(databaseProblem)}`;
  if (facts === undefined) return `No database is given${effect}.`;
  if (outcomes.facts === undefined) return `The database contradicts the WAL${effect}.`;
  const behind = endOf(reader.outline) - facts.appliedIndex;
  const database = `The database lists ${counted(facts.members.size, 'member')}, and`;
  if (behind === 0) return `${database} has applied all entries.`;
  if (behind < 0)
    return `${database} is ${counted(-behind, 'entry', 'entries')} ahead of ${files.isWhole ? 'the WAL' : 'these files'}.`;
  const entries = behind === 1 ? 'entry' : `${behind} entries`;
  return `${database} ${facts.isIndexExact ? 'lacks' : 'may lack'} the last ${entries}.`;
}

async function filesSentence({ log, files }: Parts): Promise<string> {
  const needed = await neededFiles(nodeFs, files, log.reader.outline, log.facts);
  if (needed === undefined) return '';
  const [first] = needed;
  const all = files.files.length;
  if (first === undefined)
    return 'No .snap file matches this WAL; "etcdkit verify" says whether the member can start.';
  if (all === 1) return 'There is one WAL file, which the member needs to start.';
  const share =
    needed.length === all
      ? `all ${all} WAL files`
      : `${needed.length} of ${all} WAL files, from ${first.name} on`;
  return `To start, the member needs ${share}. ${purgeSentence(needed.length, all)}`;
}

/** No file records the two flags, so this only says which of them holds the oldest file. */
function purgeSentence(needed: number, all: number): string {
  // etcd may keep its lock on the file before the first needed one, and then cannot purge it.
  return all > needed + 1
    ? 'For fewer files, lower --max-wals (0 keeps all); --snapshot-count decides how many are needed.'
    : 'For fewer files, lower --snapshot-count: --max-wals purges only those before the last Raft snapshot.';
}

function laterTermSentence({ log }: Parts): string {
  const { hardState, lastTerm, snapshots, lastIndex } = log.reader.outline;
  if (lastIndex === 0 || hardState.term <= Math.max(lastTerm, snapshots.at(-1)?.term ?? 0))
    return '';
  return `The member then reached term ${hardState.term}, but has no entry from a newer leader.`;
}
