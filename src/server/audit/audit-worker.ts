/** Program of the audit log thread: formats records as lines and writes them to the file. */
import { parentPort, workerData } from 'node:worker_threads';
import { type LogFields, type Logger, silentLogger } from '../../base/logger.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { openAuditFile } from './audit-file.js';
import { LineWriter } from './line-writer.js';
import type {
  AuditThreadMessage,
  AuditThreadQuestion,
  AuditThreadSettings,
} from './thread-messages.js';

const tell = (message: AuditThreadMessage): void => parentPort?.postMessage(message);

/** Sends errors to the server's log. Nothing else is logged on this thread. */
const logger: Logger = {
  ...silentLogger,
  error(message: string, fields: LogFields = {}) {
    const texts = Object.entries(fields).map(([name, value]) => [name, String(value)]);
    tell({ kind: 'log', message, fields: Object.fromEntries(texts) });
  },
};

async function run({ path, rotation }: AuditThreadSettings): Promise<void> {
  const output = await openAuditFile({ path, rotation, fs: nodeFs, clock: nodeClock, logger });
  const writer = new LineWriter(output);
  const answer = async (question: AuditThreadQuestion): Promise<void> => {
    if (question.kind === 'write') {
      const progress = await writer.write(question.chunks, question.from);
      tell({ kind: 'written', progress });
    } else {
      await writer.close();
      tell({ kind: 'closed' });
    }
  };
  parentPort?.on('message', (question: AuditThreadQuestion) => {
    answer(question).catch(fail);
  });
  tell({ kind: 'opened' });
}

function fail(error: unknown): void {
  tell({ kind: 'failed', reason: failureText(error) });
}

run(workerData as AuditThreadSettings).catch(fail);
