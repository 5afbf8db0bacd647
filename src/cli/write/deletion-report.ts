import { etcdkitLine } from '../../base/command-variables.js';
import type { Flags } from '../../base/flags/declaration.js';
import { type PlainObject, plainObject } from '../../base/plain-value.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { shownKey } from '../../base/shown-key.js';
import type { Environment } from '../../client/proxy.js';
import type { NamespaceDeletion } from '../../tools/decoding/namespace-life.js';
import type { HistorySummary } from '../../tools/read/history-question.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import { givenFlags, type ParsedArguments } from '../args/flag-set.js';
import { targetFlags, withEndpoints } from '../connection/target-flags.js';
import { PROVIDER_CONFIG_FLAG } from '../decoding/decode-flags.js';
import { sourceWords as wordsOfSources } from '../sources/source-words.js';

/*
 * When `history` has seen the deletion of a Kubernetes namespace, it ends with a sentence that says
 * when that happened, and with the command that brings the namespace back. This file writes both.
 */

/**
 * The flags, besides those of the connection, that another command needs in order to read the same
 * Kubernetes objects.
 */
const SOURCE_FLAG_NAMES = ['registry-prefix', ...Object.keys(PROVIDER_CONFIG_FLAG)];

/** What `history` says about a deleted namespace. */
export interface DeletionReport {
  readonly text: string;
  readonly record: PlainObject;
}

interface DeletionContext {
  /** The flags with which another command reaches the same source and the same cluster. */
  readonly sourceWords: readonly string[];
  /** Whether the source was read up to its last revision. */
  readonly isLatest: boolean;
  readonly timelineFlags: readonly string[];
}

/**
 * Describes deleted namespaces.
 * @param sources the names of the sources; the list is empty for the cluster of `--endpoints`
 * @param isLatest whether they were read up to their last revision
 */
export async function deletionReports(
  { deletedNamespaces, timelineFlags }: HistorySummary,
  input: ParsedArguments<Flags>,
  sources: readonly string[],
  isLatest: boolean,
  environment: Environment,
): Promise<DeletionReport[]> {
  const { given } = input;
  const [source, other] = sources;
  const hasCluster = ['context', 'endpoints', 'discovery-srv'].some((name) => given.has(name));
  // If `history` has read one endpoint as its source, and no flag names another cluster, the
  // printed command restores the namespace into that endpoint.
  const isTarget =
    source !== undefined && !other && !hasCluster && (await isEndpoint(nodeFs, source));
  const sourceWords = [
    ...wordsOfSources(input, isTarget ? [] : sources),
    ...givenFlags(input, SOURCE_FLAG_NAMES),
    ...targetFlags(isTarget ? withEndpoints(input, source) : input, environment),
  ];
  // These commands can choose a timeline only in a single store.
  const isStore = source !== undefined && !other && !(await isEndpoint(nodeFs, source));
  const isOnlyTimeline = isLatest && timelineFlags.includes('--timeline=1');
  const timeline = isStore && !isOnlyTimeline ? timelineFlags : [];
  return deletedNamespaces.map((each) =>
    deletionReport(...each, { sourceWords, isLatest, timelineFlags: timeline }),
  );
}

function deletionReport(
  name: string,
  deletion: NamespaceDeletion,
  context: DeletionContext,
): DeletionReport {
  const { time, before, gone, createdAgain } = deletion;
  const command = commandFor(name, deletion, context);
  const members = Object.entries({
    name,
    deletion_timestamp: time,
    revision_before: before,
    gone_revision: gone,
    created_again_revision: createdAgain,
    command,
  });
  return {
    text: `namespace ${shownKey(Buffer.from(name))} ${whatHappened(deletion)}\n${advice(deletion, command)}\n`,
    record: plainObject(members.flatMap(([key, value]) => (value ? [[key, value] as const] : []))),
  };
}

function whatHappened(deletion: NamespaceDeletion): string {
  const { time, gone, createdAgain } = deletion;
  const when = time === undefined ? undefined : shownKey(Buffer.from(time));
  if (gone === undefined) {
    const start = startText(deletion);
    return `is being deleted since ${when}${start ? ` (${start})` : ''}`;
  }
  const again = createdAgain === undefined ? '' : `, and created again at revision ${createdAgain}`;
  return `was deleted${when ? ` at ${when}` : ''} (${revisionsText(deletion, gone)})${again}`;
}

/** Says at which revision the deletion began, as far as that is known. */
function startText({ before, isExact }: NamespaceDeletion): string | undefined {
  if (before === undefined) return undefined;
  return isExact ? `revision ${before + 1}` : `after revision ${before}`;
}

/** Says which revisions a finished deletion has taken. */
function revisionsText(deletion: NamespaceDeletion, gone: number): string | undefined {
  const { before, isExact } = deletion;
  const start = startText(deletion);
  if (!isExact) return `${start ? `${start}, ` : ''}by revision ${gone}`;
  return before !== undefined && gone > before + 1 ? `revisions ${before + 1} to ${gone}` : start;
}

function advice({ gone, createdAgain }: NamespaceDeletion, command: string | undefined): string {
  if (command === undefined) {
    return 'its state from before the deletion is not in these revisions; an earlier backup may have it';
  }
  if (createdAgain !== undefined) return `to write its earlier objects as files: ${command}`;
  return `to bring it back${gone === undefined ? ' when it is gone' : ''}: ${command}`;
}

function commandFor(
  name: string,
  { before, isExact, createdAgain }: NamespaceDeletion,
  { sourceWords, isLatest, timelineFlags }: DeletionContext,
): string | undefined {
  if (before === undefined) return undefined;
  const revision = ['--rev', String(before), ...timelineFlags];
  // `undelete` finds the last deletion by itself, so `--rev` is added only if this deletion may not
  // be the last one, or if its start is not known exactly. If the namespace exists again, its
  // earlier objects are written to files instead.
  const words =
    createdAgain === undefined
      ? ['undelete', '--namespace', name, ...(isLatest && isExact ? [] : revision)]
      : ['manifests', '--namespace', name, ...revision, '--to', 'manifests'];
  return etcdkitLine([...words, ...sourceWords]);
}
