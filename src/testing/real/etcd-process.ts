import { createInterface } from 'node:readline';
import { startTied, type TiedProcess } from '../../base/platform/process/tied-process.js';
import { ExitReason, type LogEntry, parseLogLine } from './etcd-log.js';
import { etcdEnvironment } from './etcd-program.js';

interface EtcdProcessOptions {
  readonly cwd?: string;
  readonly onLog?: (entry: LogEntry) => void;
}

/** One run of etcd. It ends with this process at the latest, and has none of its `ETCD_*` variables. */
export class EtcdProcess {
  /** Says how the process has ended, with the reason from its log. */
  readonly ended: Promise<string>;
  readonly #child: TiedProcess;
  #isRunning = true;

  constructor(argv: readonly string[], { cwd, onLog }: EtcdProcessOptions = {}) {
    this.#child = startTied(argv, { cwd, environment: etcdEnvironment() });
    const reason = new ExitReason();
    createInterface({ input: this.#child.stderr }).on('line', (line) => {
      const entry = parseLogLine(line);
      reason.add(entry);
      onLog?.(entry);
    });
    this.ended = this.#child.ended.then((how) => {
      this.#isRunning = false;
      return `${how}: ${reason.text(how.startsWith('SIG'))}`;
    });
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Sends a signal, and waits for the end. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#child.signal(signal);
    await this.ended;
  }
}
