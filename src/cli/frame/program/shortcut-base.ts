/**
 * The most frequent commands, such as `get` and `put`, are also built into a bundle that starts
 * faster because it does not load oclif (see `shortcut.ts`). In that bundle, the build replaces
 * oclif's class `Command`, which all commands extend, by this minimal one.
 */
export class Command {
  readonly argv: readonly string[];

  constructor(argv: readonly string[]) {
    this.argv = argv;
  }
}
