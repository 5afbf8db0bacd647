import { asBuffer } from '../../../base/bytes.js';
import { ToolError } from '../../../base/tool-error.js';
import type { CallGuard } from '../../../client/caller.js';
import { CLIENTS_METHODS } from '../../../protocol/proto/clients-methods.js';
import { IS_READ, READS } from '../../../protocol/proto/read-requests.js';
import { TIMES_METHODS } from '../../../protocol/proto/times-methods.js';

const OWN_READS = [CLIENTS_METHODS.list.path, TIMES_METHODS.list.path];

/** Refuses every call that is not known to be a read. */
export class ReadOnlyGuard implements CallGuard {
  /** Public, so that a batch tells this client's settings from those of a client that may write. */
  readonly context: string;

  constructor(context: string) {
    this.context = context;
  }

  check(path: string, request: Uint8Array | undefined): void {
    if (READS.has(path) || OWN_READS.includes(path)) return;
    if (request === undefined || !IS_READ.get(path)?.(asBuffer(request))) throw this.refusal();
  }

  refusal(): ToolError {
    return new ToolError('failed', `the context ${this.context} is read-only`);
  }
}
