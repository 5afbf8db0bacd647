import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { peerUrlsArgument } from '../../cli/cluster/peer-urls.js';
import { badArguments } from '../../cli/exit.js';
import { RESPONSE_FORMATS } from '../../cli/output/output-format.js';

const FLAGS = {
  learner: boolFlag('add the member as a learner, which does not vote until it is promoted'),
  'peer-urls': valueFlag(
    'string',
    '',
    'URLs at which the other members will reach the new one, separated by commas',
  ),
};

/** `member add` (etcd: etcdctl/ctlv3/command/member_command.go). */
export default class MemberAdd extends ClientCommand<typeof FLAGS> {
  static override summary = 'Adds a member, and prints the settings to start it with';
  static override knownAs = [
    'join|meet => --help',
    'cluster join|meet|add => --help',
    'node|peer add',
  ];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'member add <memberName> [options]';
  static override examples = [
    '<%= config.bin %> member add m4 --peer-urls http://10.0.0.4:2380 --learner',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = FLAGS;

  protected override async execute({
    positionals,
    flags,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const name = nameArgument(positionals);
    const peerUrls = flags['peer-urls'];
    const peerURLs = await peerUrlsArgument(peerUrls);
    await this.withClient('before-setup', async ({ client, printer, options }) => {
      // The name is only used in the output, which shows how to start the member. The member itself
      // reports its name to the cluster.
      const request = { peerURLs, isLearner: flags.learner };
      const response = await client.cluster.memberAdd(request, options);
      this.terminal.out(printer.memberAdd(response, { name, peerUrls }));
    });
  }
}

/**
 * Returns the member's name. Older versions of etcdctl accepted `member add <name> <url>`, so the
 * error message suggests `--peer-urls`.
 */
function nameArgument(positionals: readonly string[]): string {
  const [name] = positionals;
  if (name === undefined) throw badArguments('member name not provided');
  if (positionals.length === 1) return name;
  const hints = positionals
    .filter((text) => text.toLowerCase().startsWith('http'))
    .map((text) => `, did you mean --peer-urls=${text}`);
  throw badArguments(`too many arguments${hints.join('')}`);
}
