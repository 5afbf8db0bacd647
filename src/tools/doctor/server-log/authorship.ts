/** Says what a single line shows about the program that has written it. */

import { ANY_LAUNCH_ERROR, CONNECTED_TO_STORE, kindOf } from '../log-messages.js';
import { memberIdIn } from './identity.js';
import {
  FAILED_EXIT,
  GO_CRASH,
  KLOG_HEAD,
  LOGRUS_HEAD,
  type ParsedRecord,
} from './parsed-record.js';

/**
 * - `etcd`: no other program writes this.
 * - `supervisor`: systemd, the kernel or k3s reports trouble of etcd.
 * - `possible`: etcd writes such lines, and so do others. An example is a panic.
 * - `text`: it has no format, so only a label or the user can say whose it is.
 * - `other`: it has the format of another program.
 */
export type Authorship = 'etcd' | 'supervisor' | 'possible' | 'text' | 'other';

/** Of a longer line, only the beginning is compared with the patterns. */
const MAX_SEARCHED_CHARACTERS = 4000;

/** Packages of etcd's server. Names that many programs have, such as `auth`, prove nothing. */
const PACKAGES = 'etcdserver|etcdmain|etcdhttp|embed|mvcc|rafthttp|v3rpc|v3compactor|traceutil';
const OWN_CALLER = new RegExp(
  String.raw`^(?:(?:${PACKAGES})/|txn/util\.go|fileutil/purge\.go|[\w/-]+\.ts$)`,
);
const OWN_PACKAGE = new RegExp(
  String.raw`^(?:${PACKAGES}|wal|raft|pkg/(?:osutil|netutil|fileutil))[\w/.]*: `,
);
const OWN_MESSAGE =
  /^(?:slow fdatasync|apply request took too long|starting an etcd server|ready to serve client requests|prober detected|raft\.node: |leader failed to send out heartbeat|[0-9a-f]{12,16} (?:became|is starting) )/;
/** The server's frames in a stack, and its usage after a wrong flag. */
const OWN_TEXT =
  /^(?:go\.etcd\.io|github\.com\/coreos)\/etcd\/(?:server\/v3\/)?(?:etcdmain|etcdserver|embed|mvcc|storage)[./].*\)$|^etcd \[flags\]$/;
/** In the journal, the lines of etcd 3.4 have no head of their own. */
const HEADLESS_MESSAGE =
  /^etcd Version: | took too long \(|^sync duration of|scheduled compaction at \d|^health check for peer|^failed to send out heartbeat|^saved snapshot at|^published \{Name|^\/health OK/;
const STACK_FRAME = /^[\w./-]+[.(].*\)$/;
const CLIENT_CALLER = /retry_interceptor\.go|^(?:clientv3|snapshot|etcdutl|command)\//;
/** The program `etcd` also runs as a proxy, such as OpenShift's container `etcd-metrics`. */
const PROXY_CALLER = /^etcdmain\/(?:grpc_proxy|gateway|main|util)\.go/;
const PROXY_MESSAGE = /^etcdmain: (?:ServerTLS|.*grpc-proxy)/;
/** etcdctl logs the same messages about its own variables. */
const OWN_VARIABLE = /(?:recognized and used|conflicting) environment variable.*\bETCD_/;
const ABOUT_ETCD = /\betcd\d?(?:@[\w.-]+|-member)?\.service: |Killed process \d+ \(etcd\)/;
const ABOUT_EMBEDDER = /\b(?:k3s|rke2)[\w-]*\.service: |Killed process \d+ \(k3s/;
/** What is left of etcd's lines in any encoding that keeps letters. */
const TRACE_OF_ETCD = new RegExp(
  String.raw`(?<![\w/])(?:(?:${PACKAGES})\\*/\w+\.go:\d|wal\\*/wal\.go:\d|server\\*/server\.ts|[IWEC] \| (?:${PACKAGES}|wal)\b)`,
  'g',
);

export function authorshipOf(record: ParsedRecord): Authorship {
  if (record.format === 'zap') return authorshipOfZap(record);
  if (record.format === 'plain') return authorshipOfText(record);
  if (PROXY_MESSAGE.test(record.message)) return 'possible';
  if (OWN_VARIABLE.test(record.message)) return 'etcd';
  return OWN_PACKAGE.test(record.message) || record.text.startsWith('raft') ? 'etcd' : 'possible';
}

/** Returns how many lines of etcd there seem to be within a line. */
export function tracesOfEtcd({ text }: ParsedRecord): number {
  // Kubernetes quotes the last lines of a container that has failed.
  return KLOG_HEAD.test(text) ? 0 : (text.match(TRACE_OF_ETCD)?.length ?? 0);
}

/** Whether a line is fatal, or has a message that the doctor knows. */
export function isNotable({ level, text }: ParsedRecord): boolean {
  return level === 'fatal' || kindOf(text.slice(0, MAX_SEARCHED_CHARACTERS)) !== undefined;
}

function authorshipOfZap(record: ParsedRecord): Authorship {
  const { caller = '', message, level } = record;
  if (level === undefined) return 'other';
  // Of a list that is cut off or too long, only the first element would be read.
  if (!record.hasUsualHead && /\}, ?\{/.test(record.text) && tracesOfEtcd(record) > 1)
    return 'other';
  if (PROXY_CALLER.test(caller)) return 'possible';
  if (OWN_CALLER.test(caller) || OWN_MESSAGE.test(message)) return 'etcd';
  if (memberIdIn(record) !== undefined || OWN_VARIABLE.test(record.text)) return 'etcd';
  if (CLIENT_CALLER.test(caller)) return 'other';
  if (record.isCut && level === 'fatal') return 'possible';
  return caller === '' ? 'text' : 'possible';
}

function authorshipOfText(record: ParsedRecord): Authorship {
  const text = record.text.slice(0, MAX_SEARCHED_CHARACTERS);
  if (KLOG_HEAD.test(text)) {
    // k3s runs Kubernetes and etcd in one process, so a fatal error of either ends both.
    return record.level === 'fatal' && record.program === 'k3s' ? 'possible' : 'other';
  }
  if (LOGRUS_HEAD.test(text)) {
    if (text.includes('not a member of the etcd cluster')) return 'supervisor';
    if (CONNECTED_TO_STORE.test(text)) return 'possible';
    const mayEmbedEtcd = /k3s|rke2/.test(record.program ?? 'k3s');
    return record.level === 'fatal' && mayEmbedEtcd ? 'possible' : 'other';
  }
  if (ABOUT_ETCD.test(text) && isNotable(record)) return 'supervisor';
  if (ABOUT_ETCD.test(text) || ABOUT_EMBEDDER.test(text))
    return isNotable(record) || FAILED_EXIT.test(text) ? 'possible' : 'other';
  if (isOfSystem(record)) return 'other';
  if (record.origin !== undefined && FAILED_EXIT.test(text)) return 'possible';
  if (OWN_TEXT.test(text)) return 'etcd';
  if (record.program === 'etcd' && HEADLESS_MESSAGE.test(text)) return 'etcd';
  const isPossible = GO_CRASH.test(text) || STACK_FRAME.test(text) || ANY_LAUNCH_ERROR.test(text);
  return isPossible ? 'possible' : 'text';
}

export function isOfSystem({ program }: ParsedRecord): boolean {
  return program === 'systemd' || program === 'kernel';
}
