/* The texts in the field `errors` of a member's status. */

/**
 * Only etcdkit reports this. It omits the reason, which may name a key that the caller may not read.
 */
export const DATABASE_MISMATCH = 'etcdkit: the database does not match the WAL';

/**
 * Matches an alarm as etcd writes it. The spaces differ between releases, and the member's id is
 * left out if the leader does not know which member is at fault.
 */
const ALARM = /^(?:memberID: ?(\d+) +)?alarm: ?(NOSPACE|CORRUPT)\b/;

interface StatusAlarm {
  /** 0 if the alarm names no member. */
  readonly memberId: bigint;
  readonly kind: 'NOSPACE' | 'CORRUPT';
}

/** Returns undefined for an error that is no alarm. */
export function parseAlarm(error: string): StatusAlarm | undefined {
  const [, memberId = '0', kind] = ALARM.exec(error) ?? [];
  return kind === 'NOSPACE' || kind === 'CORRUPT'
    ? { memberId: BigInt(memberId), kind }
    : undefined;
}

interface MemberStatus {
  readonly header: { readonly memberId: bigint } | undefined;
  readonly errors: readonly string[];
}

/**
 * Returns the fault that a member reports of its own data, as a clause. The status has the alarms
 * too, so this needs no further call or permission.
 */
export function doubtOf({ header, errors }: MemberStatus): string | undefined {
  const id = header?.memberId ?? 0n;
  const member = `member ${id.toString(16)}`;
  if (errors.includes(DATABASE_MISMATCH))
    return `${member} reported that its database does not match its WAL`;
  const accused = errors
    .map(parseAlarm)
    .flatMap((at) => (at?.kind === 'CORRUPT' ? at.memberId : []));
  if (accused.includes(id)) return `${member} had a CORRUPT alarm`;
  return accused.includes(0n) ? `a CORRUPT alarm may have meant ${member}` : undefined;
}
