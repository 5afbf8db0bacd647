export const AREAS: Record<string, { sources: string[]; tests: string[] }>;
export function filesOf(patterns: readonly string[]): string[];
