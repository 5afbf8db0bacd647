import { join } from 'node:path';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { coloursFor } from '../base/platform/colours.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { readStart, START_FLAGS } from '../cli/diagnose/doctor-inputs.js';
import { memberPlaces, WAL_DIRS_FLAG } from '../cli/diagnose/member-places.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { writeTextFile } from '../cli/files/text-file.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { ClientCommand } from '../cli/frame/bases/client-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import { fillLines } from '../cli/frame/catalog/wrap.js';
import type { Session } from '../cli/frame/connection/session.js';
import { plainEndpoint } from '../cli/frame/connection/target-endpoints.js';
import { withProgress } from '../cli/reading.js';
import { connectionFlags } from '../cli/write/undo-command.js';
import type { ExamineOptions } from '../tools/diagnose/doctor/collect/examine.js';
import type { ExaminedStart } from '../tools/diagnose/doctor/collect/examine-start.js';
import type { DirectoryFacts, Facts } from '../tools/diagnose/doctor/facts.js';
import { isEndpoint } from '../tools/sources/endpoint-text.js';

const FLAGS = {
  bundle: valueFlag('string', '', 'write everything that was examined to a file, without values'),
  'key-names': boolFlag('include key prefixes and terminating namespaces in the bundle'),
  'metrics-urls': valueFlag(
    'strings',
    '',
    'the --listen-client-http-urls or --listen-metrics-urls of members on other machines',
  ),
  ...START_FLAGS,
  ...WAL_DIRS_FLAG,
};

/** `doctor`, which only etcdkit has: says what is wrong with a cluster, and how to fix it. */
export default class Doctor extends ClientCommand<typeof FLAGS> {
  static override summary = 'Says why a cluster is slow, full or down, and what to do';
  static override description =
    'Examines the servers at some endpoints, with the other members of their cluster, and the data directories of members that do not run. Prints the causes of trouble, the most important one first, each with its evidence and the steps that end it.\n\nFor a member that does not start, run it on that machine with --kubeadm, --static-pod or --settings, and with --log. It then checks what etcd checks at its start, and names the setting to change.\n\nWithout arguments it examines the cluster of --endpoints. Changes nothing. The exit code is 0 if no problem was found.';
  static override knownAs = [
    'diagnose|debug|troubleshoot|why|repair|fix|checkup',
    'cluster-info dump => --bundle bundle.tar.gz',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'doctor [endpoint or data dir]...';
  static override examples = [
    '<%= config.bin %> doctor',
    '# A member of Kubernetes that does not start\n<%= config.bin %> doctor --kubeadm',
    '# One that systemd runs\njournalctl -u etcd -n 200 | <%= config.bin %> doctor --settings /etc/default/etcd --log -',
    '# The files of a stopped member\n<%= config.bin %> doctor default.etcd',
    '# For somebody who cannot reach the cluster\n<%= config.bin %> doctor --bundle doctor.json',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override readonly loggerName = undefined;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags, given } = input;
    const format = this.requireFormat();
    const { diagnose } = await import('../tools/diagnose/doctor/rules/diagnose.js');
    const { notesOf } = await import('../tools/diagnose/doctor/rules/notes.js');
    const { bundleJson, reportJson, reportText } = await import(
      '../tools/diagnose/doctor/report.js'
    );
    const endpoints: string[] = [];
    const paths: string[] = [];
    for (const name of positionals) {
      if (await isEndpoint(nodeFs, name)) endpoints.push(plainEndpoint(name));
      else paths.push(name);
    }
    const named = await memberPlaces(paths, flags['wal-dir']);
    const start = await readStart(input, named, this.terminal);
    await this.#withConnection(start, async (session, connectionNames) => {
      const asksCluster =
        positionals.length === 0 ||
        ['context', 'endpoints', 'kubeadm', 'static-pod', 'settings'].some((name) =>
          given.has(name),
        );
      if (asksCluster) endpoints.push(...session.endpoints);
      const directories = await this.#examineDirectories(start, endpoints.length > 0);
      const facts = await this.#examine(session, connectionNames, {
        ...start,
        endpoints,
        directories,
      });
      if (flags.bundle !== '') {
        await writeTextFile(flags.bundle, bundleJson(facts, flags['key-names'], diagnose));
      }
      const [verdicts, notes] = [diagnose(facts), notesOf(facts)];
      const colours = coloursFor(this.terminal.outIsTerminal, this.terminal.environment);
      const width = this.terminal.columns ?? Number.POSITIVE_INFINITY;
      const breakLines = (text: string, indentation: number) =>
        fillLines(text.split(' '), width - indentation);
      await this.write(
        format === 'json'
          ? reportJson(facts, verdicts, notes)
          : reportText(facts, verdicts, colours, { notes, breakLines }),
      );
      if (verdicts.length > 0) throw new CommandFailure(ExitCode.Error);
    });
  }

  /**
   * Opens the session. A member's settings give the endpoint and the certificates that the flags do
   * not, also where `--static-pod` fails because the files that it names are the cause of the outage.
   * @param work also gets the names of the flags with which other commands can connect
   */
  async #withConnection(
    { settings }: ExaminedStart,
    work: (session: Session, connectionNames: ReadonlySet<string>) => Promise<void>,
  ): Promise<void> {
    const input = this.parsedArguments;
    const hasPod = input.given.has('kubeadm') || input.given.has('static-pod');
    if (settings.length === 0 || hasPod || input.given.has('context')) {
      let hasOpened = false;
      try {
        return await this.withSession((session) => {
          hasOpened = true;
          return work(session, input.given);
        });
      } catch (error) {
        if (hasOpened || !hasPod || settings.length === 0) throw error;
      }
    }
    const { ownConnection } = await import('../tools/diagnose/doctor/own-connection.js');
    const own = Object.entries(ownConnection(settings)).filter(([name]) => !input.given.has(name));
    const given = new Set(
      [...input.given].filter((name) => !['kubeadm', 'static-pod'].includes(name)),
    );
    const flags = { ...input.flags, kubeadm: false, 'static-pod': '', ...Object.fromEntries(own) };
    const names = new Set([...given, ...own.map(([name]) => name)]);
    await this.withSession((session) => work(session, names), { ...input, flags, given });
  }

  /** @param asksCluster whether running members can tell what an empty directory means */
  async #examineDirectories(
    { places, settings }: ExaminedStart,
    asksCluster: boolean,
  ): Promise<readonly DirectoryFacts[]> {
    if (places.length === 0) return [];
    const { examineDirectories } = await import(
      '../tools/diagnose/doctor/collect/examine-directory.js'
    );
    const paths = places.map(({ dataDirectory }) => dataDirectory);
    for (const path of paths) {
      if (settings.some(({ directory }) => directory === path)) continue;
      if ((await nodeFs.stat(path))?.isDirectory !== true) {
        throw badArguments(`${path}: no such directory, and no endpoint like 127.0.0.1:2379`);
      }
      const isEmpty = (await nodeFs.readDirectory(path)).every((name) => name === 'lost+found');
      if ((await nodeFs.stat(join(path, 'member'))) === undefined && !(isEmpty && asksCluster)) {
        const message = `${path}: this is not the data directory of a member: it has no directory "member"`;
        throw badArguments(message);
      }
    }
    const format = this.requireFormat();
    return withProgress(this.terminal, format, `reading ${paths.join(', ')}`, (onProgress) =>
      examineDirectories(nodeFs, places, onProgress),
    );
  }

  async #examine(
    session: Session,
    connectionNames: ReadonlySet<string>,
    subjects: ExaminedStart & Pick<ExamineOptions, 'endpoints' | 'directories'>,
  ): Promise<Facts> {
    const { examine } = await import('../tools/diagnose/doctor/collect/examine.js');
    const given = new Set(connectionNames);
    given.delete('endpoints');
    return examine({
      ...subjects,
      connectionFlags: connectionFlags({ flags: session.values, given }),
      access: {
        connect: (endpoint) => session.client([endpoint]),
        callOptions: () => session.deadline(),
        // Other commands wait for a connection until their deadline, so the doctor must not give up
        // earlier on a server that they can use.
        connectMillis: Math.max(session.flags['dial-timeout'], session.flags['command-timeout']),
        tls: session.tls,
        hasLogin: session.flags.user !== '' || session.flags['auth-jwt-token'] !== '',
        metricsUrls: this.parsedArguments.flags['metrics-urls'] as string[],
        environment: this.terminal.environment,
      },
    });
  }
}
