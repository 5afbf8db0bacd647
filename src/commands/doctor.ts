import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { coloursFor } from '../base/platform/colours.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { periodOf, sinceFlag, timeFlag } from '../cli/args/time-flags.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { fillLines } from '../cli/catalog/wrap.js';
import { requireReplaceable } from '../cli/doctor/bundle-file.js';
import { connectionOptions, withDoctorConnection } from '../cli/doctor/doctor-connection.js';
import {
  logsAmong,
  readDirectories,
  readStart,
  START_FLAGS,
  targetsOf,
} from '../cli/doctor/doctor-inputs.js';
import { atRestConfigOf } from '../cli/doctor/doctor-settings.js';
import { prometheusFlags } from '../cli/doctor/prometheus-flags.js';
import { prometheusSource } from '../cli/doctor/prometheus-source.js';
import { checksAmong, requireChecked, SKIP_FLAG } from '../cli/doctor/skipped-checks.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { writeTextFile } from '../cli/files/text-file.js';
import { repeatedLine } from '../cli/program/guess/repeated-line.js';
import { argumentsOf, COPY_NOTE, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { memberPlaces, WAL_DIRS_FLAG } from '../cli/sources/member-places.js';
import { endpointsOf } from '../tools/doctor/collect/choose-endpoints.js';
import { type Examination, runExamination } from '../tools/doctor/examination/run-examination.js';
import { bundleJson, reportJson, reportText } from '../tools/doctor/report.js';
import { conclude } from '../tools/doctor/rules/conclude.js';
import { diagnose } from '../tools/doctor/rules/diagnose.js';
import { notesOf } from '../tools/doctor/rules/notes.js';
import { summaryOf } from '../tools/doctor/slowness/summary.js';

const FLAGS = {
  ...MEMBER_FLAGS,
  bundle: valueFlag(
    'string',
    '',
    'write everything that was examined to a new file, without values',
  ),
  'compare-hashes': boolFlag('hash a database of over 256 MiB even while the cluster is slow'),
  'key-names': boolFlag('include key prefixes and terminating namespaces in the bundle'),
  'metrics-urls': valueFlag(
    'strings',
    '',
    'the --listen-client-http-urls or --listen-metrics-urls of members on other machines',
  ),
  ...SKIP_FLAG,
  ...START_FLAGS,
  ...prometheusFlags(),
  since: sinceFlag('look for incidents after this time'),
  until: timeFlag('look for incidents up to this time'),
  ...WAL_DIRS_FLAG,
};

/** `doctor`, which only etcdkit has: says what is wrong with a cluster, and how to fix it. */
export default class Doctor extends ClientCommand<typeof FLAGS> {
  static override summary = 'Diagnoses why a cluster is slow, full or down, and suggests fixes';
  static override description =
    'Examines the servers at some endpoints, with the other members of their cluster, and the data directories of stopped members. Prints the root causes, most important first, each with its evidence and the steps to fix it, and five checks: quorum, data, latency, space and certificates.\n\nFor a member that does not start, its server log is enough: --log works on any machine. On the machine of the member, add --kubeadm, --static-pod or --settings. It then checks what etcd checks at startup, and names the setting to change.\n\nFrom the server logs, and from the metrics in --prometheus, it also reports past incidents: when the cluster was slow, and why. Prometheus is asked about the last 24 hours, unless --since or --until is given.\n\nWithout arguments it examines the cluster of --endpoints. Changes nothing. Each member in turn holds up its writes while it hashes its keys, unless --skip data is given. The exit code is 0 if no problem was found, or only incidents that are over; 1 for a problem or an incomplete examination; and 7 if a check of a running cluster was neither made nor skipped.';
  static override knownAs = [
    'diagnose|debug|troubleshoot|why|repair|fix|checkup',
    'cluster-info dump => --bundle bundle.tar.gz',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'doctor [endpoint, data dir or logs]...';
  static override examples = [
    '<%= config.bin %> doctor',
    '# From the server log alone\nkubectl logs POD --previous | <%= config.bin %> doctor --log -',
    '# From a support bundle, or any directory or archive with server logs\n<%= config.bin %> doctor support.zip',
    '# A kubeadm member that does not start\n<%= config.bin %> doctor --kubeadm',
    '# A member managed by systemd\njournalctl -u etcd -n 200 | <%= config.bin %> doctor --settings /etc/default/etcd --log -',
    '# Why it was slow last night\nkubectl logs POD | <%= config.bin %> doctor --log - --since yesterday',
    '# The same from metrics, without access to etcd\n<%= config.bin %> doctor --prometheus http://localhost:9090 --since yesterday',
    '# The files of a stopped member\n<%= config.bin %> doctor default.etcd',
    '# For somebody who cannot reach the cluster\n<%= config.bin %> doctor --bundle doctor.json',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override readonly loggerName = undefined;

  protected override async execute(typed: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (typed.flags.bundle !== '') await requireReplaceable(typed.flags.bundle);
    const logs = await logsAmong(typed.positionals, typed.flags);
    const others = argumentsOf(typed).filter((name) => !logs.logArguments.includes(name));
    const input = { ...typed, ...logs, positionals: await this.openMembers(others) };
    const { flags } = input;
    const { terminal } = this;
    const format = this.requireFormat();
    const { since, until } = periodOf(flags);
    const period = { since: since?.millis, until: until?.millis };
    const targets = await targetsOf(input);
    const places = await memberPlaces(targets.paths, flags['wal-dir']);
    const start = await readStart(input, places, terminal, format, period);
    await withDoctorConnection(
      this.parsedArguments,
      start.settings,
      (sessionInput, work) => this.withSession(work, sessionInput),
      async (connection) => {
        const { session } = connection;
        // Without a context, the certificates on the command line are meant for the arguments.
        const isSecond = session.context !== undefined && targets.endpoints.length > 0;
        const reaching = isSecond ? await session.atEndpoints(targets.endpoints) : session;
        const options = connectionOptions(connection, flags['metrics-urls'], terminal, reaching);
        const endpoints = await endpointsOf(targets, session.endpoints, start, options.access);
        // Files alone may be of any cluster, whatever context the environment names.
        const usesContext = endpoints.length > 0 || flags.prometheus !== '';
        const context = usesContext ? session.context : undefined;
        const prometheus = await prometheusSource(this.parsedArguments, context, period, terminal);
        const directories = await readDirectories(start, endpoints.length > 0, terminal, format);
        const subjects = { ...start, endpoints, directories, past: { prometheus }, period };
        const atRest = await atRestConfigOf({ ...flags, ...session.flags }, start.omissions);
        const examination = await runExamination({
          ...subjects,
          ...options,
          atRest,
          skipped: checksAmong(flags.skip),
          largeHashes: flags['compare-hashes'] ? 'always' : 'unless-slow',
        });
        await this.#report(examination, flags);
      },
    );
  }

  /**
   * Writes the file of `--bundle`, if one is wanted, and prints the conclusion. The command
   * fails if there is a verdict, or a check that has failed or was not made.
   */
  async #report(
    { facts, backupNotes }: Examination,
    flags: FlagValues<typeof FLAGS>,
  ): Promise<void> {
    if (flags.bundle !== '') {
      await writeTextFile(flags.bundle, bundleJson(facts, flags['key-names'], diagnose));
    }
    const conclusion = conclude(facts);
    const { verdicts, checks, isHealthy } = conclusion;
    const notes = [...notesOf(facts), ...backupNotes];
    const colours = coloursFor(this.terminal.outIsTerminal, this.terminal.environment);
    const width = this.terminal.columns ?? Number.POSITIVE_INFINITY;
    const incidents = summaryOf(facts, verdicts, width);
    const breakLines = (text: string, indentation: number) =>
      fillLines(text.split(' '), width - indentation);
    await this.write(
      this.requireFormat() === 'json'
        ? reportJson(facts, conclusion, notes, incidents)
        : reportText(facts, verdicts, colours, { checks, notes, incidents, breakLines }),
    );
    if (!isHealthy && this.readsCopies) this.terminal.error(COPY_NOTE);
    if (!isHealthy) throw new CommandFailure(ExitCode.Error);
    requireChecked(conclusion.open, (flag) =>
      repeatedLine('doctor', this.argv, this.declaredFlags(), flag, this.terminal),
    );
  }
}
