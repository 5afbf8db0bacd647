import { argumentBytes } from '../../base/argument-bytes.js';
import type { FlagValues } from '../../base/flags/declaration.js';
import type { RangeRequest, RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import { selectedObjects, selectKeys } from '../../tools/sources/selected-objects.js';
import { decodeOptions } from '../decoding/decode-flags.js';
import { type GET_FLAGS, rangeRequest } from '../etcdctl/kv/get.js';
import { badArguments } from '../exit.js';
import type { ParsedArguments } from '../frame/args/flag-set.js';
import { momentOf, periodOf, requireAtMostOne } from '../frame/args/time-flags.js';
import type { ClientContext } from '../frame/bases/client-command.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import {
  requireDecided,
  requireKnownKinds,
  selectionOf,
  selectionScope,
} from '../kubernetes/selection-flags.js';
import { TimeReport } from '../sources/chosen-time.js';
import type { OWN_GET_FLAGS } from './get-flags.js';

type Declared = typeof GET_FLAGS & typeof OWN_GET_FLAGS;

/** A `get` with the flags that only `etcdkit` has: times, and selections of Kubernetes objects. */
export class ExtendedGet {
  readonly #flags: FlagValues<Declared>;
  readonly #request: RangeRequest;
  readonly #selection: Selection | undefined;
  readonly #prefix: Buffer;
  readonly #times;

  /** @throws CommandFailure */
  constructor({ flags, positionals, given }: ParsedArguments<Declared>) {
    requireAtMostOne(given, ['time', 'rev'], ['since', 'min-mod-rev'], ['until', 'max-mod-rev']);
    this.#flags = flags;
    this.#times = { ...periodOf(flags), time: momentOf(flags.time, '--time') };
    this.#selection = selectionOf(flags);
    this.#prefix = argumentBytes(positionals[0] ?? '');
    const hasKey = this.#selection === undefined || positionals.length > 0;
    this.#request = rangeRequest(hasKey ? positionals : [''], flags);
    if (this.#selection === undefined) return;
    if (hasKey && !flags.prefix)
      throw badArguments(
        'with a selection of Kubernetes objects, get takes no key, only a --prefix',
      );
    const other = ['from-key', 'order', 'sort-by', 'stream'].find((name) => given.has(name));
    if (other !== undefined)
      throw badArguments(`a selection of Kubernetes objects excludes --${other}`);
  }

  async read({ client, session }: ClientContext, terminal: Terminal): Promise<RangeResponse> {
    const [selection, request] = [this.#selection, { ...this.#request }];
    const callOptions = () => session.deadline();
    const decoding = await decodeOptions(this.#flags);
    const scope = selection ? selectionScope(selection) : request;
    const name = session.endpoints.join();
    const source = new ClusterSource({ ...request, client, name, callOptions, scope });
    const { time, since, until } = this.#times;
    if (time ?? since ?? until) {
      const context = { terminal, decoding, registryPrefix: selection?.registryPrefix };
      const times = await TimeReport.of(source, context);
      if (time) request.revision = times.state(time);
      if (since) request.minModRevision = times.around(since, '--since').low + 1;
      if (until) request.maxModRevision = times.around(until, '--until').high;
    }
    if (selection === undefined)
      return client.kv[this.#flags.stream ? 'rangeStream' : 'range'](request, callOptions());
    const probe = { key: scope.key, countOnly: true, serializable: request.serializable };
    const { header } = await client.kv.range(probe, callOptions());
    const state = { source, revision: request.revision || (header?.revision ?? 0) };
    const keys = await selectKeys([state], selection, decoding);
    requireKnownKinds(keys);
    const { limit, countOnly, keysOnly } = request;
    const kvs: KeyValue[] = [];
    let count = 0;
    for await (const { keyValue } of selectedObjects(state, keys)) {
      if (!keyValue.key.subarray(0, this.#prefix.length).equals(this.#prefix)) continue;
      if (!passes(keyValue, request)) continue;
      if (++count > limit && limit > 0) continue;
      if (!countOnly) kvs.push(keysOnly ? { ...keyValue, value: Buffer.alloc(0) } : keyValue);
    }
    return { header, kvs, count, more: !countOnly && count > kvs.length };
  }

  /** @throws CommandFailure if objects could not be tested */
  end(): void {
    if (this.#selection !== undefined) requireDecided(this.#selection);
  }
}

function passes({ modRevision, createRevision }: KeyValue, request: RangeRequest): boolean {
  return (
    modRevision >= request.minModRevision &&
    modRevision <= (request.maxModRevision || modRevision) &&
    createRevision >= request.minCreateRevision &&
    createRevision <= (request.maxCreateRevision || createRevision)
  );
}
