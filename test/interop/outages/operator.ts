import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { expect } from 'vitest';
import { shellWord } from '../../../src/base/shell-word.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import type { Step, Verdict } from '../../../src/tools/doctor/verdict.js';
import { binaryPath } from '../../support/binary.js';
import { type Machine, type Server, variableOf } from './machine.js';
import type { Site } from './site.js';

const LOOPBACK_ONLY = join(import.meta.dirname, '../../support/loopback-only.cjs');
/** etcd refuses changes of members for some seconds after one has connected. */
const NOT_YET = /unhealthy cluster|not enough started members|in sync with leader|no leader/;
const HARMLESS_COMMAND = /^(etcdkit|mv|mkdir|chown|chmod|cp|test) /;
const MAX_ATTEMPTS = 30;
/** Without these, a member would use etcd's usual ports, which are not the test's. */
const ADDRESSES = /^(listen|advertise|initial-advertise)-(client|peer)-urls$/;

export interface Report {
  readonly verdicts: readonly Verdict[];
  readonly facts: Facts;
  /** What the terminal shows. */
  readonly text: string;
}

/** A step that only a person can take, such as stopping another program. */
export interface Handwork {
  readonly when: RegExp;
  readonly take: (site: Site) => unknown;
}

/** A person who knows nothing about the outage, and does exactly what doctor says. */
export class Operator {
  readonly #site: Site;
  readonly #handwork: Handwork | undefined;

  constructor(site: Site, handwork?: Handwork) {
    this.#site = site;
    this.#handwork = handwork;
  }

  async askDoctor(words: readonly string[]): Promise<Report> {
    const bundle = join(this.#site.root, 'bundle.json');
    const argv = ['etcdkit', 'doctor', ...words, `--bundle=${bundle}`, '--key-names'];
    const { all: text, exitCode } = await this.#shell(argv.map(shellWord).join(' '));
    expect([0, 1, 7], text).toContain(exitCode);
    expect(existsSync(bundle), text).toBe(true);
    const report = { ...JSON.parse(readFileSync(bundle, 'utf8')), text };
    renameSync(bundle, `${bundle}.old`);
    return report;
  }

  /** @param here the machine on which doctor ran */
  async follow({ next }: Verdict, here: Machine): Promise<void> {
    for (const step of next.filter(({ optional }) => !optional)) {
      const { machines } = this.#site;
      await this.#take(step, machines.find(({ name }) => name === step.member) ?? here);
    }
  }

  async #take(step: Step, machine: Machine): Promise<void> {
    const { text, command, change, action, certificate, trust } = step;
    if (change !== undefined) this.#change(machine, change);
    // The command of such a step needs the authority's files, for which it has placeholders.
    if (certificate !== undefined) return this.#certify(machine, certificate);
    if (trust !== undefined) this.#trust(machine, trust);
    // A member is started by its supervisor, whatever command the step has for that.
    if (action === 'start') machine.start();
    else if (action === 'restart') await machine.restart();
    else if (action === 'stop') await machine.stop();
    else if (command !== undefined) await this.#run(command, machine);
    else if (action === 'empty') renameSync(machine.dataDirectory, machine.path('set-aside'));
    else if (this.#handwork?.when.test(text)) await this.#handwork.take(this.#site);
    else expect(change ?? trust, `nobody can follow "${text}"`).toBeDefined();
  }

  #change(machine: Machine, { setting, value, file, line }: NonNullable<Step['change']>): void {
    const lines = readFileSync(machine.settingsFile, 'utf8').split('\n');
    const named = line === undefined ? '' : (lines[line - 1] ?? '');
    expect(file ?? machine.settingsFile).toBe(machine.settingsFile);
    if (setting === 'image') machine.server = serverOf(value ?? '');
    else if (setting === 'hostPath') machine.hostPath = value ?? '';
    else {
      const spellings = `${setting.replace(/^peer-/, '')}|${variableOf(setting)}`;
      if (line !== undefined) expect(named, `line ${line}`).toMatch(new RegExp(spellings));
      const isVariable = named.startsWith('Environment=') || setting.startsWith('ETCD_');
      const settings = isVariable ? machine.unitVariables : machine.settings;
      const name = isVariable && !setting.startsWith('ETCD_') ? variableOf(setting) : setting;
      if (value === null) expect(name).not.toMatch(ADDRESSES);
      if (value === null) settings.delete(name);
      else settings.set(name, value);
    }
  }

  #certify(machine: Machine, wanted: NonNullable<Step['certificate']>): void {
    expect(wanted.issuer ?? 'etcd-ca').toContain('etcd-ca');
    expect(wanted.file ?? machine.path('pki/member.crt')).toBe(machine.path('pki/member.crt'));
    this.#site.certify(machine, { names: wanted.hosts });
  }

  #trust(machine: Machine, { issuer, file }: NonNullable<Step['trust']>): void {
    expect(issuer).toContain('etcd-ca');
    writeFileSync(file ?? machine.path('pki/ca.crt'), readFileSync(this.#site.authority.caFile));
  }

  async #run(command: string, machine: Machine): Promise<void> {
    // Only the process that the test has put in the way may be ended.
    if (command.startsWith('kill ')) {
      expect(command).toBe(`kill ${this.#site.intruderPid}`);
      return this.#site.vacate();
    }
    // kubeadm would look for its certificates in /etc/kubernetes.
    if (command.startsWith('kubeadm certs renew ')) return this.#site.certify(machine);
    expect(command, 'a command that the test may run').toMatch(HARMLESS_COMMAND);
    for (let attempt = 1; ; attempt++) {
      const { all = '', exitCode } = await this.#shell(command);
      if (exitCode === 0) return;
      if (attempt === MAX_ATTEMPTS || !NOT_YET.test(all)) throw new Error(`${command}: ${all}`);
      await sleep(2000);
    }
  }

  /** Runs a pasted command. */
  #shell(command: string) {
    const etcdkit = [process.execPath, '--require', LOOPBACK_ONLY, binaryPath('etcdkit')];
    const program = `etcdkit() { ${etcdkit.map(shellWord).join(' ')} "$@"; }`;
    const limits = { ETCDCTL_DIAL_TIMEOUT: '10s', ETCDCTL_COMMAND_TIMEOUT: '10s' };
    return execa('sh', ['-c', `${program}\n${command}`], {
      cwd: this.#site.root,
      env: { PATH: process.env.PATH, ...limits },
      extendEnv: false,
      stdin: 'ignore',
      all: true,
      reject: false,
    });
  }
}

function serverOf(image: string): Server {
  const minor = Number(/:v?3\.(\d+)/.exec(image)?.[1]);
  if (minor === 4 || minor === 5 || minor === 7) return minor;
  throw new Error(`the tests do not have the image ${image}`);
}
