import type { Flags } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import { DEFINITIONS_DIRECTORY, definedResource } from '../../tools/kubernetes/definitions.js';
import { NamespaceLife } from '../../tools/kubernetes/namespace-life.js';
import {
  hasCustomKinds,
  NAMESPACES_DIRECTORY,
  type ObjectSelector,
  type Selection,
} from '../../tools/kubernetes/object-selector.js';
import { SelectionMatches } from '../../tools/kubernetes/selection-matches.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import { type KeyChange, keyHistory } from '../../tools/sources/key-history.js';
import { findMatches, selectKeys } from '../../tools/sources/selected-objects.js';
import {
  type KeySource,
  keyAt,
  prefixRange,
  type SourceChange,
  type SourceRevisions,
} from '../../tools/sources/source.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { UNPACK_FLAGS } from '../backup/source-flags.js';
import { PROVIDER_CONFIG_FLAG } from '../decoding/decode-flags.js';
import { connectionFlags } from '../keys/undo-command.js';
import { nothingSelected, requireKnownKinds } from '../kubernetes/selection-flags.js';
import { type DeletionReport, deletionReport } from './deletion-report.js';

/** The flags, besides those of the connection, that a source needs to be read. */
const SOURCE_FLAG_NAMES = [
  'registry-prefix',
  ...Object.keys({ ...UNPACK_FLAGS, ...PROVIDER_CONFIG_FLAG }),
];

/** Reads the changes of selected Kubernetes objects from sources that follow each other. */
export class ObjectHistory {
  readonly #selection: Selection;
  readonly #keyPrefix: Buffer;
  readonly #decoding: DecodeOptions;
  readonly #lives: ReadonlyMap<string, NamespaceLife>;
  readonly #directories = new Set<string>();
  readonly #matches: SelectionMatches;
  #selector: ObjectSelector | undefined;
  #unknownKinds: readonly string[];

  /** @param keyPrefix further limits the keys */
  constructor(selection: Selection, keyPrefix: Buffer, decoding: DecodeOptions) {
    this.#selection = selection;
    this.#keyPrefix = keyPrefix;
    this.#decoding = decoding;
    this.#matches = new SelectionMatches(selection);
    this.#unknownKinds = selection.kinds;
    this.#lives = new Map(selection.namespaces.map((name) => [name, new NamespaceLife(decoding)]));
  }

  /** @param from must be above the compacted revision */
  async *changes(
    source: KeySource,
    { from, to }: { readonly from: number; readonly to: number | undefined },
    revisions: SourceRevisions,
  ): AsyncGenerator<KeyChange[]> {
    const { current, compacted } = revisions;
    const last = Math.min(to ?? current, current);
    const start = { source, revision: Math.max(1, compacted, Math.min(from - 1, last)) };
    const states = [start, { source, revision: Math.max(start.revision, last) }];
    const keys = await selectKeys(states, this.#selection, this.#decoding, this.#selector?.defined);
    const { selector } = keys;
    this.#selector = selector;
    this.#unknownKinds = this.#unknownKinds.filter((kind) => keys.unknownKinds.includes(kind));
    const namespaces = `${selector.prefix}${NAMESPACES_DIRECTORY}/`;
    for (const [name, life] of start.revision > last ? [] : this.#lives) {
      life.see(await keyAt(source, Buffer.from(namespaces + name), start.revision), start.revision);
    }
    const hasDefinitions = hasCustomKinds(this.#selection);
    const definitions = `${selector.prefix}${DEFINITIONS_DIRECTORY}/`;
    const isWanted = ({ isDelete, keyValue }: SourceChange): boolean => {
      const { key, value, modRevision } = keyValue;
      const text = key.toString();
      if (text.startsWith(namespaces)) {
        const life = this.#lives.get(text.slice(namespaces.length));
        life?.unchangedUpTo(modRevision - 1);
        life?.see(isDelete ? undefined : keyValue, modRevision);
      } else if (hasDefinitions && text.startsWith(definitions)) {
        const resource = definedResource(key, value, this.#decoding);
        if (resource !== undefined) selector.define(resource);
      }
      const object = selector.select(key);
      if (object === undefined) return false;
      this.#matches.see(object);
      if (hasDefinitions) this.#directories.add(object.directory);
      return key.subarray(0, this.#keyPrefix.length).equals(this.#keyPrefix);
    };
    const [only, other] = selector.directories ?? [];
    const isOne = only !== undefined && other === undefined && this.#lives.size === 0;
    const range = prefixRange(Buffer.from(isOne ? `${selector.prefix}${only}/` : selector.prefix));
    yield* keyHistory(source, { range, from, to: last }, revisions, isWanted);
    for (const life of this.#lives.values()) life.unchangedUpTo(last);
    await findMatches(start, keys, this.#matches);
  }

  /**
   * Describes the selected namespaces that were deleted.
   * @param source undefined for the cluster of `--endpoints`
   * @param isLatest whether the source was read up to its last revision
   */
  async deletions(
    input: ParsedArguments<Flags>,
    source: string | undefined,
    isLatest: boolean,
  ): Promise<DeletionReport[]> {
    const { flags, given } = input;
    const hasCluster = ['endpoints', 'discovery-srv'].some((name) => given.has(name));
    const isTarget = source !== undefined && !hasCluster && (await isEndpoint(nodeFs, source));
    const sourceWords = [
      ...(source === undefined ? [] : [`--${isTarget ? 'endpoints' : 'from'}=${source}`]),
      ...SOURCE_FLAG_NAMES.filter((name) => given.has(name)).map(
        (name) => `--${name}=${flags[name]}`,
      ),
      ...connectionFlags(input),
    ];
    return [...this.#lives].flatMap(([name, { deletion }]) =>
      deletion === undefined ? [] : [deletionReport(name, deletion, { sourceWords, isLatest })],
    );
  }

  /** @throws CommandFailure if a kind is unknown, or a part of the selection has matched nothing */
  requireMatch(source: string, compacted: number): void {
    const selector = this.#selector;
    if (selector === undefined) return;
    const unseen = selector.unknownKinds(this.#directories);
    requireKnownKinds({ unknownKinds: this.#unknownKinds.filter((kind) => unseen.includes(kind)) });
    const unmatched = this.#matches.unmatched();
    if (unmatched === undefined) return;
    const hint = `what was deleted before revision ${compacted} is compacted; --from reads backups`;
    throw nothingSelected(
      { selection: unmatched, prefix: selector.prefix },
      `in these revisions of ${source}`,
      compacted > 0 ? hint : undefined,
    );
  }
}
