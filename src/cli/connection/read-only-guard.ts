import { asBuffer } from '../../base/bytes.js';
import { ToolError } from '../../base/tool-error.js';
import type { CallGuard } from '../../client/caller.js';
import { CLIENTS_METHODS } from '../../protocol/proto/clients-methods.js';
import { TxnRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { IS_READ, isUnlogged, READS } from '../../protocol/proto/read-requests.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { TIMES_METHODS } from '../../protocol/proto/times-methods.js';

/** The calls that only an etcdkit server has, and that change nothing. */
const OWN_READS = [CLIENTS_METHODS.list.path, TIMES_METHODS.list.path];

/** Whether a call changes nothing, and leaves no key or value in the members' WAL. */
export function isHarmlessRead(path: string, request: Uint8Array | undefined): boolean {
  if (READS.has(path) || OWN_READS.includes(path)) return true;
  if (request === undefined) return false;
  if (path === SERVICES.kv.txn.path) return isUnlogged(TxnRequest.decode(asBuffer(request)));
  return IS_READ.get(path)?.(asBuffer(request)) === true;
}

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
    if (!isHarmlessRead(path, request)) throw this.refusal();
  }

  refusal(): ToolError {
    return new ToolError('failed', `the context ${this.context} is read-only`);
  }
}
