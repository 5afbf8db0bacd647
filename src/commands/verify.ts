import { printable } from '../base/go-format.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { DatabaseCommand } from '../cli/bases/database-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { JsonObject } from '../cli/output/go-json.js';
import { adviceHint, noteLines, WAL_DIR_FLAG } from '../cli/salvage/member-findings.js';
import { verifyDatabase } from '../cli/salvage/verify-database.js';
import { verifyWal } from '../cli/salvage/verify-wal.js';
import { argumentsOf, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { UNPACK_FLAGS } from '../cli/sources/source-flags.js';
import { isLogDirectory, isLogFile } from '../storage/offline/find-log.js';
import { committedSnapshots, endOf } from '../storage/offline/log-coverage.js';
import { type Examination, examineMember } from '../tools/replay/examination/examine-member.js';
import { problemsIn } from '../tools/replay/examination/finding.js';
import {
  type KeyGrades,
  keyCountsOf,
  storedKeyLines,
} from '../tools/replay/examination/key-grades.js';
import { gradeStoredKeys } from '../tools/replay/examination/stored-keys.js';
import { needsUnpacking } from '../tools/sources/open/source-kind.js';

const FLAGS = {
  ...MEMBER_FLAGS,
  ...UNPACK_FLAGS,
  ...WAL_DIR_FLAG,
};

/**
 * `verify`, which only etcdkit has: reports all findings of a member's examination. They include
 * those of the check that etcd uses in its own tests (etcd: server/verify/verify.go).
 */
export default class Verify extends DatabaseCommand<typeof FLAGS> {
  static override summary =
    'Checks that the WAL and the database of a data directory are consistent';
  static override description =
    'Checks the WAL and the database of a stopped member, and that they are consistent. A snapshot or a backup is checked as by "db verify", and a WAL file or directory as by "wal verify". For a directory or bucket of backups, the latest state is checked; "backup verify --all" checks them all.';
  static override knownAs = ['fsck|check DATA_DIR'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'verify <data dir or file>';
  static override givesVerdict = true;
  static override examples = ['<%= config.bin %> verify default.etcd'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const name = singleArgument(
      argumentsOf(input),
      'verify requires exactly one argument: the data directory of a stopped member',
    );
    const format = this.requireFormat();
    const [directory = name] = await this.openMembers([name]);
    const { terminal } = this;
    if ((await isLogFile(nodeFs, directory)) || (await isLogDirectory(nodeFs, directory)))
      return verifyWal(directory, terminal, format);
    const isFile = (await nodeFs.stat(directory))?.isDirectory === false;
    if (isFile || (await needsUnpacking(directory)))
      return verifyDatabase(directory, { terminal, flags, format });
    const place = { dataDirectory: directory, walDirectory: flags['wal-dir'] };
    const examination = await this.reading('verifying', (onProgress) =>
      examineMember(nodeFs, place, onProgress),
    );
    const { log, findings } = examination;
    if (log instanceof Error && examination.database === undefined) {
      throw new CommandFailure(ExitCode.Error, log.message);
    }
    const problems = problemsIn(findings).map(({ text, etcdText }) => etcdText ?? text);
    const facts = factsOf(examination);
    const grades = await gradeStoredKeys(nodeFs, examination);
    const notes = [
      ...noteLines(findings),
      ...(grades ? storedKeyLines(grades).map(printable) : []),
    ];
    await this.write(
      format === 'json' ? json(facts, problems, grades) : text(facts, notes, problems),
    );
    if (problems.length > 0) {
      throw new CommandFailure(ExitCode.Error, problems.join('\n'), { hint: adviceHint(place) });
    }
  }
}

function factsOf({ log, database }: Examination) {
  const outline = log instanceof Error ? undefined : log.outline;
  return {
    term: outline?.hardState.term ?? 0,
    commit: outline?.hardState.commit ?? 0,
    lastIndex: outline === undefined ? 0 : endOf(outline),
    snapshotIndex: (outline && committedSnapshots(outline).at(-1)?.index) ?? 0,
    isTorn: outline?.torn !== undefined,
    hasDatabase: database !== undefined,
    consistentIndex: database?.position?.appliedIndex ?? 0,
    backendTerm: database?.position?.term ?? 0,
    storageVersion: database?.position?.storageVersion ?? '',
  };
}

type Facts = ReturnType<typeof factsOf>;

function text(facts: Facts, notes: readonly string[], problems: readonly string[]): string {
  const verdict = facts.hasDatabase
    ? 'the log and the database are consistent'
    : 'the log is intact, but there is no database to compare it with';
  const database = `database: consistent index ${facts.consistentIndex}, term ${facts.backendTerm}, storage version ${facts.storageVersion || 'unknown'}`;
  const lines = [
    `log: term ${facts.term}, commit ${facts.commit}, last index ${facts.lastIndex}, last snapshot ${facts.snapshotIndex}`,
    ...(facts.hasDatabase ? [database] : []),
    ...(facts.isTorn && problems.length === 0
      ? ['the last record of the log is incomplete; the next start removes it']
      : []),
    ...notes,
    ...(problems.length === 0 ? [verdict] : []),
  ];
  return `${lines.join('\n')}\n`;
}

function json(facts: Facts, problems: readonly string[], grades: KeyGrades | undefined): string {
  const object = new JsonObject()
    .requiredNumber('term', facts.term)
    .requiredNumber('commit', facts.commit)
    .requiredNumber('lastIndex', facts.lastIndex)
    .requiredNumber('snapshotIndex', facts.snapshotIndex)
    .requiredBoolean('torn', facts.isTorn)
    .requiredNumber('consistentIndex', facts.consistentIndex)
    .requiredNumber('backendTerm', facts.backendTerm)
    .requiredString('storageVersion', facts.storageVersion)
    .strings('problems', problems);
  if (grades !== undefined) {
    const doubtful = grades.doubtful.map(({ key, reason }) => ({ key: btoa(key), reason }));
    object
      .raw('keyCounts', JSON.stringify(keyCountsOf(grades)))
      .raw('doubtfulKeys', JSON.stringify(doubtful));
  }
  return `${object.toString()}\n`;
}
