/** The body of the 503 with which a member answers `/readyz` while it repairs its database. */
export const REPAIR_NOTICE = 'the database is damaged and is being repaired';
