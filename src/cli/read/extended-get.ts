import { argumentBytes } from '../../base/argument-bytes.js';
import type { FlagValues } from '../../base/flags/declaration.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { RangeRequest, RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { requireKnownKinds } from '../../tools/decoding/selection-matches.js';
import { answerRange, passesFilters } from '../../tools/read/read-range.js';
import { UnknownValueError } from '../../tools/sources/gaps.js';
import { selectedObjects, selectKeys } from '../../tools/sources/selected-objects.js';
import { eachKey, type KeySource } from '../../tools/sources/source.js';
import { type SourceState, stateOf } from '../../tools/sources/source-diff.js';
import { decodeOptions } from '../decoding/decode-flags.js';
import { type GET_FLAGS, rangeRequest } from '../etcdctl/kv/get.js';
import { badArguments } from '../exit.js';
import type { ParsedArguments } from '../frame/args/flag-set.js';
import { type Period, periodOf, requireAtMostOne } from '../frame/args/time-flags.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { requireDecided, selectionOf, selectionScope } from '../kubernetes/selection-flags.js';
import { TimeReport, type WantedState } from '../sources/chosen-time.js';
import { type Reader, tellDamage, withOpenKeys } from '../sources/open-keys.js';
import { type ChosenState, chosenState } from '../sources/source-flags.js';
import { stateRequest } from '../sources/state-request.js';
import type { OWN_GET_FLAGS } from './get-flags.js';

type Declared = typeof GET_FLAGS & typeof OWN_GET_FLAGS;

/** A `get` with the flags that only `etcdkit` has: sources, times, and selections of Kubernetes objects. */
export class ExtendedGet {
  readonly #flags: FlagValues<Declared>;
  readonly #request: RangeRequest;
  readonly #selection: Selection | undefined;
  readonly #prefix: Buffer;
  readonly #times: Period;
  readonly #state: ChosenState;

  /** @throws CommandFailure */
  constructor({ flags, positionals, given }: ParsedArguments<Declared>) {
    requireAtMostOne(given, ['time', 'rev'], ['since', 'min-mod-rev'], ['until', 'max-mod-rev']);
    this.#flags = flags;
    this.#times = periodOf(flags);
    this.#state = chosenState({ rev: Math.max(0, flags.rev), time: flags.time });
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

  /** @throws CommandFailure, also after printing if the answer may be incomplete */
  async run(reader: Reader, print: (response: RangeResponse) => Promise<void>): Promise<void> {
    const { session, terminal } = reader;
    const [flags, selection] = [this.#flags, this.#selection];
    const reading = { state: this.#state, readsChanges: Boolean(flags.since || flags.until) };
    const { request, wanted } = await stateRequest(flags.from, { ...reader, flags }, reading);
    const { key, rangeEnd, serializable } = this.#request;
    const scope = selection ? selectionScope(selection) : { key, rangeEnd };
    await withOpenKeys(reader, [{ ...request, serializable }], { scope }, async ([source]) => {
      const range = await this.#timed(source, wanted, terminal);
      const endpoints = request && [String(request.location)];
      const client = source.kind === 'cluster' ? await session.client(endpoints) : undefined;
      const probe = { key: scope.key, countOnly: true, serializable };
      const header = client
        ? (await client.kv.range(probe, session.deadline())).header
        : {
            clusterId: 0n,
            memberId: 0n,
            raftTerm: 0,
            revision: (await source.revisions()).current,
          };
      const method = flags.stream ? 'rangeStream' : 'range';
      const options = {
        ...session.deadline(),
        ...(source.parts && { expected: 'Compacted' as const }),
      };
      const served = await (selection ? undefined : client)?.kv[method](range, options).catch(
        (error: unknown) => {
          if (source.parts === undefined || !isEtcdError(error, 'Compacted')) throw error;
        },
      );
      const state = { source, revision: range.revision || (header?.revision ?? 0) };
      await print(served ?? { header, ...(await answerRange(this.#keys(state, range), range)) });
      await tellDamage(source, terminal);
    });
    if (selection !== undefined) requireDecided(selection);
  }

  /** Returns the request, with revisions in place of the times. */
  async #timed(
    source: KeySource,
    { moment }: WantedState,
    terminal: Terminal,
  ): Promise<RangeRequest> {
    const request = { ...this.#request };
    const { since, until } = this.#times;
    if (!(moment ?? since ?? until)) return request;
    const decoding = await decodeOptions(this.#flags);
    const context = { terminal, decoding, registryPrefix: this.#selection?.registryPrefix };
    const times = await TimeReport.of(source, context, moment, since, until);
    if (moment) request.revision = times.state(moment);
    if (since) request.minModRevision = times.around(since, '--since').low + 1;
    if (until) request.maxModRevision = times.around(until, '--until').high;
    return request;
  }

  async *#keys(state: SourceState, request: RangeRequest): AsyncGenerator<KeyValue> {
    const { source, revision } = state;
    // A cluster refuses a revision in its own words, and may still have a key as it was.
    if (source.kind !== 'cluster') await stateOf(source, revision);
    const range = { key: request.key, rangeEnd: request.rangeEnd };
    if (this.#selection === undefined) {
      if (range.rangeEnd.length === 0 && (await source.doubts?.(range, revision)))
        throw new UnknownValueError(source, range.key, revision);
      return yield* eachKey(source, { range, revision });
    }
    const keys = await selectKeys([state], this.#selection, await decodeOptions(this.#flags));
    requireKnownKinds(keys);
    for await (const { keyValue } of selectedObjects(state, keys)) {
      const hasPrefix = keyValue.key.subarray(0, this.#prefix.length).equals(this.#prefix);
      if (hasPrefix && passesFilters(keyValue, request)) yield keyValue;
    }
  }
}
