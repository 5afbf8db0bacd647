import { afterAll, expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { CommandResult } from '../../support/run-command.js';
import { IS_EXHAUSTIVE, SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { jsonLines, type ListedAction, Site } from './site.js';

/*
 * A cluster is written to, backed up and restored at random. The model is the list of states that
 * its clients have seen, which a restore cuts off. Every answer agrees with it.
 *
 * A command must answer if the cluster has not compacted the state that it needs, or if a backup of
 * the timeline has that state and no pruning has run since. Otherwise it may refuse.
 */

const SEEDS = scaled(4);
const RESTORES = 3;
const KEYS = ['/a', '/b', '/c', '/d', '/e'];

type Keys = Readonly<Record<string, string>>;

/** A state, and the key whose change has led to it. A revision bump changes no key. */
interface Step {
  readonly revision: number;
  readonly keys: Keys;
  readonly changed?: string;
}

/** For each kind of command, how often it has answered and refused. */
const tally: Record<string, { answered: number; refused: number }> = {};

function isAnswer(kind: string, result: CommandResult, isRequired: boolean): boolean {
  const { stderr } = result;
  // A read across a join without proof prints its answer, which must be right all the same.
  const isUnproven = kind.startsWith('read') && stderr.includes('the result cannot be confirmed');
  const exitCode = isUnproven && result.exitCode === 7 ? 0 : result.exitCode;
  if (isRequired) expect(exitCode, `the ${kind} must answer: ${stderr}`).toBe(0);
  tally[kind] ??= { answered: 0, refused: 0 };
  tally[kind][exitCode === 0 ? 'answered' : 'refused']++;
  if (exitCode !== 0) {
    expect(stderr).toMatch(
      /timeline|gap|compacted|do not have revision|some changes were not reverted|\d clusters/,
    );
  }
  return exitCode === 0;
}

class Story {
  readonly #site: Site;
  readonly #random: Random;
  /** The states that have led to the cluster's present one. */
  #steps: Step[] = [{ revision: 1, keys: {} }];
  /** The states of each timeline, by the number that the commands have printed for it. */
  readonly #timelines = new Map<number, readonly Step[]>();
  /** For each timeline, the revision from which the store must have all its states. */
  readonly #storedFrom = new Map<number, number>();
  readonly #compactions = new Set<Step>();
  /** The timeline that the cluster is on. */
  #timeline = 0;
  readonly #snapshots: { path: string; steps: readonly Step[] }[] = [];
  /** The undo commands that have been printed so far, with the changes that they stand for. */
  readonly #undos = new Map<string, readonly Step[]>();
  #lastChoice: { timeline: number; step: Step } | undefined;
  #values = 100;
  #hasChangedId = false;

  constructor(site: Site, random: Random) {
    this.#site = site;
    this.#random = random;
  }

  /** Writes, backs up, compacts, drills and prunes, and then checks all commands. */
  async live(): Promise<void> {
    const site = this.#site;
    // The cluster may pass its old revision, and compact, before anything is backed up.
    await this.#write(this.#pick([0, 0, 2, 12]));
    if (this.#chance(0.1)) await this.#compact();
    if (this.#chance(0.15)) await site.changeKey();
    const storedFrom = this.#compacted;
    if (this.#chance(0.75)) await site.follow(() => this.#writeAndSave());
    else {
      await site.backUp();
      await this.#writeAndSave();
      await site.backUp();
    }
    if (this.#chance(0.5)) {
      await this.#compact();
      await site.backUp();
    }
    const printed = await this.#checkHistory();
    this.#storedFrom.set(this.#timeline, storedFrom);
    if (this.#chance(0.4)) await this.#drill();
    if (this.#chance(0.25)) await this.#prune();
    await this.#checkReads();
    await this.#checkUndo(printed);
  }

  async restore(): Promise<void> {
    const site = this.#site;
    const token = this.#chance(0.2) ? `--initial-cluster-token=t${this.#values++}` : '';
    this.#hasChangedId ||= token !== '';
    const bump = this.#pick(['', '', '1000', '1000000000']);
    const flags = `${token} ${bump && `--bump-revision=${bump} --mark-compacted`}`;
    const timeline = this.#pick([...this.#timelines.keys()]);
    const another = { timeline, step: this.#pick(this.#stepsOf(timeline).slice(1)) };
    const choice = (this.#chance(0.3) && this.#lastChoice) || another;
    const state = `--timeline=${choice.timeline} --rev=${choice.step.revision}`;
    const isStored = this.#isStored(choice.timeline, choice.step.revision);
    if (
      this.#chance(0.6) &&
      isAnswer('restore', await site.restore(`${state} ${flags}`), isStored)
    ) {
      this.#steps = this.#stepsOf(choice.timeline).filter(
        ({ revision }) => revision <= choice.step.revision,
      );
      this.#lastChoice = choice;
    } else {
      const { path, steps } = this.#pick(this.#snapshots);
      await site.restoreSnapshot(path, flags);
      this.#steps = [...steps];
    }
    expect(await site.keys()).toEqual(this.#now.keys);
    if (bump) {
      this.#steps.push({ revision: await site.revision(), keys: this.#now.keys });
      this.#compactions.add(this.#now);
    }
    expect(await site.revision()).toBe(this.#now.revision);
  }

  get #now(): Step {
    return this.#steps.at(-1) as Step;
  }

  /** The revision from which the cluster itself has all states. */
  get #compacted(): number {
    return this.#steps.findLast((step) => this.#compactions.has(step))?.revision ?? 1;
  }

  #isStored(timeline: number, revision: number): boolean {
    return revision >= (this.#storedFrom.get(timeline) ?? Infinity);
  }

  #stepsOf(timeline: number): readonly Step[] {
    return this.#timelines.get(timeline) ?? [];
  }

  async #write(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      const changed = this.#pick(KEYS);
      const { [changed]: old, ...keys }: Record<string, string> = this.#now.keys;
      if (old !== undefined && this.#chance(0.25)) await this.#site.member.del(changed);
      else {
        // All values have one size, which the manifest of an encrypted backup cannot tell apart.
        keys[changed] = `v${this.#values++}`;
        await this.#site.member.put(changed, keys[changed]);
      }
      this.#steps.push({ revision: this.#now.revision + 1, keys, changed });
    }
  }

  async #writeAndSave(): Promise<void> {
    await this.#write(3);
    const path = this.#site.newPath();
    await this.#site.member.save(path);
    this.#snapshots.push({ path, steps: [...this.#steps] });
    await this.#write(this.#pick([0, 1, 4]));
  }

  async #compact(): Promise<void> {
    await this.#write(1);
    await this.#site.member.client.kv.compact({ revision: this.#now.revision, physical: true });
    this.#compactions.add(this.#now);
  }

  /** What else stays depends on the speed of the machine, so only the latest backup counts. */
  async #prune(): Promise<void> {
    await this.#site.succeed(`backup prune ${this.#site.store} --keep=100y:1 --keep-within=1s`);
    this.#storedFrom.clear();
    this.#storedFrom.set(this.#timeline, this.#compacted);
  }

  async #drill(): Promise<void> {
    let result = await this.#site.run('backup verify STORE --drill');
    // With so few keys, the manifests may not prove that a new id is of the restored cluster.
    if (this.#hasChangedId && /\d clusters/.test(result.stderr)) {
      expect(result).toMatchObject({ exitCode: 7, stderr: expect.stringContaining('--all') });
      result = await this.#site.run('backup verify STORE --drill --all');
    }
    expect(result.stdout).toContain('restored and used');
    expect(result.stdout).not.toContain('damaged');
    expect(result.exitCode, result.stderr).toBe(0);
  }

  /**
   * The history has the model's changes and no others, apart from those that it says are lost.
   * Returns the actions that it lists.
   */
  async #checkHistory(): Promise<ListedAction[]> {
    const { stdout } = await this.#site.readAcrossGaps(
      'history / --prefix -w=jsonl --context=prod',
    );
    const listed = jsonLines(stdout);
    const { compacted, gaps = [] } = listed.pop().summary;
    const isKnown = (revision: number): boolean =>
      revision > compacted &&
      !gaps.some(
        ({ from, to }: { from: number; to: number }) => from <= revision && revision <= to,
      );
    const changes = this.#steps.filter(({ changed }) => changed !== undefined);
    const known = changes.filter(({ revision }) => isKnown(revision));
    expect(
      listed
        .filter(({ mod_revision }) => isKnown(mod_revision))
        .map(({ mod_revision, type, key, value }) => [
          mod_revision,
          key,
          type === 'PUT' ? value : undefined,
        ]),
    ).toEqual(known.map(({ revision, changed = '', keys }) => [revision, changed, keys[changed]]));
    tally['listed change'] ??= { answered: 0, refused: 0 };
    tally['listed change'].answered += known.length;
    tally['listed change'].refused += changes.length - known.length;

    const actions = await this.#site.actions();
    const commands = actions.map(({ command }) => command).join();
    // If a timeline begins right after a compaction and has no branch point, no change is listed.
    const timeline =
      known.length === 0 && actions.length === 0
        ? await this.#timelineOfLatestBackup()
        : /--timeline=(\d+)/.exec(commands)?.[1];
    expect(timeline).toBeDefined();
    this.#timeline = Number(timeline);
    this.#timelines.set(this.#timeline, [...this.#steps]);
    for (const action of actions) this.#remember(action);
    return actions;
  }

  async #timelineOfLatestBackup(): Promise<number | undefined> {
    const { stdout } = await this.#site.succeed(`backup list ${this.#site.store} -w=json`);
    return jsonLines(stdout).at(-1)?.timeline;
  }

  #remember({ command }: ListedAction): void {
    if (command === undefined || command.includes('--exact')) return;
    const runs = (/--rev (\S+)/.exec(command)?.[1] ?? '')
      .split(',')
      .map((run) => run.split('..').map(Number));
    const isChosen = ({ revision }: Step): boolean =>
      runs.some(([first = 0, last = first]) => first <= revision && revision <= last);
    if (!this.#undos.has(command)) this.#undos.set(command, this.#steps.filter(isChosen));
  }

  async #checkReads(): Promise<void> {
    const timeline = this.#pick([...this.#timelines.keys()]);
    const reads = [
      ['read in the context', '--context=prod', this.#timeline],
      ['read of a timeline', `--from=STORE --timeline=${timeline}`, timeline],
    ] as const;
    for (const [kind, source, number] of reads) {
      const steps = this.#stepsOf(number);
      const oldestStored = steps
        .filter(({ revision }) => this.#isStored(number, revision))
        .slice(0, 1);
      for (const { revision, keys } of [this.#pick(steps), ...oldestStored]) {
        const result = await this.#site.run(`get / --prefix --rev=${revision} ${source}`);
        const lines = Object.entries(keys)
          .sort()
          .map(([key, value]) => `${key}\n${value}\n`);
        if (isAnswer(kind, result, this.#isStored(number, revision)))
          expect(result.stdout, `${source} ${revision}`).toBe(lines.join(''));
      }
    }
  }

  /** Runs a command that was printed at any time, also before a restore. */
  async #checkUndo(justPrinted: readonly ListedAction[]): Promise<void> {
    const [command, own] = this.#pick([...this.#undos]);
    const isInherited = own.every((step) => this.#steps.some((each) => isSameStep(each, step)));
    const line = `${command.replace('--merge', '--overwrite')} --yes`;
    const expected = { ...this.#now.keys };
    let result = await this.#site.run(line);
    // Across a join without proof, nothing is written until the flag that the message names.
    if (result.exitCode === 7 && result.stderr.includes('cannot confirm that')) {
      expect(await this.#site.keys(), command).toEqual(expected);
      result = await this.#site.run(`${line} --allow-incomplete`);
    }
    // An older command may conflict with later writes, and a compaction hides the change before it.
    const isRequired =
      justPrinted.some((action) => action.command === command) &&
      own.every(
        (step) => this.#isStored(this.#timeline, step.revision - 1) && !this.#compactions.has(step),
      );
    if (isAnswer(isInherited ? 'undo' : 'undo of a dropped change', result, isRequired)) {
      expect(isInherited, command).toBe(true);
      for (const { revision, changed = '' } of own.toReversed()) {
        const before = this.#steps.findLast((step) => step.revision < revision)?.keys[changed];
        if (before === undefined) delete expected[changed];
        else expected[changed] = before;
      }
    }
    expect(await this.#site.keys(), command).toEqual(expected);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)] as Item;
  }

  #chance(probability: number): boolean {
    return this.#random.float() < probability;
  }
}

/** After a restore, a client may by chance repeat the very deletion that was dropped. */
function isSameStep(one: Step, other: Step): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  'reads, restores and undos agree with the model, and refuse only what may be lost: seed %i',
  async (seed) => {
    const story = new Story(await Site.start(seed % 2 === 0), seededRandom(seed));
    await story.live();
    for (let left = RESTORES; left > 0; left--) {
      await story.restore();
      await story.live();
    }
  },
);

afterAll(() => {
  if (IS_EXHAUSTIVE) process.stdout.write(`${JSON.stringify(tally)}\n`);
  // Refusing everything would agree with any model.
  expect(tally['listed change']?.answered).toBeGreaterThan(tally['listed change']?.refused ?? 0);
});
