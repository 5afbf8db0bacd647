import { nounFor } from '../../base/counted.js';
import { humanizeBytes } from '../../base/go-format.js';
import { shownText } from '../../base/shown-key.js';
import type { DiskUsage } from '../../tools/files/keys/disk-usage.js';
import type {
  DirectoryUsage,
  FileGroup,
  FileKind,
} from '../../tools/files/members/directory-usage.js';
import { fillLines } from '../catalog/wrap.js';

/* Formats what takes the space in a data directory, which `data du` shows on a terminal. */

/** Of the files that are not the member's usual ones, this many are named. */
const NAMED_OTHERS = 5;
/** Such a file is named only if it has this share of the directory. */
const MIN_SHARE = 0.001;
/** The space on disk is named too if it differs from the length of the files by this share. */
const DISK_DIFFERENCE = 0.1;
const NAMED_LEFT_OUT = 3;

/** A noun that can be counted, and the words after it. */
const WORDS: Record<Exclude<FileKind, 'database' | 'other'>, readonly [string, string]> = {
  wal: ['WAL file', ''],
  'prepared-wal': ['WAL file', ' prepared in advance'],
  'broken-copy': ['damaged file', ' kept as .broken'],
  'raft-snapshot': ['Raft snapshot', ' (.snap)'],
  'received-snapshot': ['snapshot', ' received from a leader, in member/snap'],
  'unfinished-snapshot': ['unfinished snapshot', ' in member/snap'],
  'unfinished-defragmentation': ['unfinished defragmentation', ' in member/snap'],
};

/** @param database undefined if it cannot be read */
export function directoryUsageText(
  name: string,
  usage: DirectoryUsage,
  database: DiskUsage | undefined,
  columns = Number.POSITIVE_INFINITY,
): string {
  const { bytes, bytesOnDisk, leftOut } = usage;
  const groups = withSmallOthersJoined(usage);
  const width = Math.max(...groups.map((group) => humanizeBytes(group.bytes).length), 0) + 2;
  const lines = groups.flatMap((group) => {
    const words = group.kind === 'database' ? databaseWords(group, database) : [groupText(group)];
    return fillLines(words, columns - width - 2).map(
      (line, at) => `${(at === 0 ? humanizeBytes(group.bytes) : '').padStart(width)}  ${line}`,
    );
  });
  const differs = Math.abs(bytesOnDisk - bytes) > DISK_DIFFERENCE * bytes;
  const onDisk = differs ? `, which take ${humanizeBytes(bytesOnDisk)} on disk` : '';
  const more = leftOut.length > NAMED_LEFT_OUT ? ' and others' : '';
  const names = leftOut.slice(0, NAMED_LEFT_OUT).map(shownText).join(', ');
  return [
    `${humanizeBytes(bytes)} in ${shownText(name)}${onDisk}`,
    ...lines,
    ...(groups.some(({ kind }) => kind === 'unfinished-snapshot')
      ? ['The member removes unfinished snapshots when it starts.']
      : []),
    ...(leftOut.length > 0
      ? [`Links and closed directories are not counted: ${names}${more}`]
      : []),
    '',
  ].join('\n');
}

function withSmallOthersJoined({ groups, bytes }: DirectoryUsage): FileGroup[] {
  const others = groups.filter(({ kind }) => kind === 'other');
  const named = others
    .filter((group) => group.name !== '' && group.bytes >= MIN_SHARE * bytes)
    .slice(0, NAMED_OTHERS);
  const rest: FileGroup = { kind: 'other', name: '', count: 0, bytes: 0 };
  for (const group of others.filter((each) => !named.includes(each))) {
    rest.count += group.count;
    rest.bytes += group.bytes;
  }
  const listed = groups.filter((group) => group.kind !== 'other' || named.includes(group));
  return rest.bytes > 0 ? [...listed, rest] : listed;
}

function groupText({ kind, name, count }: FileGroup): string {
  if (kind === 'other' || kind === 'database')
    return name === '' ? countText(count, 'other file') : shownText(name);
  const [noun, rest] = WORDS[kind];
  return countText(count, noun) + rest;
}

/** Returns the parts of a line, between which it may be broken. */
function databaseWords({ bytes }: FileGroup, database: DiskUsage | undefined): string[] {
  if (database === undefined) return ['database'];
  const { fileBytes, usedBytes, compactedBytes, keyBytes, leases } = database;
  const history = usedBytes - compactedBytes;
  const parts = [
    [keyBytes - history, 'keys'],
    [history, 'history'],
    [leases.bytes, `in ${countText(leases.count, 'lease')}`],
    [usedBytes - keyBytes - leases.bytes, 'other'],
    [fileBytes - usedBytes, 'free'],
    [bytes - fileBytes, 'preallocated'],
  ] as const;
  const texts = parts.flatMap(([size, what]) => (size > 0 ? `${humanizeBytes(size)} ${what}` : []));
  return ['database:', ...texts.map((text, at) => (at < texts.length - 1 ? `${text},` : text))];
}

function countText(count: number, noun: string): string {
  return `${count.toLocaleString('en-US')} ${nounFor(count, noun)}`;
}
