/** See `../warnings.test.ts`. */
export const FILE_WARNINGS: Record<string, string[]> = {};
