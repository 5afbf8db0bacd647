/** See `../warnings.test.ts`. */
export const CLUSTER_WARNINGS: Record<string, string[]> = {};
