import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { Client } from '../../client/client.js';
import { diagnosisText } from '../../client/diagnosis.js';
import type { Terminal } from '../terminal/terminal.js';

/** Interval at which the connections are checked. */
const INTERVAL_MILLIS = 5_000;

/**
 * Checks the connections of a long-running command, such as `make-mirror`, every few seconds, and
 * prints a notice on stderr if a client is disconnected. The client keeps retrying, so the command
 * would otherwise seem to hang. Each interruption is reported once, and again if its reason
 * becomes one of TLS, which waiting does not mend.
 */
export class ConnectionNotices {
  readonly #terminal: Terminal;
  readonly #timer: Timer;
  /** The disconnected clients that have been reported, and whether it was with a fault of TLS. */
  readonly #missing = new Map<Client, boolean>();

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
    const diagnoses = client.diagnoses();
    const isTls = diagnoses.some(({ layer }) => layer === 'tls');
    const wasTls = this.#missing.get(client);
    const isNews = wasTls === undefined || (isTls && !wasTls);
    if (!isNews || diagnoses.length === 0) return;
    this.#missing.set(client, isTls);
    const problems = diagnoses.map(diagnosisText);
    this.#terminal.error(`still waiting for a connection: ${problems.join('; ')}\n`);
  }
}
