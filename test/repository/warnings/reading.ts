/** See `../warnings.test.ts`. */
export const READ_WARNINGS: Record<string, string[]> = {};
