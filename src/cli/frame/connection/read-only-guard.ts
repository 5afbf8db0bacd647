import { asBuffer } from '../../../base/bytes.js';
import { ToolError } from '../../../base/tool-error.js';
import type { CallGuard } from '../../../client/caller.js';
import { CLIENTS_METHODS } from '../../../protocol/proto/clients-methods.js';
import { IS_READ, READS } from '../../../protocol/proto/read-requests.js';
import { TIMES_METHODS } from '../../../protocol/proto/times-methods.js';

/** The calls that only an etcdkit server has, and that change nothing. */
const OWN_READS = [CLIENTS_METHODS.list.path, TIMES_METHODS.list.path];

/**
 * Enforces a read-only context. The client asks this guard before each call, and the guard refuses
 * every call that is not known to be a read. So no command can write to such a cluster, whether or
 * not the command itself knows about contexts.
 */
export class ReadOnlyGuard implements CallGuard {
  /**
   * The name of the context. The field must not be private: `batch` shares a client between
   * commands whose options have the same JSON, and a read-only command must not get a client that
   * may write.
   */
  readonly context: string;

  constructor(context: string) {
    this.context = context;
  }

  check(path: string, request: Uint8Array | undefined): void {
    if (READS.has(path) || OWN_READS.includes(path)) return;
    // Some methods read or write depending on the request: a transaction, for example, may contain
    // only reads. `IS_READ` has a test of the request for each of them.
    if (request === undefined || !IS_READ.get(path)?.(asBuffer(request))) throw this.refusal();
  }

  refusal(): ToolError {
    return new ToolError('failed', `the context ${this.context} is read-only`);
  }
}
