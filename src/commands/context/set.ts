import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { requireAtMostOne } from '../../cli/args/time-flags.js';
import { BaseCommand } from '../../cli/bases/base-command.js';
import type { ProgramName } from '../../cli/catalog/programs.js';
import { contextChanges, outdatedPrometheus } from '../../cli/connection/context-changes.js';
import {
  BACKUPS,
  ContextsFile,
  PROMETHEUS_CREDENTIALS,
  READ_ONLY,
} from '../../cli/connection/contexts-file.js';
import { prometheusFlags } from '../../cli/doctor/prometheus-flags.js';
import { LOCATIONS } from '../../cli/sources/source-flags.js';
import { parseSelector } from '../../tools/doctor/prometheus/selector.js';
import { requireLocalPath } from '../../tools/files/remote-spelling.js';
import { remoteAdvice } from '../../tools/stores/remote-advice.js';

const pathFlag = (description: string) =>
  valueFlag('string', '', description, { mayBeEmpty: true });

const FLAGS = {
  [READ_ONLY]: boolFlag('refuse every request that would change something'),
  [BACKUPS]: valueFlag(
    LOCATIONS,
    '',
    'directory or bucket with the backups of the cluster; can be repeated',
    { mayBeEmpty: true },
  ),
  identity: pathFlag('file with the age identity or private SSH key of the backups'),
  'passphrase-file': {
    ...pathFlag('file with the passphrase of the backups'),
    ifRepeated: 'refuse' as const,
  },
  'data-dir': pathFlag('data directory of a member on this machine'),
  'wal-dir': pathFlag('WAL directory of that member, if it is outside the data directory'),
  kubeconfig: pathFlag(
    'kubeconfig of the API server, through which Kubernetes objects are changed',
  ),
  'encryption-provider-config': pathFlag(
    "the API server's EncryptionConfiguration, to decrypt Kubernetes values",
  ),
  ...prometheusFlags(true),
};

/**
 * `context set`, which only etcdkit has: stores the flags of a connection under a name, so that
 * other commands can use them with `--context NAME`.
 */
export default class ContextSet extends BaseCommand<typeof FLAGS> {
  static override summary = 'Adds a context, or changes its settings';
  static override description =
    'Stores the given flags for endpoints, certificates and user in a file that only you can read. With --backups or --data-dir, commands can also read and revert changes from before the last compaction. Other settings of the context stay; an empty value removes one. A password is stored only if it is given. "--context NAME" makes a command use the context, and "context:NAME" stands for it where a command takes a second endpoint. Flags and ETCDCTL_* variables override "--context", but its login goes only to its own cluster, and it takes none from variables. There is no current context, so no script uses one by accident.';
  static override knownAs = [
    'config set-context|set-cluster',
    'context add',
    'remote add NAME URL => NAME --endpoints URL',
  ];
  static override usage = 'context set [options] <name>';
  static override examples = [
    '<%= config.bin %> context set prod --endpoints https://10.0.0.1:2379 --cacert ca.crt --user root --read-only',
    '<%= config.bin %> context set prod --backups s3://backups/prod --identity key.txt',
  ];
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const name = singleArgument(input.positionals, 'context set needs the name of the context');
    const { flags: values, given } = this.parsedArguments;
    const file = new ContextsFile({ values, given }, this.terminal.environment);
    // A relative path is stored as an absolute one, which no longer looks remote.
    for (const store of input.flags[BACKUPS].filter((each) => !each.includes('://')))
      await requireLocalPath(store, remoteAdvice(store));
    const changes = contextChanges(this.parsedArguments, Object.keys(FLAGS), this.terminal);
    requireAtMostOne(new Set(PROMETHEUS_CREDENTIALS.filter((each) => changes[each])), [
      ...PROMETHEUS_CREDENTIALS,
    ]);
    parseSelector(input.flags['prometheus-selector']);
    const outdated = outdatedPrometheus((await file.all()).get(name), changes);
    await file.change(name, { ...outdated, ...changes });
    await this.write(`Context ${name} saved in ${file.path}\n`);
  }
}
