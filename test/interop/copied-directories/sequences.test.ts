import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { Client } from '../../../src/client/client.js';
import { DataDirectoryError } from '../../../src/member/bootstrap/directories.js';
import { pick } from '../../sim/profile.js';
import { hasRealEtcd, realRelease } from '../../support/real-programs.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { Machine, put, putInTxn, type Run, readKeys } from './machine.js';

const SEEDS = scaledSeeds(4);
/** Each round runs a server, and then does something with the files. */
const ROUNDS = 4;
const FILE_STEPS = ['nothing', 'save', 'export', 'replace', 'copy over', 'copy over'] as const;

/** What is known about a directory. All WALs here have one segment, so a copy brings its own. */
interface Model {
  /** The result of the writes that were acknowledged with this WAL. */
  readonly keys: Record<string, string>;
  /** Whether files were copied over others since etcdkit last started. */
  isMixed: boolean;
}

class Sequence {
  readonly #steps: string[] = [];
  readonly #machine: Machine;
  readonly #random: Random;
  readonly #flags: readonly string[];
  readonly #copies: { readonly path: string; readonly model: Model }[] = [];
  #model: Model = { keys: {}, isMixed: false };
  #writes = 0;

  constructor(root: string, seed: number) {
    this.#random = seededRandom(seed);
    this.#machine = new Machine(root, realRelease(pick(this.#random, [6, 7] as const)));
    this.#flags = [`--snapshot-count=${pick(this.#random, [4, 10_000, 10_000])}`];
  }

  async run(): Promise<void> {
    for (let round = 0; round < ROUNDS; round++) {
      const run = { flags: this.#flags, isKilled: this.#random.integer(3) === 0 };
      // etcd mostly fails without its database, so that is tried less often.
      const lacksDatabase = round > 0 && !existsSync(join(this.#machine.snap, 'db'));
      const isEtcd = this.#random.float() < (lacksDatabase ? 0.15 : round === 1 ? 0.3 : 0.75);
      await (isEtcd ? this.#runEtcd(run) : this.#runEtcdkit(run));
      await this.#handleFiles(round === 0 ? 'save' : pick(this.#random, FILE_STEPS));
    }
    await this.#runEtcdkit({});
  }

  async #runEtcd(run: Run): Promise<void> {
    this.#steps.push(run.isKilled ? 'kill etcd' : 'etcd');
    try {
      await this.#machine.etcd(async (client) => {
        const isRight = isDeepStrictEqual(await readKeys(client), this.#model.keys);
        if (!isRight) this.#steps.push('(serves wrong data)');
        await this.#write(client);
      }, run);
    } catch (error) {
      const mayFail = existsSync(join(this.#machine.snap, 'db.lmdb')) || this.#model.isMixed;
      if (!mayFail || !String(error).includes('etcd did not start')) throw error;
      this.#steps.push('(fails)');
    }
  }

  async #runEtcdkit(run: Run): Promise<void> {
    this.#steps.push(run.isKilled ? 'kill etcdkit' : 'etcdkit');
    const steps = this.#steps.join(', ');
    const before = this.#model.isMixed ? await this.#machine.hashes() : undefined;
    try {
      await this.#machine.etcdkit(async (client) => {
        expect(await readKeys(client), steps).toEqual(this.#model.keys);
        await this.#write(client);
      }, run);
      this.#model.isMixed = false;
    } catch (error) {
      if (!(error instanceof DataDirectoryError)) throw error;
      expect(this.#model.isMixed, `${steps}: ${error.message}`).toBe(true);
      expect(await this.#machine.hashes(), steps).toEqual(before);
      this.#steps.push('(refuses)');
    }
  }

  /** Few keys and few writes, so that two runs often end at the same index and revision. */
  async #write(client: Client): Promise<void> {
    const { keys } = this.#model;
    for (let left = pick(this.#random, [0, 1, 3, 3, 7]); left > 0; left--) {
      const key = `k${this.#random.integer(8)}`;
      const write = pick(this.#random, [put, put, putInTxn, putInTxn, 'delete'] as const);
      if (write === 'delete') {
        await client.kv.deleteRange({ key: Buffer.from(key) });
        delete keys[key];
      } else {
        keys[key] = `v${this.#writes++}`;
        await write(client, key, keys[key]);
      }
    }
  }

  async #handleFiles(step: (typeof FILE_STEPS)[number]): Promise<void> {
    const machine = this.#machine;
    this.#steps.push(step);
    if (step === 'save') {
      this.#copies.push({ path: machine.save(), model: structuredClone(this.#model) });
    } else if (step === 'export') {
      // An export that succeeds must be right. It refuses etcd's directories, and some after a kill.
      const { path, exitCode } = await machine.export();
      const model = { keys: { ...this.#model.keys }, isMixed: false };
      if (exitCode === 0) this.#copies.push({ path, model });
    } else if (step !== 'nothing') {
      const copy = pick(this.#random, this.#copies);
      this.#steps.push(`(with copy ${this.#copies.indexOf(copy)})`);
      if (step === 'replace') await machine.replaceWith(copy.path);
      else machine.copyOver(copy.path);
      const { keys, isMixed } = copy.model;
      this.#model = { keys: { ...keys }, isMixed: isMixed || step === 'copy over' };
    }
  }
}

it.skipIf(!hasRealEtcd).each(SEEDS)(
  'each start has the writes of its WAL, or refuses mixed files and changes nothing (seed %i)',
  async (seed) => new Sequence(await tempDir(), seed).run(),
);
