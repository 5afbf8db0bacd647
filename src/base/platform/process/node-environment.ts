export const nodeEnvironment: Readonly<Record<string, string | undefined>> = process.env;
