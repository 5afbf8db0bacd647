/** What can have become of the request in a WAL entry. */
export const OUTCOME_KINDS = [
  'applied',
  'refused',
  'comparison-failed',
  'no-effect',
  'not-committed',
  'unknown',
] as const;

export type OutcomeKind = (typeof OUTCOME_KINDS)[number];
