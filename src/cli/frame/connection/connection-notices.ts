import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import type { Client } from '../../../client/client.js';
import { diagnosisText } from '../../../client/diagnosis.js';
import type { Terminal } from '../terminal/terminal.js';

/** Interval at which the connections are checked. */
const INTERVAL_MILLIS = 5_000;

/**
 * Checks the connections of a long-running command, such as `make-mirror`, every few seconds, and
 * prints a notice on stderr if a client is disconnected. The client keeps retrying, so the command
 * would otherwise seem to hang. Each interruption is reported once.
 */
export class ConnectionNotices {
  readonly #terminal: Terminal;
  readonly #timer: Timer;
  /** The disconnected clients that have been reported. */
  readonly #missing = new Set<Client>();

  constructor(terminal: Terminal, clock: Pick<Clock, 'setPeriodic'>, clients: readonly Client[]) {
    this.#terminal = terminal;
    this.#timer = clock.setPeriodic(INTERVAL_MILLIS, () => {
      for (const client of clients) this.#look(client);
    });
  }

  end(): void {
    this.#timer.cancel();
  }

  #look(client: Client): void {
    if (client.isConnected) {
      this.#missing.delete(client);
      return;
    }
    client.connect();
    const problems = client.diagnoses().map(diagnosisText);
    if (this.#missing.has(client) || problems.length === 0) return;
    this.#missing.add(client);
    this.#terminal.error(`still waiting for a connection: ${problems.join('; ')}\n`);
  }
}
