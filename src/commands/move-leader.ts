import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { memberChoice, memberIdOf } from '../cli/cluster/member-id.js';
import type { Session } from '../cli/connection/session.js';
import { badArguments } from '../cli/exit.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import type { CallOptions } from '../client/caller.js';
import type { Client } from '../client/client.js';

/** `move-leader` (etcd: etcdctl/ctlv3/command/move_leader_command.go). */
export default class MoveLeader extends ClientCommand {
  static override summary = 'Transfers leadership to another member';
  static override knownAs = [
    'failover|step-down|transfer-leader',
    'operator raft transfer-leader',
    'leader transfer|move',
  ];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'move-leader <transferee-member-id>';
  static override examples = ['<%= config.bin %> move-leader 8e9e05c52164694d'];
  static override section: Section = 'Cluster maintenance commands';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const text = singleArgument(positionals, 'move-leader command needs 1 argument');
    const member = memberChoice(text, this.invocation.program);
    await this.withSession(async (session, printer) => {
      this.checkFormat(printer.format);
      const options = session.deadline();
      const { client, leader } = await findLeader(session, options);
      const target = await memberIdOf(member, client, options);
      const response = await client.maintenance.moveLeader(target, options);
      this.terminal.out(printer.moveLeader(leader, target, response));
    });
  }
}

/**
 * Finds the leader by asking each endpoint in turn, because only the leader can transfer its
 * leadership.
 */
async function findLeader(
  session: Session,
  options: CallOptions,
): Promise<{ readonly client: Client; readonly leader: bigint }> {
  for (const endpoint of session.endpoints) {
    const client = await session.client([endpoint]);
    const { header, leader } = await client.maintenance.status(options);
    if (header?.memberId === leader) return { client, leader };
  }
  const given = session.endpoints.join(' ');
  throw badArguments(`no leader endpoint given at [${given}]`);
}
