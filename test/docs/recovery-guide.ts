import { expect } from 'vitest';
import { addressOf, nameOf } from '../support/nodes/kubeadm-node.js';
import type { Supervisor } from '../support/nodes/supervisor.js';
import { GaveUp, until } from '../support/until.js';
import { commandsUnder } from './backup-guide.js';
import { readDocument } from './markdown.js';
import type { Platform } from './recovery-clusters.js';
import { missingLine, parseBlocks, type Step, shellBlocks, stepsOf } from './shell-blocks.js';

/* A reader of the guides, who types their blocks on the machines of a cluster. */

const PAGE = 'docs/disaster-recovery.md';

/** Returns the steps of a section by name. Fails if the section has others, which nobody would run. */
function stepsUnder<Name extends string>(
  page: string,
  heading: string,
  ...names: Name[]
): Record<Name, Step> {
  const steps = shellBlocks(page, heading).flatMap(stepsOf);
  expect(steps, heading).toHaveLength(names.length);
  return Object.fromEntries(names.map((name, at) => [name, steps[at]])) as Record<Name, Step>;
}

const REPLACE = stepsUnder(PAGE, 'Replace a member', 'moveAside', 'remove', 'add', 'promote');
const QUORUM = stepsUnder(PAGE, 'Quorum loss', 'pick', 'salvage', 'wait');
const PASSWORD = stepsUnder(PAGE, 'Reset a lost root password', 'restore', 'reset');
const RESTORE = stepsUnder('docs/restoring.md', 'Restore a cluster', 'restore', 'wait');

/** Says for a name in the guide, such as `cp3`, which member the reader means by it. */
type Cast = Readonly<Record<string, Supervisor>>;

export class Reader {
  readonly #platform: Platform;
  readonly #members: readonly Supervisor[];
  readonly #control: Record<'variables' | 'stop' | 'start', string>;

  constructor(platform: Platform, members: readonly Supervisor[]) {
    this.#platform = platform;
    this.#members = members;
    const [variables = '', stop = '', start = ''] = commandsUnder(platform.heading, PAGE);
    this.#control = { variables, stop, start };
  }

  /** Returns commands with the guide's variables. The member itself is the endpoint. */
  script(on: Supervisor, commands: string): string {
    return this.#adapted(this.#control.variables, { cp1: on }) + commands;
  }

  run(on: Supervisor, commands: string): Promise<string> {
    return on.machine.run(this.script(on, commands));
  }

  async stop(...members: Supervisor[]): Promise<void> {
    await Promise.all(members.map((member) => this.run(member, this.#control.stop)));
  }

  async start(...members: Supervisor[]): Promise<void> {
    await Promise.all(members.map((member) => this.run(member, this.#control.start)));
  }

  async replace(failed: Supervisor, working: Supervisor): Promise<void> {
    await this.stop(failed);
    await this.#type(failed, REPLACE.moveAside);
    await this.#repeatWhileUnhealthy(working, REPLACE.remove, { cp3: failed });
    await this.#add(failed, working);
  }

  /** Adds stopped members, which the cluster does not list. */
  async addOthers(survivor: Supervisor): Promise<void> {
    for (const member of this.#members.filter((each) => each !== survivor)) {
      await this.#type(member, REPLACE.moveAside);
      await this.#add(member, survivor);
    }
  }

  /** @param other a member whose directory is left too */
  async pickSurvivor(on: Supervisor, other?: Supervisor): Promise<string> {
    if (other !== undefined) await this.#copyData(other, on, 'cp2.etcd');
    const step = withCopy(QUORUM.pick, other);
    const commands = `${step.commands.trim()} && echo 'exit 0' || echo "exit $?"`;
    return this.#type(on, { ...step, commands });
  }

  /** Salvages, installs and starts a member. Returns the report, with the exit code at its end. */
  async salvage(on: Supervisor, other?: Supervisor): Promise<string> {
    const step = withCopy(QUORUM.salvage, other);
    const commands = `${step.commands.trim()} && echo 'exit 0' || echo "exit $?"`;
    const report = await this.#type(on, { ...step, commands });
    const [, install = 'false'] = /^Put it in place.*\n(.*)/m.exec(report) ?? [];
    await on.machine.run(install);
    await this.start(on);
    await this.#type(on, QUORUM.wait);
    return report;
  }

  async forceNewCluster(on: Supervisor): Promise<void> {
    const { path } = this.#platform.settings;
    const before = await on.machine.read(path);
    await this.#edit(on, this.#settingsUnder('With --force-new-cluster'));
    await this.start(on);
    await this.#type(on, QUORUM.wait);
    await this.stop(on);
    await on.machine.write(path, before);
    await this.start(on);
    await this.#type(on, QUORUM.wait);
  }

  /** Restores all members from the store `backups` of one. */
  async restore(keeper: Supervisor): Promise<void> {
    for (const { machine } of this.#members.filter((each) => each !== keeper))
      await machine.run(`cp -r '${keeper.machine.root}/backups' .`);
    await this.stop(...this.#members);
    await this.#restoreAll(RESTORE.restore, keeper);
  }

  async resetPassword(on: Supervisor, password: string): Promise<void> {
    await this.stop(...this.#members);
    for (const member of this.#members) await this.#copyData(on, member, 'copy.etcd');
    const commands = RESTORE.restore.commands.replace(
      /^etcdkit .*\n/m,
      () => PASSWORD.restore.commands,
    );
    await this.#restoreAll({ ...PASSWORD.restore, commands }, on);
    await this.run(on, `NEW_PASSWORD=${password}\n${PASSWORD.reset.commands}`);
  }

  async #restoreAll(step: Step, on: Supervisor): Promise<void> {
    await Promise.all(this.#members.map((cp1) => this.#type(cp1, step, { cp1 })));
    await this.start(...this.#members);
    await this.#type(on, RESTORE.wait);
  }

  async #add(cp3: Supervisor, working: Supervisor): Promise<void> {
    const printed = await this.#repeatWhileUnhealthy(working, REPLACE.add, { cp3 });
    const [, list = ''] = /^ETCD_INITIAL_CLUSTER="(.*)"/m.exec(printed) ?? [];
    await this.#edit(cp3, this.#settingsUnder('Replace a member').replace(/cp1=[^"\n]*/, list));
    await this.start(cp3);
    await this.#type(working, REPLACE.promote, { cp3 });
  }

  async #repeatWhileUnhealthy(on: Supervisor, step: Step, cast: Cast): Promise<string> {
    let output = '';
    await until(`etcd accepts ${step.commands}`, async () => {
      output = await this.#type(on, step, cast).catch((error: Error) => {
        throw error.message.includes('unhealthy cluster') ? error : new GaveUp(error.message);
      });
      return true;
    });
    return output;
  }

  /** Runs a step, and checks that it prints what the page shows. */
  async #type(on: Supervisor, { commands, shown }: Step, cast: Cast = {}): Promise<string> {
    // A loop of the guide would otherwise go on for as long as the test may.
    const bounded = `sleep() { [ $SECONDS -lt 60 ] || exit 1; command sleep 0.5; }\n`;
    const output = await this.run(on, bounded + this.#adapted(commands, cast));
    expect(missingLine(shown, output), output).toBeUndefined();
    return output;
  }

  #adapted(text: string, cast: Cast): string {
    return text.replace(/\b(cp|10\.0\.0\.)(\d)\b/g, (word, kind: string, number: string) => {
      const member = cast[`cp${number}`];
      if (member === undefined) return word;
      return (kind === 'cp' ? nameOf : addressOf)(this.#members.indexOf(member));
    });
  }

  #settingsUnder(heading: string): string {
    const { language } = this.#platform.settings;
    return parseBlocks(PAGE, readDocument(PAGE))
      .filter((block) => block.heading === heading && block.language === language)
      .map(({ text }) => text)
      .join('');
  }

  /** Puts lines after the member's name in its settings, in place of those with the same keys. */
  async #edit({ machine }: Supervisor, text: string): Promise<void> {
    const { path } = this.#platform.settings;
    const keyOf = (line: string): string | undefined => line.split('=')[0];
    const added = text.trimEnd().split('\n');
    const lines = (await machine.read(path))
      .split('\n')
      .filter((line) => !added.map(keyOf).includes(keyOf(line)))
      .flatMap((line) => (/(ETCD_NAME|--name)=/.test(line) ? [line, ...added] : line));
    await machine.write(path, lines.join('\n'));
  }

  async #copyData(from: Supervisor, to: Supervisor, name: string): Promise<void> {
    await this.run(from, `cp -r $DATA '${to.machine.root}/${name}'`);
  }
}

function withCopy(step: Step, other: Supervisor | undefined): Step {
  return other ? step : { ...step, commands: step.commands.replace(' cp2.etcd', '') };
}
