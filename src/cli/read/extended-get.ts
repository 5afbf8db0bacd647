import { argumentBytes } from '../../base/argument-bytes.js';
import type { FlagValues } from '../../base/flags/declaration.js';
import type { Client } from '../../client/client.js';
import type { RangeRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import {
  type RangePart,
  type RangeServer,
  rangeQuestion,
} from '../../tools/read/range-question.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { type Period, periodOf, requireAtMostOne } from '../args/time-flags.js';
import { decodeOptions } from '../decoding/decode-flags.js';
import { type GET_FLAGS, rangeRequest } from '../etcdctl/kv/get.js';
import { badArguments } from '../exit.js';
import { withNamedObject } from '../kubernetes/named-object.js';
import { requireDecided, selectionOf, selectionScope } from '../kubernetes/selection-flags.js';
import { noticesOn } from '../sources/named-source.js';
import { printAnswer, type Reader } from '../sources/open-keys.js';
import { type ChosenState, chosenState } from '../sources/source-flags.js';
import { stateRequest } from '../sources/state-request.js';
import type { OWN_GET_FLAGS } from './get-flags.js';

type Declared = typeof GET_FLAGS & typeof OWN_GET_FLAGS;

/**
 * A `get` with the flags that only `etcdkit` has: sources, times, and selections of Kubernetes
 * objects. It is a file of its own so that a plain `get`, which must start quickly, need not load
 * it.
 */
export class ExtendedGet {
  readonly #flags: FlagValues<Declared>;
  readonly #request: RangeRequest;
  readonly #selection: Selection | undefined;
  readonly #prefix: Buffer;
  readonly #times: Period;
  readonly #state: ChosenState;

  /** @throws CommandFailure */
  constructor(input: ParsedArguments<Declared>) {
    const { flags, given } = input;
    const { selection, positionals } = withNamedObject(selectionOf(flags), input.positionals);
    requireAtMostOne(given, ['time', 'rev'], ['since', 'min-mod-rev'], ['until', 'max-mod-rev']);
    this.#flags = flags;
    this.#times = periodOf(flags);
    this.#state = chosenState({ ...flags, rev: Math.max(0, flags.rev) });
    this.#selection = selection;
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
      throw badArguments(`a selection of Kubernetes objects cannot be used with --${other}`);
  }

  /** @throws CommandFailure, also after printing if the answer may be incomplete */
  async run(reader: Reader, print: (part: RangePart) => Promise<void>): Promise<void> {
    const { session, terminal } = reader;
    const [flags, selection] = [this.#flags, this.#selection];
    const reading = { state: this.#state, readsChanges: Boolean(flags.since || flags.until) };
    const { request, wanted } = await stateRequest(flags.from, { ...reader, flags }, reading);
    const { key, rangeEnd, serializable } = this.#request;
    const scope = selection ? selectionScope(selection) : { key, rangeEnd };
    let connecting: Promise<Client> | undefined;
    const connect = async () => (await session.at(String(request?.location ?? ''))).client();
    const client = () => (connecting ??= connect());
    const server: RangeServer = {
      async header() {
        const probe = { key: scope.key, countOnly: true, serializable };
        return (await (await client()).kv.range(probe, session.deadline())).header;
      },
      async range(range, expectsCompaction) {
        const expected = expectsCompaction ? { expected: 'Compacted' as const } : {};
        const { kv } = await client();
        return kv[flags.stream ? 'rangeStream' : 'range'](range, {
          ...session.deadline(),
          ...expected,
        });
      },
    };
    const question = rangeQuestion({
      scope,
      request: this.#request,
      selection,
      prefix: this.#prefix,
      moment: wanted.moment,
      since: this.#times.since,
      until: this.#times.until,
      decoding: await decodeOptions(flags),
      server,
      onNotice: noticesOn(terminal),
    });
    const readsOneKey = scope.rangeEnd.length === 0;
    await printAnswer(reader, [{ ...request, serializable, readsOneKey }], question, {
      part: print,
    });
    if (selection !== undefined) requireDecided(selection);
  }
}
