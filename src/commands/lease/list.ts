import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { badArguments, ExitCode } from '../../cli/exit.js';
import { RESPONSE_FORMATS, supportedFormat } from '../../cli/output/output-format.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';

const FLAGS = {
  summary: boolFlag(
    'count the leases by TTL, keys and prefix, and by who granted them if --from has a WAL; as text or JSON',
  ),
  'audit-log': valueFlag(
    'strings',
    '',
    "with --summary, take who granted them from these files of an etcdkit member's audit log",
  ),
  ...STORED_STATE_FLAGS,
};

/**
 * `lease list` (etcd: etcdctl/ctlv3/command/lease_command.go). As in etcdctl, `--command-timeout`
 * does not apply: the command waits until a server answers.
 */
export default class LeaseList extends StateCommand<typeof FLAGS> {
  static override summary = 'Lists the IDs of all active leases';
  static override knownAs = ['leases', 'session list'];
  static override formats = [...RESPONSE_FORMATS, 'csv'] as const;
  static override usage = 'lease list';
  static override examples = [
    '<%= config.bin %> lease list',
    '# Who leaks leases\n<%= config.bin %> lease list --summary',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(FLAGS);
  protected override readonly moreFormats = ['csv', 'jsonl', 'yaml'] as const;

  protected override get showsKeys(): boolean {
    return this.parsedArguments.flags.summary === true;
  }

  protected override async execute({ flags, given }: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (flags.summary) return this.#summarize(flags['audit-log']);
    if (given.has('audit-log')) throw badArguments('--audit-log needs --summary');
    await this.withState('none', async (state, printer) => {
      const response = await state.leases().catch((error) => {
        throw callFailure(error, ExitCode.BadConnection);
      });
      this.terminal.out(printer.leaseList(response));
    });
  }

  async #summarize(auditLogs: readonly string[]): Promise<void> {
    const { summarizeLeases } = await import('../../tools/read/leases/summarize-leases.js');
    const report = await import('../../cli/read/lease-summary.js');
    await this.withState('none', async (state, printer) => {
      const isJson = supportedFormat(printer.format, ['simple', 'json']) === 'json';
      const { summary, shortfalls } = await summarizeLeases(state, auditLogs);
      await this.write(isJson ? report.summaryJson(summary) : report.summaryText(summary));
      if (!isJson) this.terminal.error(report.grantorsNotice(summary));
      requireNoShortfall(shortfalls);
    });
  }
}
