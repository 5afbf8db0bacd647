/**
 * Stands in for oclif's class `Command`, which all commands extend, when a frequent command such as
 * `get` starts without oclif (see `shortcut.ts`).
 */
export class Command {
  readonly argv: readonly string[];

  constructor(argv: readonly string[]) {
    this.argv = argv;
  }
}
