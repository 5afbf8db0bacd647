import { expect, it } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { startScene } from './support.js';

/*
 * Random actions on plain keys. One is taken back with the command that `history` prints. The oracle is
 * a model that runs the same actions without that one. The command must take back every key that no
 * later write is entangled with.
 */

const SEEDS = scaled(12);
const KEYS = ['a', 'b', 'c', 'd', 'sub/e', 'sub/f'];
const FIELDS = ['x', 'y', 'z'];

type Fields = Readonly<Record<string, string>>;
type Model = Map<string, Fields>;
/** Sets one field, or else creates the key with all of them. Without a field it deletes the key. */
type Write = { readonly key: string; readonly field?: string; readonly value: string };
type Action = { readonly writes: readonly Write[]; readonly isTransaction: boolean };

/** The keys have JSON, YAML and plain lines in turn. */
function encoded(key: string, fields: Fields): string {
  const lines = (separator: string) => Object.entries(fields).map((pair) => pair.join(separator));
  const texts = [JSON.stringify(fields), lines(': ').join('\n'), lines(' ').join('\n-- --\n')];
  return texts[KEYS.indexOf(key) % texts.length] ?? '';
}

function apply(model: Model, { key, field, value }: Write): void {
  const fields = model.get(key) ?? Object.fromEntries(FIELDS.map((name) => [name, value]));
  if (field === undefined) model.delete(key);
  else model.set(key, { ...fields, [field]: value });
}

/** Each write changes something, and no two write the same value. */
function actionsOf(seed: number): Action[] {
  const random = seededRandom(seed);
  const model: Model = new Map();
  const actions: Action[] = [];
  for (let index = 0; index < 7; index++) {
    const [isDeletion, share] = [index > 0 && random.float() < 0.3, index === 0 ? 0.8 : 0.3];
    const keys = KEYS.filter((key) => random.float() < share && (!isDeletion || model.has(key)));
    const writes = keys.map((key) => ({
      key,
      value: `v${index}`,
      ...(!isDeletion && { field: FIELDS[random.integer(FIELDS.length)] }),
    }));
    for (const write of writes) apply(model, write);
    if (writes.length > 0) actions.push({ writes, isTransaction: random.float() < 0.3 });
  }
  return actions;
}

/** Whether a later write depends on a write of the action, or overwrites it. */
function isEntangled(actions: readonly Action[], chosen: number, key: string): boolean {
  const writesOf = (some: readonly Action[]) =>
    some.flatMap(({ writes }) => writes.filter((write) => write.key === key));
  const [own] = writesOf(actions.slice(chosen, chosen + 1));
  const isChange =
    own?.field !== undefined && writesOf(actions.slice(0, chosen)).at(-1)?.field !== undefined;
  return (
    own !== undefined &&
    writesOf(actions.slice(chosen + 1)).some(
      ({ field }) => !isChange || field === undefined || field === own.field,
    )
  );
}

it(`takes back one action of plain keys as the model does, for ${SEEDS} seeds`, async () => {
  const { scene, pause, run, actions: listed } = await startScene();
  const { client } = scene;
  let conflicts = 0;
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    const [prefix, actions] = [`/seed${seed}/`, actionsOf(seed)];
    const chosen = seededRandom(-seed).integer(actions.length);
    const [real, oracle]: [Model, Model] = [new Map(), new Map()];
    const first = (await scene.revision()) + 1;
    for (const [index, { writes, isTransaction }] of actions.entries()) {
      const requests = writes.map((write) => {
        apply(real, write);
        if (index !== chosen) apply(oracle, write);
        const [key, fields] = [prefix + write.key, real.get(write.key)];
        return fields
          ? operation.put({ key, value: encoded(write.key, fields) })
          : operation.deleteRange({ key });
      });
      for (const success of isTransaction ? [requests] : requests.map((request) => [request])) {
        await client.kv.txn({ success });
        // Another program writes in between, and must keep what it has written.
        await client.put(`/noise${seed}/${await scene.revision()}`, '');
      }
      pause();
    }
    const entries = await listed(`${prefix} --prefix --start-rev=${first}`);
    expect(
      entries.map(({ changes }) => changes.map(({ key }) => key)),
      `seed ${seed}`,
    ).toEqual(actions.map(({ writes }) => writes.map(({ key }) => prefix + key)));
    const noise = await client.list(`/noise${seed}/`);
    const { exitCode, stderr } = await run(`${entries[chosen]?.command} --yes`);
    // A conflict stops the whole revert, until the user accepts it.
    if (exitCode !== 0) await run(`${entries[chosen]?.command} --yes --keep-existing`);
    const named = KEYS.filter((key) => stderr.includes(`! "${prefix}${key}" `));
    for (const key of KEYS) {
      const fields = (named.includes(key) ? real : oracle).get(key);
      const value = (await client.get(prefix + key))?.value.toString();
      expect(value, `seed ${seed}, ${key}\n${stderr}`).toBe(fields && encoded(key, fields));
      if (named.includes(key))
        expect(isEntangled(actions, chosen, key), `seed ${seed}, ${key}`).toBe(true);
    }
    expect(exitCode, stderr).toBe(named.length > 0 ? 7 : 0);
    expect(await client.list(`/noise${seed}/`)).toEqual(noise);
    pause();
    const again = await listed(`${prefix} --prefix --start-rev=${first}`);
    expect(again[chosen]?.taken_back, `seed ${seed}`).toBe(exitCode === 0);
    conflicts += Number(exitCode === 7);
  }
  expect(conflicts).toBeLessThan(SEEDS);
});
