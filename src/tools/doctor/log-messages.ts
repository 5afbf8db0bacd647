/**
 * Patterns for the messages in server logs that tell of trouble. They come from the fatal and panic
 * sites of etcd, Raft and bbolt, and from systemd, container runtimes and the kernel. A line has the
 * kind of the first pattern that matches. So the system's errors come before the messages that wrap
 * them: "failed to open database: cannot allocate memory" is no damage.
 */

function anyOf(...patterns: readonly RegExp[]): RegExp {
  return new RegExp(patterns.map(({ source }) => source).join('|'), 'i');
}

/** The program exits with these at once, often before it logs that it has started. */
const LAUNCH_ERRORS = {
  'unknown-flag': /flag provided but not defined/,
  'shadowed-variable': /conflicting environment variable/,
  'wrong-program':
    /exec format error|unsupported architecture without|Refusing to run etcd on unsupported|status=203\/EXEC|executable file not found|Failed at step EXEC|Failed to locate executable/i,
  'invalid-settings':
    /failed to verify flags|error verifying flags|invalid (boolean )?value .* for|is not a valid flag|flag needs an argument|unknown log level|v2 http proxy has already been deprecated/,
} as const;

/** These end a process, or keep it from serving. */
const PROCESS_ERRORS = {
  'port-in-use': /address already in use/,
  'address-not-local': /bind: cannot assign requested address|listen EADDRNOTAVAIL/,
  'port-denied': /bind: permission denied/,
  'disk-full': /no space left on device|disk quota exceeded/,
  'read-only-disk': /read-only file system/,
  'disk-error': /input\/output error|structure needs cleaning|stale (NFS )?file handle/,
  'too-many-files': /too many open files|file descriptor limit of etcd process is too low/,
  'out-of-memory':
    /out of memory|cannot allocate memory|reason\W{1,20}OOMKilled|OOMKilled\W{1,3}true|\sOOMKilled\s|oom-kill|OOM killer/i,
  'directory-locked':
    /flocked by another process|file already locked|another etcd process is using|is in use by another server|failed to open database: timeout/,
  'key-mismatch':
    /private key (type )?does not match public key|tls: failed to (find any PEM|parse private)/,
  'no-certificate': /key\/cert \(--cert-file, --key-file\) must be provided|KeyFile and CertFile/,
  'denied-file':
    /(open|mkdir|stat|access|write to|rename)\b.*: (permission denied|operation not permitted)|error listing data dir/,
  'unfit-file-system':
    /(open database|create wal).*(invalid argument|no such device|not (supported|implemented)|no locks available)/i,
  'proxy-directory': /both member and proxy directories exist/i,
  bootstrapped: /has already been bootstrapped/,
  removed: /permanently removed from the cluster|data-dir used by this member must be removed/,
  'unresolved-url': /(to match --initial-cluster|error validating peerURLs).*\blookup /,
  'wrong-members': /member count is unequal|unmatched member|error validating peerURLs/,
  'wrong-self':
    /couldn't find local name|but missing from --initial-|has duplicate url|to match --initial-cluster|--initial-cluster must include/,
  'used-token':
    /discovery token (was|has) already (been )?used|has previously registered with discovery service|discovery: cluster is full/,
  'no-cluster': /cannot fetch cluster info from peer urls/,
  'rolled-back': /tocommit\(\d+\) is out of range/,
  downgrade:
    /invalid downgrade|cannot be downgraded|incompatible with current running cluster|version "?[\d.]+"? is not supported|cannot downgrade storage/,
  'v2-data': /illegal v2store content|disallowed custom content in v2store/,
  'v2-request': /detected disallowed v2 WAL/,
  'stores-differ': /members in v2store doesn't match v3store|too many learner members in cluster$/,
  'keys-differ': /found data inconsistency with peers/,
  // A fault of the program, which says nothing about the file.
  'closed-transaction': /assertion failed: tx closed/,
  'damaged-wal': anyOf(
    /wal(pb)?: (crc mismatch|file not found|max entry size|snapshot (not found|mismatch)|slice bounds|conflicting metadata)/,
    /failed to (read|open|repair) WAL|(read|open) wal error|unexpected block type/,
    /state\.commit \d+ is out of range|missing log entry \[last|conflict with committed entry/,
    /(applied|applying|after)\(\d+\) is out of range|unexpected committed entry index/,
  ),
  'outdated-database': anyOf(
    /failed to (recover v3 backend|find database snapshot)|snapshot file doesn't exist|recovering backend from snapshot error/,
    /of the backend is missing|does not match with snapshot|consistent_index\(\d+\) is older than snapshot/,
  ),
  damaged: anyOf(
    // bbolt's checks of its pages
    /invalid database|invalid meta pages|open database.*(checksum error|version mismatch|file size too small)/,
    /freepages: failed to get|invalid (freelist page|page type|page allocation)|page \d+ already freed|cannot free page 0 or 1/,
    /Page expected to be|has unexpected type\/flags|from a non-freelist page|above high water mark/,
    /zero-length (inode|node|old) key|(misplaced|unexpected) bucket header|(duplicated|overlapped) free (page )?ID/,
    /inline bucket non-zero page|invalid childAt|circular dependency occurred|parent must have at least 2 children/,
    // etcd's checks of its rows and its .snap files
    /(failed to|cannot) unmarshal (mvccpb|event|lease proto|'authpb|confState|downgrade information)/,
    /unexpected smaller revision|(failed to|cannot) find rev|invalid revision length|invalid separator in bucket key/,
    /lease ID must be 8-byte|failed to find a bucket|couldn't read members from backend|failed to recover store from backend|crc mismatch/,
  ),
  // Also the kind of any other panic whose stack begins in bbolt.
  'database-crash': /failed to open database|cannot open database at|unexpected fault address/,
  'missing-file': /open \S+: no such file or directory|Failed to load environment files/,
} as const;

/** Why a connection has failed. A kind can be the cause of those after it. */
const CONNECTION_ERRORS = {
  'other-history': /belongs to another history of the cluster/,
  'other-cluster': /cluster ID mismatch/i,
  'other-version':
    /version incompatibility|incompatible version|failed version compatibility check/,
  'expired-certificate': /certificate has expired|tls: expired certificate/,
  'unknown-authority': /signed by unknown authority|tls: unknown certificate authority/,
  'wrong-host':
    /certificate is (not )?valid for|cannot validate certificate for|does not match any of DNSNames|certificate relies on legacy Common Name/,
  'wrong-usage': /incompatible key usage/,
  'wrong-name':
    /authentication failed \(common name|CommonName authentication failed|client certificate authentication failed/,
  'plain-or-tls':
    /does not look like a TLS handshake|HTTP response to HTTPS client|malformed HTTP response|oversized record received/,
  'bad-certificate': /tls: bad certificate|tls: certificate required/,
  'unknown-host': /lookup \S+.*(no such host|server misbehaving|i\/o timeout)|getaddrinfo E/,
  // Nothing listens, or nothing arrives.
  'peer-unreachable':
    /dial tcp \S+: (connect: )?(connection refused|i\/o timeout|no route to host|network is unreachable)|connect E(CONNREFUSED|HOSTUNREACH|TIMEDOUT)/,
  'peer-unhealthy':
    /prober detected unhealthy status|health check for peer \w+ could not connect|failed to reach the peer ?URL/,
} as const;

/** These describe the state of a running member. */
const STATES = {
  'no-leader':
    /is starting a new election| lost leader |stepped down to follower|health (false|error); no leader/,
  // A member that starts has waited for a leader in vain.
  unpublished:
    /failed to publish local member.*(timed out|deadline exceeded)|publish error: etcdserver: request timed out/,
  'no-space':
    /exceeded backend quota|database space exceeded|alarm NOSPACE raised|(alarm raised|due to an alarm).*NOSPACE/,
  corrupt:
    /alarm CORRUPT raised|(alarm raised|due to an alarm).*CORRUPT|etcdserver: corrupt cluster|same compact revision then hashes must match|Detected compaction hash mismatch/,
  // k3s and RKE2 compare their own address with the list of members.
  'unlisted-address': /this server is (a )?not a member of the etcd cluster\. Found/,
  'database-mismatch': /the database does not match the WAL/,
  'clock-drift': /prober found high clock drift|clock difference against peer \w+ is too high/,
  stopped: /received signal; shutting down|received (terminated|interrupt) signal/,
} as const;

/** With this, k3s and RKE2 end the state `unlisted-address`. */
export const CONNECTED_TO_STORE = /etcd data store connection OK|Connection to etcd is ready/;

export type ProcessError = keyof typeof LAUNCH_ERRORS | keyof typeof PROCESS_ERRORS | 'fatal';
export type ConnectionError = keyof typeof CONNECTION_ERRORS;

const LOG_MESSAGES = { ...LAUNCH_ERRORS, ...PROCESS_ERRORS, ...CONNECTION_ERRORS, ...STATES };

export type LogKind = keyof typeof LOG_MESSAGES;

/** All kinds, in the order of their precedence. */
export const LOG_KINDS = Object.keys(LOG_MESSAGES) as readonly LogKind[];

export const ANY_LAUNCH_ERROR: RegExp = anyOf(...Object.values(LAUNCH_ERRORS));

export function kindOf(text: string): LogKind | undefined {
  return LOG_KINDS.find((kind) => LOG_MESSAGES[kind].test(text));
}

export function isLaunchError(kind: string): boolean {
  return kind in LAUNCH_ERRORS;
}

export function isProcessError(kind: string): kind is ProcessError {
  return kind === 'fatal' || kind in LAUNCH_ERRORS || kind in PROCESS_ERRORS;
}

export function isConnectionError(kind: string): kind is ConnectionError {
  return kind in CONNECTION_ERRORS;
}
