import { operation } from '../../../client/transactions.js';
import { WatchCreateRequest_FilterType as Filter } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { Area } from '../check.js';
import { expectEqual, expectThat } from '../expect.js';
import type { Trial } from '../trial.js';
import { WatchProbe } from '../watch-probe.js';

/** Three values of this size exceed the limit of an unfragmented response (1.5 MiB). */
const FRAGMENT_VALUE_BYTES = 900 * 1024;
/** etcd does not split the events that are ready before it has confirmed a watch, which is rare. */
const FRAGMENT_ATTEMPTS = 3;

/** Returns an event as text: `put a=1`, `delete a`. */
function eventText(trial: Trial, { type, kv }: Event): string {
  const [name = ''] = trial.names([kv]);
  return type === Event_EventType.DELETE ? `delete ${name}` : `put ${name}=${kv?.value}`;
}

async function eventTexts(trial: Trial, probe: WatchProbe, count: number): Promise<string[]> {
  return (await probe.events(count)).map((event) => eventText(trial, event));
}

/**
 * The checks of `conformance` for watches: order of events, filters, ids, progress and fragments.
 */
export const WATCHES: Area = {
  name: 'watches',
  checks: [
    {
      name: 'a watch reports puts and deletes in order',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        await probe.watch();
        await trial.write('a', '1');
        await trial.write('b', '2');
        await trial.erase('a');
        const events = await eventTexts(trial, probe, 3);
        expectEqual('the events', events, ['put a=1', 'put b=2', 'delete a']);
      },
    },
    {
      name: 'a watch of one key reports no others',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        await probe.watch({ key: trial.key('b'), rangeEnd: Buffer.alloc(0) });
        for (const name of ['a', 'b', 'ba', 'c']) await trial.write(name, '1');
        await trial.write('b', '2');
        expectEqual('the events', await eventTexts(trial, probe, 2), ['put b=1', 'put b=2']);
      },
    },
    {
      name: 'a watch from an earlier revision reports what has happened since',
      async run(trial) {
        await trial.write('a', '1');
        const startRevision = await trial.write('a', '2');
        await trial.write('b', '3');
        const probe = await WatchProbe.open(trial);
        await probe.watch({ startRevision });
        await trial.write('c', '4');
        const events = await eventTexts(trial, probe, 3);
        expectEqual('the events', events, ['put a=2', 'put b=3', 'put c=4']);
      },
    },
    {
      name: 'a watch reports the previous value',
      async run(trial) {
        await trial.write('a', '1');
        const probe = await WatchProbe.open(trial);
        await probe.watch({ prevKv: true });
        await trial.write('a', '2');
        await trial.erase('a');
        const previous = (await probe.events(2)).map(({ prevKv }) => prevKv?.value);
        expectEqual('the previous values', previous, ['1', '2']);
      },
    },
    {
      name: 'a watch can leave out puts',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        await probe.watch({ filters: [Filter.NOPUT] });
        await trial.write('a', '1');
        await trial.erase('a');
        expectEqual('the events', await eventTexts(trial, probe, 1), ['delete a']);
      },
    },
    {
      name: 'a watch can leave out deletes',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        await probe.watch({ filters: [Filter.NODELETE] });
        await trial.write('a', '1');
        await trial.erase('a');
        await trial.write('b', '2');
        expectEqual('the events', await eventTexts(trial, probe, 2), ['put a=1', 'put b=2']);
      },
    },
    {
      name: 'the events of a transaction arrive together',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        await probe.watch();
        const names = ['a', 'b', 'c'];
        await trial.txn({ success: names.map((name) => operation.put({ key: trial.key(name) })) });
        const { events } = await probe.next();
        expectEqual('the keys in the response', trial.names(events.map(({ kv }) => kv)), names);
      },
    },
    {
      name: 'a stream can have several watches, each with its id',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        const watch = (name: string) =>
          probe.watch({ key: trial.key(name), rangeEnd: Buffer.alloc(0) });
        const [a, b] = [await watch('a'), await watch('b')];
        expectThat(a.watchId !== b.watchId, 'two watches have the same id');
        await trial.write('b');
        expectEqual('the id in the response', (await probe.next()).watchId, b.watchId);
      },
    },
    {
      name: 'a client can choose the id of a watch',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        expectEqual('the id', (await probe.watch({ watchId: 4711n })).watchId, 4711n);
      },
    },
    {
      name: 'a cancelled watch is confirmed and reports nothing more',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        const { watchId } = await probe.watch();
        probe.cancel(watchId);
        const { canceled, watchId: ended } = await probe.next();
        expectEqual('whether the watch was cancelled', canceled, true);
        expectEqual('its id', ended, watchId);
        await trial.write('a', '1');
        await probe.watch();
        await trial.write('b', '2');
        expectEqual('the events of the next watch', await eventTexts(trial, probe, 1), ['put b=2']);
      },
    },
    {
      name: 'a watch reports its progress on request',
      async run(trial) {
        const probe = await WatchProbe.open(trial);
        await probe.watch({ key: trial.key('nothing'), rangeEnd: Buffer.alloc(0) });
        const revision = await trial.write('a');
        probe.requestProgress();
        const { events, header } = await probe.next();
        expectEqual('the number of events', events.length, 0);
        expectThat((header?.revision ?? 0) >= revision, 'the progress is behind the last write');
      },
    },
    {
      name: 'a watch can get large responses in fragments',
      async run(trial) {
        const value = Buffer.alloc(FRAGMENT_VALUE_BYTES, 'v');
        const startRevision = await trial.write('a', value);
        await trial.write('b', value);
        await trial.write('c', value);
        const begin = async () => {
          const probe = await WatchProbe.open(trial);
          await probe.watch({ startRevision, fragment: true });
          return { probe, first: await probe.next() };
        };
        let { probe, first } = await begin();
        for (let attempt = 1; attempt < FRAGMENT_ATTEMPTS && !first.fragment; attempt++)
          ({ probe, first } = await begin());
        expectEqual('whether the first response is a fragment', first.fragment, true);
        const rest = await probe.events(3 - first.events.length);
        const keys = [...first.events, ...rest].map(({ kv }) => kv);
        expectEqual('the keys', trial.names(keys), ['a', 'b', 'c']);
      },
    },
  ],
};
