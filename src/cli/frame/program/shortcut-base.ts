/** Takes the place of oclif's `Command` in the bundle of the shortcut, which loads no oclif. */
export class Command {
  readonly argv: readonly string[];

  constructor(argv: readonly string[]) {
    this.argv = argv;
  }
}
