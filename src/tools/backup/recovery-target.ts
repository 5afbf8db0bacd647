/** Which state to restore. If no field is set, the latest state is restored. */
export interface RecoveryTarget {
  readonly revision?: number | undefined;
  /** In milliseconds since the Unix epoch. */
  readonly timeMillis?: number | undefined;
}

/** Whether the user has chosen neither a revision nor a time, and so wants the latest state. */
export function isLatest({ revision, timeMillis }: RecoveryTarget): boolean {
  return revision === undefined && timeMillis === undefined;
}
