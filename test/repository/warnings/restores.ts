/** See `../warnings.test.ts`. */
export const RESTORE_WARNINGS: Record<string, string[]> = {};
