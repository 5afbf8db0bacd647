import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { nodeRandom } from '../base/platform/random/node-random.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { noArguments } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import type { Invocation } from '../cli/bases/base-command.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName } from '../cli/catalog/programs.js';
import { formatReport } from '../cli/conformance/conformance-report.js';
import type { Session } from '../cli/connection/session.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { writeTextFile } from '../cli/files/text-file.js';
import type { OutputFormat } from '../cli/output/output-format.js';
import { undoneBySignals } from '../cli/terminal/interruption.js';
import { httpRequest } from '../client/http-request.js';
import { AREA_NAMES, type AreaName, type SideEffect } from '../tools/conformance/check.js';
import { type CheckState, inState } from '../tools/conformance/report.js';
import { type CheckOptions, runChecks } from '../tools/conformance/run-checks.js';

const FLAGS = {
  prefix: valueFlag(
    'string',
    '/etcdkit-conformance/',
    'prefix of the keys that the checks write, and delete afterwards',
  ),
  area: valueFlag('strings', '', `check only these areas: ${AREA_NAMES.join(', ')}`, {
    values: AREA_NAMES,
  }),
  junit: valueFlag('string', '', 'also write the results to this file, as JUnit XML'),
  'allow-compaction': boolFlag('also check compaction, which removes the history of all keys'),
  'allow-auth': boolFlag(
    'also check permissions, which adds users and briefly enables authentication',
  ),
};

const SIDE_EFFECTS: readonly SideEffect[] = ['compaction', 'auth'];

type Values = FlagValues<typeof FLAGS>;

/** `conformance`, which only etcdkit has: reports which parts of etcd's API a server lacks. */
export default class Conformance extends ClientCommand<typeof FLAGS> {
  static override summary = 'Checks which parts of the etcd API a server supports';
  static override description =
    "Uses any server that speaks etcd's API, such as kine or a proxy, and lists what a client would miss. Each check writes only below a prefix of its own. Features that are newer than the version of the server do not count. Exits with 0 if every check got its answers and nothing is missing. --command-timeout limits the wait for each answer.";
  static override formats = ['simple', 'table', 'json', 'junit'] as const;
  static override usage = 'conformance';
  static override givesVerdict = true;
  static override examples = [
    '<%= config.bin %> conformance --endpoints 127.0.0.1:2379',
    '# For a CI system, on a server that nobody else uses\n<%= config.bin %> conformance --allow-compaction --allow-auth --junit results.xml',
  ];
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  protected override readonly loggerName = undefined;

  /** Accepts `--endpoint` for `--endpoints`, because the command checks only one server. */
  constructor(argv: readonly string[], invocation: Invocation) {
    super(
      argv.map((word) => word.replace(/^--endpoint(?==|$)/, '--endpoints')),
      invocation,
    );
  }

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    noArguments(positionals, 'conformance takes no arguments: give the server with --endpoints');
    const format = this.requireFormat();
    await this.withSession((session) =>
      undoneBySignals((signal) => this.#check(session, flags, format, signal)),
    );
  }

  async #check(
    session: Session,
    flags: Values,
    format: OutputFormat,
    signal: AbortSignal,
  ): Promise<void> {
    const report = await runChecks({ ...(await this.#options(session, flags)), signal });
    if (flags.junit !== '')
      await writeTextFile(flags.junit, formatReport(report, 'junit'), { isShared: true });
    await this.write(formatReport(report, format));
    if (report.leftPrefix !== undefined) {
      this.terminal.error(`could not delete the keys below ${report.leftPrefix}\n`);
    }
    const has = (state: CheckState): boolean => inState(report, state).length > 0;
    if (has('no answer')) {
      this.terminal.error('some checks got no answer; on a slow link, raise --command-timeout\n');
    }
    if (has('missing') || has('no answer') || report.leftPrefix !== undefined) {
      throw new CommandFailure(ExitCode.Error);
    }
  }

  async #options(session: Session, flags: Values): Promise<CheckOptions> {
    const [endpoint, another] = session.endpoints;
    if (endpoint === undefined || another !== undefined) {
      const text = 'conformance checks one server: give it with --endpoints';
      throw badArguments(text);
    }
    // Some checks write through the JSON API and not through the client, so the client's own
    // refusal of writes in a read-only context would not stop them.
    session.requireWritable();
    const { grpcJsConnector } = await import('../client/transport/grpc-js-connection.js');
    const httpTarget = { endpoint, tls: session.tls, environment: this.terminal.environment };
    return {
      endpoint,
      server: {
        client: await session.clientThrough(grpcJsConnector),
        clock: nodeClock,
        random: nodeRandom,
        http: (call, signal) => httpRequest(httpTarget, call, signal),
      },
      areas: areasOf(flags.area),
      prefix: flags.prefix,
      limitMillis: session.flags['command-timeout'],
      allowed: new Set(SIDE_EFFECTS.filter((effect) => flags[`allow-${effect}`])),
    };
  }
}

/** @throws CommandFailure if an area is unknown */
function areasOf(names: readonly string[]): readonly AreaName[] {
  if (names.length === 0) return AREA_NAMES;
  const unknown = names.find((name) => !AREA_NAMES.some((known) => known === name));
  if (unknown === undefined) return AREA_NAMES.filter((known) => names.includes(known));
  const text = `unknown --area ${unknown}: must be ${AREA_NAMES.join(', ')}`;
  throw badArguments(text);
}
