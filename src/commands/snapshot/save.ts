import { formatGoMillis, humanizeBytes } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isStandardOutput } from '../../base/platform/files/places.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { printableMessage } from '../../base/shown-key.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { withSnapshotHint } from '../../cli/cluster/snapshot-refusal.js';
import { callFailure, type Session } from '../../cli/connection/session.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { isJson } from '../../cli/reading.js';
import { ProgressLine } from '../../cli/terminal/progress-line.js';
import { ToolLogger } from '../../cli/terminal/tool-log.js';
import type { Client } from '../../client/client.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { SnapshotResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { doubtOf } from '../../protocol/proto/status-errors.js';
import { requireLocalPath } from '../../tools/files/remote-spelling.js';
import {
  type DownloadedSnapshot,
  downloadSnapshot,
  type SnapshotDestination,
  streamDestination,
} from '../../tools/files/snapshots/snapshot-download.js';
import { SnapshotFile, SnapshotSaveError } from '../../tools/files/snapshots/snapshot-save.js';

/**
 * The file name that stands for standard output. This differs from etcdctl, which would create a
 * file named `-`.
 */
const STDOUT = '-';

/** `snapshot save` (etcd: etcdctl/ctlv3/command/snapshot_command.go). */
export default class SnapshotSave extends ClientCommand {
  static override summary = 'Saves a snapshot of a member to a file';
  static override description =
    'Saves a snapshot of a member to a file, a pipe, or standard output if the file name is -.\nA file is replaced only by a complete snapshot, and keeps its owner. Nobody else can read it.';
  static override knownAs = [
    'save|bgsave [FILE=snapshot.db] => FILE',
    'snapshot add|take|backup',
    'snapshot|backup|dump SNAPSHOT => SNAPSHOT',
    '--rdb=FILE => FILE',
  ];
  static override usage = 'snapshot save <filename>';
  static override examples = ['<%= config.bin %> snapshot save backup.db'];
  static override section: Section = 'Cluster maintenance commands';

  protected override readonly loggerName = 'client';

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const path = singleArgument(positionals, 'snapshot save expects one argument <filename>');
    const isEtcdctl = this.invocation.program !== 'etcdkit';
    if (!isEtcdctl) await requireLocalPath(path);
    const doubt = await this.withSession(async (session) => {
      try {
        const client = await this.#save(session, path);
        return await doubtOfMember(session, client);
      } catch (error) {
        throw interrupted(error);
      }
    });
    if (doubt === undefined) return;
    const text = `the snapshot is doubtful, and may have wrong data: ${doubt}`;
    // etcdctl saves a damaged member and exits with 0, which its scripts rely on.
    if (isEtcdctl) this.terminal.error(`Warning: ${text}\n`);
    else requireNoShortfall([{ kind: 'doubtful-data', text }]);
  }

  async #save(session: Session, path: string): Promise<Client> {
    const { endpoints } = session;
    if (endpoints.length !== 1) {
      throw new SnapshotSaveError(
        `snapshot must be requested to one selected node, not multiple [${endpoints.join(' ')}]`,
      );
    }
    const client = await session.client();
    // The download has no deadline, so check first that the server can be reached.
    await client.ready(session.deadline());
    if (path === STDOUT || (await isStandardOutput(path))) {
      const stdout = streamDestination((chunk) => this.write(chunk));
      const version = await this.#fetch(session, client, stdout);
      this.terminal.error(savedText('standard output', version));
      return client;
    }
    const file = await SnapshotFile.create(nodeFs, path, {
      onWarning: (warning) => this.terminal.error(`Warning: ${warning}\n`),
    });
    const logger = this.#logger();
    logger.info('created temporary db file', { path: file.partPath });
    let version: string;
    try {
      version = await this.#fetch(session, client, file);
    } catch (error) {
      await file.discard();
      throw error;
    }
    logger.info('saved', { path });
    this.terminal.out(printableMessage(savedText(path, version)));
    return client;
  }

  /**
   * Fetches the snapshot, and logs each step as etcdctl does. Returns the server's storage version,
   * or an empty string if the server does not report it.
   */
  async #fetch(
    session: Session,
    client: Client,
    destination: SnapshotDestination,
  ): Promise<string> {
    const logger = this.#logger();
    const clientLogger = logger.named('client').at('client/maintenance-client.ts');
    const [endpoint] = session.endpoints;
    const started = nodeClock.monotonicMillis();
    const responses = client.maintenance.snapshot(
      session.deadline(this.#hasTimeout() ? 'after-setup' : 'none'),
    );
    const { size, version } = await this.#copy(responses, destination, () => {
      clientLogger.info('opened snapshot stream; downloading');
      logger.info('fetching snapshot', { endpoint });
    });
    clientLogger.info('completed snapshot read; closing');
    await destination.finish();
    logger.info('fetched snapshot', {
      endpoint,
      size: humanizeBytes(size),
      took: formatGoMillis(nodeClock.monotonicMillis() - started),
      'etcd-version': version,
    });
    return version;
  }

  /** Downloads the snapshot while showing a progress bar. */
  async #copy(
    responses: AsyncIterable<SnapshotResponse>,
    destination: SnapshotDestination,
    onBegin: () => void,
  ): Promise<DownloadedSnapshot> {
    const progress = new ProgressLine(this.terminal, nodeClock, 'fetching snapshot');
    let hasBegun = false;
    try {
      return await downloadSnapshot(responses, destination, {
        onBegin: () => {
          onBegin();
          hasBegun = true;
        },
        onProgress: isJson(this.format) ? undefined : (done, total) => progress.update(done, total),
      });
    } catch (error) {
      if (!hasBegun || error instanceof SnapshotSaveError) throw error;
      // etcdctl reports a call that fails in the middle of the download as a failed write.
      throw callFailure(error, ExitCode.Interrupted, (text) => `could not write snapshot: ${text}`);
    } finally {
      progress.end();
    }
  }

  /** The download has a deadline only if the user sets one. */
  #hasTimeout(): boolean {
    const variable = this.terminal.environment.ETCDCTL_COMMAND_TIMEOUT ?? '';
    return this.parsedArguments.given.has('command-timeout') || variable !== '';
  }

  #logger(): ToolLogger {
    return new ToolLogger(this.terminal, 'info', undefined, 'snapshot/save.ts');
  }
}

/** The snapshot is saved by now, so a refused status does not fail the command. */
async function doubtOfMember(session: Session, client: Client): Promise<string | undefined> {
  try {
    return doubtOf(await client.maintenance.status({ ...session.deadline(), expected: 'any' }));
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

function savedText(where: string, version: string): string {
  const saved = `Snapshot saved at ${where}\n`;
  return version === '' ? saved : `${saved}Server version ${version}\n`;
}

/**
 * Gives an error the exit code 5 (`Interrupted`), because etcdctl uses that code for every error of
 * this command once its arguments have been checked.
 */
function interrupted(error: unknown): CommandFailure {
  const failure = withSnapshotHint(callFailure(error));
  return new CommandFailure(ExitCode.Interrupted, failure.message, {
    cause: failure.cause,
    ...(failure.hint === undefined ? {} : { hint: failure.hint }),
  });
}
