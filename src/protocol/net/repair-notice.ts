/** The bodies of the 503 with which a member answers `/readyz` while it repairs one of its files. */
export const REPAIR_NOTICES = {
  database: 'the database is damaged and is being repaired',
  log: 'the log has lost entries and is being recovered',
} as const;
