import { valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { DatabaseCommand } from '../cli/bases/database-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { JsonObject } from '../cli/printers/go-json.js';
import { damagePhrase } from '../tools/offline/database/verify-file.js';
import { type MemberVerdict, verifyMember } from '../tools/offline/members/verify-member.js';

const FLAGS = {
  'data-dir': valueFlag('string', '', 'the data directory, in place of the argument', {
    hidden: true,
  }),
  'wal-dir': valueFlag(
    'string',
    '',
    'directory of the write-ahead log, if it is outside the data directory',
  ),
};

/**
 * `verify`, which only etcdkit has: runs the check that etcd uses in its own tests (etcd:
 * server/verify/verify.go), and that of `db verify`.
 */
export default class Verify extends DatabaseCommand<typeof FLAGS> {
  static override summary =
    'Checks that the log and the database of a data directory are consistent';
  static override usage = 'verify <data dir>';
  static override examples = ['<%= config.bin %> verify default.etcd'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const named = flags['data-dir'] === '' ? positionals : [flags['data-dir'], ...positionals];
    const directory = singleArgument(
      named,
      'verify requires exactly one argument: the data directory of a stopped member',
    );
    const format = this.requireFormat('simple', 'json');
    const verdict = await this.reading('verifying', async (onProgress) => {
      const found = await verifyMember(nodeFs, directory, flags['wal-dir']);
      const damage = await damagePhrase(nodeFs, directory, onProgress);
      if (damage === undefined) return found;
      return { ...found, problems: [...found.problems, `the database ${damage}`] };
    });
    await this.write(format === 'json' ? json(verdict) : text(verdict));
    if (verdict.problems.length > 0) {
      throw new CommandFailure(ExitCode.Error, verdict.problems.join('\n'));
    }
  }
}

function text({ log, backend, problems }: MemberVerdict): string {
  const version = backend.storageVersion === '' ? 'unknown' : backend.storageVersion;
  const lines = [
    `log: term ${log.hardState.term}, commit ${log.hardState.commit}, last index ${log.lastIndex}, last snapshot ${log.snapshotIndex}`,
    `database: consistent index ${backend.consistentIndex}, term ${backend.term}, storage version ${version}`,
    ...(log.torn === undefined
      ? []
      : ['the last record of the log is incomplete; the next start removes it']),
    ...(problems.length === 0 ? ['the log and the database are consistent'] : []),
  ];
  return `${lines.join('\n')}\n`;
}

function json({ log, backend, problems }: MemberVerdict): string {
  const object = new JsonObject()
    .requiredNumber('term', log.hardState.term)
    .requiredNumber('commit', log.hardState.commit)
    .requiredNumber('lastIndex', log.lastIndex)
    .requiredNumber('snapshotIndex', log.snapshotIndex)
    .requiredBoolean('torn', log.torn !== undefined)
    .requiredNumber('consistentIndex', backend.consistentIndex)
    .requiredNumber('backendTerm', backend.term)
    .requiredString('storageVersion', backend.storageVersion)
    .strings('problems', problems);
  return `${object.toString()}\n`;
}
