/** See `../warnings.test.ts`. */
export const FRAME_WARNINGS: Record<string, string[]> = {};
