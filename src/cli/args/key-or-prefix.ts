/**
 * Tells whether a command's KEY argument stands for all keys that begin with it. That must be
 * written on the command line and never depends on the data: otherwise a command for `/users/1`
 * could change `/users/10`.
 */
export function meansPrefix(key: string, hasPrefixFlag: boolean): boolean {
  return hasPrefixFlag || key.endsWith('/');
}
