/** What the doctor demands of a running cluster. A user can skip each of these by its name. */
export const CHECK_NAMES = [
  'quorum',
  'data',
  'latency',
  'space',
  'certificates',
  // Applies only beside an API server, so it has no line in the table of checks.
  'at-rest-keys',
] as const;

export type CheckName = (typeof CHECK_NAMES)[number];
