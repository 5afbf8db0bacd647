/** See `../warnings.test.ts`. */
export const WRITE_WARNINGS: Record<string, string[]> = {};
