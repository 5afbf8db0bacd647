import { join, posix, resolve } from 'node:path';
import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { isPrintable, quoteGo } from '../../base/go-format.js';
import { absoluteUnixPath } from '../../base/platform/files/paths.js';
import { shellWord } from '../../base/shell-word.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BaseCommand } from '../../cli/bases/base-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { checkedDays, ISSUING_FLAGS, issuingOptions } from '../../cli/cluster/issuing-flags.js';
import { badArguments } from '../../cli/exit.js';
import { columns } from '../../cli/output/columns.js';
import { writeClusterFiles } from '../../tools/cluster/setup/cluster-files.js';
import { checkedHost, plannedMembers } from '../../tools/cluster/setup/planned-members.js';
import {
  clientUrl,
  type Installation,
  isStateDirectory,
  peerUrl,
} from '../../tools/cluster/setup/settings-files.js';

const FLAGS = {
  to: valueFlag('string', '', 'new or empty directory for the files', { ifRepeated: 'refuse' }),
  'config-dir': valueFlag(
    'string',
    '/etc/etcd',
    "directory on each member's machine into which its directory will be copied",
  ),
  'data-dir': valueFlag(
    'string',
    '/var/lib/etcd',
    'directory in which each member has a data directory with its name',
  ),
  program: valueFlag(
    'string',
    '/usr/local/bin/etcd',
    'path of the etcd or etcdkit that the systemd units start',
  ),
  'service-user': valueFlag('string', 'etcd', 'user that the systemd units run as'),
  'extra-names': valueFlag(
    'strings',
    '',
    'additional host names and addresses at which clients reach the members',
  ),
  ...ISSUING_FLAGS,
  'authority-days': valueFlag('int', '3650', 'validity of new certificate authorities, in days'),
};

/** `cluster init`, which only etcdkit has: writes all that the members of a new cluster need. */
export default class ClusterInit extends BaseCommand<typeof FLAGS> {
  static override summary = 'Writes the configuration and certificates of a new cluster';
  static override description =
    `Writes for each member a configuration file, a systemd unit and certificates for mutual TLS with clients and peers, and for the administrator a certificate and a file of ETCDCTL_* variables. The files work with etcdkit and with etcd 3.4 or later. Nothing is started or overwritten.
The ports are 2379 and 2380 unless given. Clients and peers have separate CAs, so that no client can act as a member. Each is generated, unless --authority-cert or --peer-authority-cert names it.`;
  static override knownAs = ['init|bootstrap => --help', 'cluster add|bootstrap => --help'];
  static override formats = ['simple', 'json'] as const;
  static override usage =
    'cluster init <name>=<host>[:<client port>:<peer port>]... --to <directory>';
  static override examples = [
    '<%= config.bin %> cluster init a=10.0.0.1 b=10.0.0.2 c=10.0.0.3 --to my-cluster',
    '<%= config.bin %> cluster init a=etcd.example.com --to my-cluster --authority-cert ca.crt --authority-key ca.key',
  ];
  static override section: Section = 'Server commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override writesToPath = true;
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const isJson = this.requireFormat() === 'json';
    const members = plannedMembers(input.positionals);
    const directory = flags.to;
    if (directory === '') throw badArguments('cluster init needs a directory for the files: --to');
    if (!isPrintable(resolve(directory))) throw badArguments('--to has unprintable characters');
    if (given.has('user'))
      throw badArguments('set the user of the systemd units with --service-user');
    const issuing = issuingOptions(input);
    if (issuing.authority && issuing.peerAuthority && given.has('authority-days')) {
      throw badArguments('--authority-days is for a new authority, and both authorities are named');
    }
    const installation = installationOf(flags);
    const plan = {
      ...issuing,
      members,
      installation,
      directory,
      extraNames: flags['extra-names'].map(checkedHost),
      authorityDays: checkedDays('authority-days', flags['authority-days']),
      nowMillis: Date.now(),
    };
    const { notAfterMillis, warnings } = await writeClusterFiles(plan);
    for (const warning of warnings) this.terminal.error(`Warning: ${warning}\n`);

    const rows = members.map((member) => ({
      name: member.name,
      client_url: clientUrl(member),
      peer_url: peerUrl(member),
      directory: join(directory, 'members', member.name),
    }));
    const variables = resolve(directory, 'admin', 'etcdctl.env');
    const notAfter = new Date(notAfterMillis).toISOString();
    if (isJson) {
      const result = { members: rows, environment_file: variables, not_after: notAfter };
      return this.write(`${JSON.stringify(result)}\n`);
    }
    const { configDir, dataDir, user } = installation;
    const steps = [
      `copy its files to ${posix.join(configDir, 'NAME')}, owned by the user ${user}`,
      ...(isStateDirectory(installation)
        ? []
        : [`create ${posix.join(dataDir, 'NAME')}, owned by the user ${user}`]),
      `copy etcd.service to /etc/systemd/system, and run: systemctl enable --now --no-block etcd`,
    ];
    const heading = ['NAME', 'CLIENT URL', 'PEER URL', 'FILES'];
    return this.write(
      [
        columns([heading, ...rows.map((row) => Object.values(row))]),
        "On each member's machine:",
        ...steps.map((step, at) => `  ${at + 1}. ${step}`),
        `To use the cluster from here: . ${shellWord(variables)}`,
        `The certificates expire on ${notAfter.slice(0, 10)}. Before then, run "etcdkit cert renew".\n`,
      ].join('\n'),
    );
  }
}

/** @throws CommandFailure for a value that a systemd unit cannot hold */
function installationOf(flags: FlagValues<typeof FLAGS>): Installation {
  const path = (flag: 'config-dir' | 'data-dir' | 'program'): string => {
    const absolute = absoluteUnixPath(flags[flag]);
    if (absolute === undefined) {
      throw badArguments(`--${flag} is a path on the members' machines, and must begin with "/"`);
    }
    if (isPrintable(absolute) && !/["'\\$]/.test(absolute)) return absolute;
    throw badArguments(
      `--${flag} ${quoteGo(absolute)} has a quotation mark, a backslash, a "$" or an unprintable character`,
    );
  };
  if (!flags.program.includes('/')) throw badArguments('--program must be a path, not a name');
  const user = flags['service-user'];
  if (!/^\w[\w.-]*$/.test(user)) throw badArguments(`invalid --service-user ${quoteGo(user)}`);
  return {
    configDir: path('config-dir'),
    dataDir: path('data-dir'),
    program: path('program'),
    user,
  };
}
