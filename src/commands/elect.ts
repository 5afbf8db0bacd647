import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand, type ClientContext } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { LeasedWork } from '../cli/etcdctl/lock/leased-work.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import { abortedBySignals, ETCD_SIGNALS } from '../cli/terminal/interruption.js';
import {
  CANDIDACY_LOST,
  Election,
  ElectionError,
  observeLeaders,
} from '../client/concurrency/election.js';
import { Session as Lease } from '../client/concurrency/session.js';
import { errorText } from '../client/errors.js';
import { RangeResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';

const FLAGS = {
  listen: boolFlag('observe the election without campaigning; print each new leader', {
    short: 'l',
  }),
};

/** etcdctl's message if the candidate's lease expires or its key is deleted. */
const EXPIRED = 'elect: session expired';

/**
 * `elect`: takes part in an election, or prints its leaders (etcd:
 * etcdctl/ctlv3/command/elect_command.go). It runs until it is stopped, so `--command-timeout` does
 * not limit it as a whole.
 */
export default class Elect extends ClientCommand<typeof FLAGS> {
  static override summary = 'Campaigns in a leader election, or observes it';
  static override knownAs = ['election|campaign'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'elect <election-name> [proposal]';
  static override examples = [
    '<%= config.bin %> elect leader host-1',
    '<%= config.bin %> elect leader --listen',
  ];
  static override section: Section = 'Concurrency commands';
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [name, proposal, ...rest] = input.positionals;
    if (name === undefined || rest.length > 0) {
      throw badArguments(
        'elect takes one election name argument and an optional proposal argument',
      );
    }
    // As in etcdctl, a failed login is reported before a contradiction in the arguments.
    await this.withClient('none', async (context) => {
      const { listen } = input.flags;
      if (proposal === undefined) {
        if (!listen) throw badArguments('no proposal argument but -l not set');
        await this.#observe(argumentBytes(name), context);
        return;
      }
      if (listen) throw badArguments('proposal given but -l is set');
      await this.#campaign(argumentBytes(name), argumentBytes(proposal), context);
    });
  }

  /**
   * Waits until elected, prints the leader's key and proposal, and leads until a signal arrives.
   */
  async #campaign(name: Buffer, proposal: Buffer, context: ClientContext): Promise<void> {
    const { client, printer, session } = context;
    const lease = await Lease.open(client);
    const work = new LeasedWork(client, lease, session.flags['command-timeout']);
    const election = new Election(lease, name);
    const { interrupted: signal } = work;
    const campaign = election.campaign(proposal, { signal }).catch((error: unknown) => {
      const isLost = error instanceof ElectionError && error.message === CANDIDACY_LOST;
      throw isLost ? new CommandFailure(ExitCode.Error, EXPIRED) : error;
    });
    await work.wait(campaign, EXPIRED);
    const response = await work.wait(client.kv.range({ key: election.key }), EXPIRED);
    if (response.kvs.length === 0) throw new CommandFailure(ExitCode.Error, EXPIRED);
    this.terminal.out(printer.get(response));
    await work.hold(response, EXPIRED);
    await work.finish(election.resign());
  }

  /** Prints each leader and each value that it proclaims, until a signal arrives. */
  async #observe(name: Buffer, { client, printer }: ClientContext): Promise<void> {
    const signal = abortedBySignals(ETCD_SIGNALS);
    let cause: unknown;
    try {
      for await (const { header, kv } of observeLeaders(client, name, { signal })) {
        this.terminal.out(printer.get(RangeResponse.create({ header, kvs: [kv] })));
      }
    } catch (error) {
      cause = error;
    }
    if (signal.aborted) return;
    throw new CommandFailure(ExitCode.Error, 'elect: observer lost', {
      cause,
      ...(cause === undefined ? {} : { hint: errorText(cause) }),
    });
  }
}
