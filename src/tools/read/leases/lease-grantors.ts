import { asBuffer } from '../../../base/bytes.js';
import { LineSplitter } from '../../../base/line-splitter.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import type { LogFiles } from '../../../storage/offline/find-log.js';
import { LogReader } from '../../../storage/offline/log-reader.js';
import { openPacked } from '../../archives/archive.js';
import type { SurveyedLease } from './lease-survey.js';

/* No lease records who granted it. The request does, in a WAL or in an etcdkit member's audit log. */

const GRANT_METHOD = 'Lease/LeaseGrant';

type Report = ((done: number, total: number) => void) | undefined;

/**
 * Sets the grantor of each lease whose grant is in a WAL.
 * @throws WalError, ErrnoException
 */
export async function addGrantorsOfWal(
  leases: readonly SurveyedLease[],
  fs: Fs,
  files: LogFiles,
  onProgress: Report,
): Promise<void> {
  const byId = new Map(leases.map((lease) => [lease.id, lease]));
  // Clients may choose ids, and a WAL has failed grants too. So a second name makes the first a guess.
  const disputed = new Set<SurveyedLease>();
  const reader = await LogReader.open(fs, files, { onProgress });
  try {
    await reader.entries((entry) => {
      const logged = loggedRequestOf(entry);
      if (logged.kind !== 'leaseGrant' || !entry.isVerified) return;
      const lease = byId.get(logged.request.ID);
      if (lease === undefined) return;
      lease.grantor ??= logged.caller.username;
      if (lease.grantor !== logged.caller.username) disputed.add(lease);
    });
  } finally {
    await reader.close();
  }
  for (const lease of disputed) lease.grantor = undefined;
}

/**
 * Sets the grantor of each lease whose grant is in an audit log: the user, or else the name in the
 * certificate, or else the host. The last grant of an id counts.
 * @param paths the files may be compressed
 * @throws ToolError if a file is no audit log; ErrnoException
 */
export async function addGrantorsOfAuditLogs(
  leases: readonly SurveyedLease[],
  fs: Fs,
  paths: readonly string[],
): Promise<void> {
  const byId = new Map(leases.map((lease) => [BigInt.asUintN(64, lease.id), lease]));
  const times = new Map<SurveyedLease, string>();
  for (const path of paths) {
    await readGrants(fs, path, ({ time, granted_lease, user, cn, peer = '' }) => {
      const lease = byId.get(BigInt(`0x${granted_lease}`));
      if (lease === undefined || time < (times.get(lease) ?? '')) return;
      times.set(lease, time);
      lease.grantor = user || cn || peer.replace(/:\d+$/, '');
    });
  }
}

interface AuditedGrant {
  readonly time: string;
  /** Hexadecimal. */
  readonly granted_lease: string;
  readonly user?: string;
  readonly cn?: string;
  readonly peer?: string;
}

async function readGrants(
  fs: Fs,
  path: string,
  take: (grant: AuditedGrant) => void,
): Promise<void> {
  const content = await openPacked(fs, path);
  try {
    if (content.start.length > 0 && !/"method":"\w+\/\w+"/.test(content.start.toString())) {
      const hint = 'name a file that "etcdkit serve --audit-log" has written; etcd writes none';
      throw new ToolError('invalid-input', `${path} is no audit log of an etcdkit member`, {
        hint,
      });
    }
    const lines = new LineSplitter((line) => {
      const record = line.includes(GRANT_METHOD) ? parsed(line) : undefined;
      if (record?.method === GRANT_METHOD && /^[\da-f]+$/.test(record.granted_lease ?? ''))
        take(record);
    });
    for await (const chunk of content.chunks) lines.add(asBuffer(chunk));
    lines.end();
  } finally {
    await content.close();
  }
}

/** A crash may have cut a line off. Its lease then has no grantor. */
function parsed(line: string): (AuditedGrant & { readonly method?: string }) | undefined {
  try {
    return JSON.parse(line);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
