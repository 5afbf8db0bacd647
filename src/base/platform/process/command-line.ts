/**
 * Returns the path of the script that this process runs, and its arguments. Unlike in etcd,
 * passwords such as the discovery password are replaced by `***`.
 */
export function commandLine(): string[] {
  return withoutPasswords(process.argv.slice(1));
}

/** Masks credentials in URLs and the values of flags whose names end with `password`. */
export function withoutPasswords(argv: readonly string[]): string[] {
  return argv.map((argument, index) =>
    /^--?[a-z-]*password$/.test(argv[index - 1] ?? '')
      ? '***'
      : withoutLogins(argument.replace(/^(--?[a-z-]*password)=.*/s, '$1=***')),
  );
}

/** Returns the value of a flag or variable with passwords masked, so that it can be logged. */
export function withoutPassword(name: string, value: string): string {
  return /password$/i.test(name) ? '***' : withoutLogins(value);
}

function withoutLogins(text: string): string {
  return text.replace(/:\/\/[^@/\s]*@/g, '://***@');
}
