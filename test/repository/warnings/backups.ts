/** See `../warnings.test.ts`. */
export const BACKUP_WARNINGS: Record<string, string[]> = {};
