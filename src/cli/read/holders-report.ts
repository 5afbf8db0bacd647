/**
 * The output of `holders`, which lists who holds each lock or election and who waits for it: a
 * table or JSON lines, and notes on what the list leaves out.
 */

import { counted } from '../../base/counted.js';
import { plainJson, plainObject } from '../../base/plain-value.js';
import type { Shortfall } from '../../base/shortfall.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import type { FoundContests, Participant } from '../../tools/read/holders.js';
import { columns } from '../output/columns.js';
import { leaseId } from '../output/go-text.js';
import { recordFields } from '../output/key-records.js';

export function holdersTable(participants: readonly Participant[]): string {
  const heading = ['NAME', 'ROLE', 'LEASE', 'TTL', 'SINCE', 'VALUE'];
  return columns([heading, ...participants.map(cellsOf)]);
}

export function holdersRecords(
  participants: readonly Participant[],
  format: 'json' | 'jsonl',
): string {
  return participants.map((each) => recordOf(each, format)).join('');
}

/** Returns the lines for stderr that say what the list does not show. */
export function holdersNotes({ contests, leased }: FoundContests): string[] {
  const notes: string[] = [];
  if (leased !== undefined) {
    const example = leased === 'unknown' ? '' : `, such as ${shownKey(leased)},`;
    notes.push(`other keys with a lease${example} are not counted; "ls" shows their leases`);
  }
  for (const { name, more } of contests) {
    if (more > 0) notes.push(`${shownKey(name)} has ${counted(more, 'more waiter')}`);
  }
  return notes;
}

export function holdersShortfalls({ encrypted }: FoundContests): Shortfall[] {
  const text = `${counted(encrypted, 'encrypted Lease was', 'encrypted Leases were')} not read`;
  const hint = '--encryption-provider-config decrypts them';
  return encrypted > 0 ? [{ kind: 'unread', text, hint }] : [];
}

function cellsOf(row: Participant): string[] {
  const { contest, role, key, value, lease, granted, left, createRevision, isForeign } = row;
  const { name, renewal } = contest;
  const seconds = `${left === undefined ? '' : `${left}s of `}${granted}s`;
  const text = isForeign ? `(the key ${shownKey(key)})` : value.length > 0 ? shownKey(value) : '';
  return [
    shownKey(name),
    role,
    lease === 0n ? '-' : leaseId(lease),
    granted === undefined ? '-' : seconds,
    renewal ? `renewed ${shownText(renewal.time)}` : `revision ${createRevision}`,
    text,
  ];
}

function recordOf(row: Participant, format: 'json' | 'jsonl'): string {
  const { contest, role, granted, left, createRevision, isForeign } = row;
  const keyValue = { ...row, modRevision: createRevision, version: 1 };
  const record = plainObject([
    ['name', contest.name.toString()],
    ['role', role],
    ...recordFields(keyValue, format).filter(
      ([name]) => name !== 'mod_revision' && name !== 'version',
    ),
    ['granted_seconds', granted ?? null],
    ['remaining_seconds', left ?? null],
    ['foreign', isForeign],
    ...(contest.renewal ? [['renew_time', contest.renewal.time] as const] : []),
  ]);
  return `${plainJson(record)}\n`;
}
