/** Which state to restore. If no field is set, the latest state is restored. */
export interface RecoveryTarget {
  readonly revision?: number | undefined;
  /** In milliseconds since the Unix epoch. */
  readonly timeMillis?: number | undefined;
  /** The number of a timeline. Without a revision or time, its last state is meant. */
  readonly timeline?: number | undefined;
}

/** Whether the user has chosen no revision, time or timeline, and so wants the latest state. */
export function isLatest({ revision, timeMillis, timeline }: RecoveryTarget): boolean {
  return revision === undefined && timeMillis === undefined && timeline === undefined;
}

/** The words of the running restore, which a refusal repeats. They are not quoted. */
export interface RestoreWords {
  /** The first is the name of the program. */
  readonly command: readonly string[];
  /** The flags that name the decryption keys. */
  readonly keyFlags: readonly string[];
}
