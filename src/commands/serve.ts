import { createRequire } from 'node:module';
import { BaseCommand } from '../cli/bases/base-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { HelpRequested } from '../cli/exit.js';
import type * as start from '../cli/program/start.js';
import { exitAs, processServeHost } from '../cli/serve/serve-host.js';

/**
 * `serve`: runs a member of a cluster. It accepts the flags of `etcd`, in the syntax of Go's `flag`
 * package.
 */
export default class Serve extends BaseCommand {
  static override summary = 'Starts an etcd server';
  static override description =
    'Starts a member with the flags of etcd. With --read-only SOURCE, shows a snapshot, a backup or a data directory to any client of etcd, without changing it: --rev N or --time T shows an earlier state, --identity and --passphrase-file decrypt a backup, and --without-auth disables authentication.';
  static override knownAs = [
    'start|run|server|agent|daemon|up|etcd|redis-server',
    'server|agent start|run',
    '--data-dir=DIR => --data-dir DIR',
    '--listen-client-urls=URLS => --listen-client-urls URLS',
    '--config-file=FILE => --config-file FILE',
  ];
  static override usage = 'serve [flags of etcd]';
  static override examples = ['<%= config.bin %> serve --data-dir default.etcd'];
  static override section: Section = 'Server commands';
  static override programs = ['etcdkit'] as const;

  /**
   * Replaces the usual parsing of flags, because the server parses the whole command line itself.
   */
  override async run(): Promise<void> {
    if (this.argv.length === 1 && /^--?h(elp)?$/.test(this.argv[0] ?? ''))
      throw new HelpRequested();
    const isReadOnly = this.argv.some((word) => /^--?read-only(=|$)/.test(word));
    await (isReadOnly ? this.#serveReadOnly() : this.#serve());
  }

  /**
   * Runs an ordinary server. The build puts the server's code into a separate bundle, whose
   * compiled code is cached between starts. That bundle is loaded by `start.cjs`, the built form of
   * `cli/program/start.ts`.
   */
  #serve(): Promise<never> {
    const { loadServer }: typeof start = createRequire(import.meta.url)('../cli/start.cjs');
    return loadServer().serveAndExit(this.argv, this.invocation.program);
  }

  /** @throws CommandFailure if the server cannot start */
  async #serveReadOnly(): Promise<never> {
    const { readOnlyCommand, serveReadOnly } = await import(
      '../cli/serve/read-only/serve-read-only.js'
    );
    const command = readOnlyCommand(this.argv);
    return exitAs(await serveReadOnly(command, processServeHost(), this.terminal));
  }

  /** The base class requires this method, but {@link run} above never calls it. */
  protected override async execute(): Promise<void> {
    await this.run();
  }
}
