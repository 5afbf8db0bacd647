import { withoutUrlSecrets } from '../../url-secrets.js';

/**
 * Returns the path of the script that this process runs, and its arguments. Unlike in etcd,
 * passwords such as the discovery password are replaced by `***`.
 */
export function commandLine(): string[] {
  return withoutPasswords(process.argv.slice(1));
}

/** Masks the passwords in a command line; see {@link withoutPassword}. */
export function withoutPasswords(argv: readonly string[]): string[] {
  return argv.map((argument, index) => {
    const before = argv[index - 1] ?? '';
    if (/^--?[a-z-]*(password|user)$/.test(before)) return withoutPassword(before, argument);
    const [, flag, value] = /^(--?[a-z-]+)=(.*)/s.exec(argument) ?? [];
    if (flag === undefined || value === undefined) return withoutUrlSecrets(argument);
    return `${flag}=${withoutPassword(flag, value)}`;
  });
}

/**
 * Returns the value of a flag or variable so that it can be logged. Masks credentials in URLs, the
 * value if the name ends with `password`, and what follows a colon if the name ends with `user`.
 */
export function withoutPassword(name: string, value: string): string {
  if (/password$/i.test(name)) return '***';
  return /user$/i.test(name) ? value.replace(/:.*/s, ':***') : withoutUrlSecrets(value);
}
