import { counted } from '../../base/counted.js';
import { humanizeBytes } from '../../base/go-format.js';
import { goJson } from '../../base/go-json.js';
import type { LogDamage, LogVerdict } from '../../tools/wal/verify-log.js';
import { JsonObject } from '../output/go-json.js';

/** Formats the result of `wal verify` as text. */
export function logVerdictText(verdict: LogVerdict): string {
  const { directory, isSound, damage, torn, problems, segments, snapshots = [] } = verdict;
  const files = segments.map(
    ({ name, records, usedBytes }) =>
      `  ${name}: ${counted(records, 'record')}, ${humanizeBytes(usedBytes)} in use`,
  );
  const snaps = snapshots.map(
    ({ name, isRecorded, fault }) =>
      `  ${name}: ${fault ?? 'whole'}${isRecorded || damage !== undefined ? '' : ', not recorded in the log'}`,
  );
  const head =
    damage === undefined
      ? `${directory}: ${isSound ? 'sound' : 'DAMAGED'} (${extentText(verdict)})`
      : `${directory}: DAMAGED: ${damage.reason} (${placeText(damage)})`;
  const lines = [head, ...problems.map((problem) => `  ${problem}`)];
  if (damage !== undefined) lines.push(`still readable: ${extentText(verdict)}`);
  if (torn !== undefined) {
    lines.push(
      `torn at its end, as after a crash: ${torn.reason} (${placeText(torn)}); the next start removes this record`,
    );
  }
  lines.push(...behindLines(verdict), ...files, ...snaps, '');
  return lines.join('\n');
}

function extentText({ extent, hardState }: LogVerdict): string {
  const { entries, firstIndex, lastIndex, lastTerm } = extent;
  const range =
    entries === 0
      ? 'no entries'
      : `${counted(entries, 'entry', 'entries')}, ${firstIndex} to ${lastIndex}, the last of term ${lastTerm}`;
  return `${range}; commit ${hardState.commit}, term ${hardState.term}`;
}

function placeText({ file, offset, record }: LogDamage): string {
  return `${file}, offset ${offset}, record ${record}`;
}

function behindLines({ behind, damage }: LogVerdict): string[] {
  if (behind === undefined || damage === undefined) return [];
  const { records, offset, firstIndex, lastIndex } = behind;
  const entries = lastIndex > 0 ? `, entries ${firstIndex} to ${lastIndex}` : '';
  return [
    `after the damage, ${counted(records, 'record of this file is', 'records of this file are')} readable again, from offset ${offset} on${entries}`,
    'dump-logs --raw prints them; copy the log before you start a server on it',
  ];
}

/** Formats the result as a JSON object. */
export function logVerdictJson(verdict: LogVerdict): string {
  const { directory, isSound, damage, torn, behind, extent, hardState } = verdict;
  return new JsonObject()
    .requiredString('path', directory)
    .requiredBoolean('sound', isSound)
    .message('damage', damage, damageJson)
    .message('torn', torn, damageJson)
    .requiredNumber('entries', extent.entries)
    .requiredNumber('firstIndex', extent.firstIndex)
    .requiredNumber('lastIndex', extent.lastIndex)
    .requiredNumber('lastTerm', extent.lastTerm)
    .requiredNumber('term', hardState.term)
    .requiredNumber('commit', hardState.commit)
    .message('behind', behind, ({ offset, records, firstIndex, lastIndex }) =>
      new JsonObject()
        .requiredNumber('offset', offset)
        .requiredNumber('records', records)
        .requiredNumber('firstIndex', firstIndex)
        .requiredNumber('lastIndex', lastIndex)
        .toString(),
    )
    .list('segments', verdict.segments, ({ name, records, usedBytes }) =>
      new JsonObject()
        .requiredString('name', name)
        .requiredNumber('records', records)
        .requiredNumber('usedBytes', usedBytes)
        .toString(),
    )
    .list('snapshots', verdict.snapshots ?? [], ({ name, isRecorded, fault }) =>
      new JsonObject()
        .requiredString('name', name)
        .requiredBoolean('recorded', isRecorded)
        .message('fault', fault, goJson)
        .toString(),
    )
    .strings('problems', verdict.problems)
    .toString();
}

function damageJson({ file, offset, record, reason }: LogDamage): string {
  return new JsonObject()
    .requiredString('file', file)
    .requiredNumber('offset', offset)
    .requiredNumber('record', record)
    .requiredString('reason', reason)
    .toString();
}
