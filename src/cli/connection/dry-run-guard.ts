import { asBuffer } from '../../base/bytes.js';
import { ToolError } from '../../base/tool-error.js';
import type { CallGuard } from '../../client/caller.js';
import { FOLLOW_METHODS } from '../../protocol/proto/follow-methods.js';
import { TxnRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { LOGGED_READS, suitsDryRun } from '../../protocol/proto/read-requests.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { isHarmlessRead } from './read-only-guard.js';

const { auth, kv } = SERVICES;
const { deleteAtSource } = FOLLOW_METHODS;

/** The logged reads that a dry run cannot do without: a login, and the roles of that user. */
const ABOUT_THE_USER = [auth.authenticate.path, auth.userGet.path, auth.roleGet.path];

/**
 * Guards every client of a command that has got `--dry-run`, so that no command has to remember what
 * a dry run may send.
 */
export class DryRunGuard implements CallGuard {
  /** Not private, so that `batch`, which compares the JSON of options, shares no writing client. */
  readonly isDryRun = true;

  check(path: string, request: Uint8Array | undefined): void {
    if (!isAllowed(path, request))
      throw new ToolError('failed', `a dry run only reads, so it has not sent ${path}`);
  }
}

function isAllowed(path: string, request: Uint8Array | undefined): boolean {
  if (LOGGED_READS.has(path)) return ABOUT_THE_USER.includes(path);
  if (request !== undefined) {
    if (path === kv.txn.path) return suitsDryRun(TxnRequest.decode(asBuffer(request)));
    if (path === deleteAtSource.path)
      return deleteAtSource.request.decode(asBuffer(request)).dryRun;
  }
  return isHarmlessRead(path, request);
}
