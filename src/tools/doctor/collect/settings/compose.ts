/** Reads the services of a Compose file, with the `.env` and the override file beside it. */

import { basename, dirname, join, resolve } from 'node:path';
import { isPlainList, type PlainValue } from '../../../../base/plain-value.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { listAt, objectAt, textAt, valueAt } from '../../../decoding/object-fields.js';
import { replaceVariables } from '../../../pods/pod-spec.js';
import type { Platform } from '../../start-facts.js';
import { launchOfContainer, variableOf, volumeOf } from './container.js';
import { commandsIn, type Launch, readText, type Variable, type Word } from './launch.js';
import { documentsIn, type Located, within } from './located-yaml.js';
import { shellVariables } from './variable-files.js';

/** Compose looks for an override file only beside a file with one of its default names. */
const DEFAULT_NAME = /^(docker-)?compose\.ya?ml$/;
const OVERRIDES = ['compose', 'docker-compose'].flatMap((name) => [
  `${name}.override.yml`,
  `${name}.override.yaml`,
]);
const NULL = /^(|~|null)$/;

/** Returns a launch for each service that runs etcd. */
export async function launchesOfCompose(fs: Fs, document: Located): Promise<Launch[]> {
  const names = Object.keys(objectAt(document.value, 'services'));
  if (names.length === 0) return [];
  const { file } = document.placeOf();
  const override = await overrideOf(fs, file);
  const documents = [document, ...override.documents];
  const dotEnv = join(dirname(file), '.env');
  const outer = shellVariables(dotEnv, (await readText(fs, dotEnv)) ?? '');
  // The output of `docker compose config` may come through a pipe, which no command can name.
  const isPiped = (await fs.readPipe?.(file)) !== undefined;
  const files = isPiped ? [] : documents.map((each) => each.placeOf().file);
  const launches: Launch[] = [];
  for (const name of names) {
    const layers = documents.map((each) =>
      within(each, ['services', name], objectAt(each.value, 'services', name)),
    );
    const service = new Service(layers, outer, dirname(file), override.gaps);
    const launch = await service.launch(fs, { kind: 'compose', service: name, files });
    if (launch !== undefined) launches.push(launch);
  }
  return launches;
}

async function overrideOf(fs: Fs, file: string) {
  for (const name of DEFAULT_NAME.test(basename(file)) ? OVERRIDES : []) {
    const path = join(dirname(file), name);
    const text = await readText(fs, path);
    if (text === undefined) continue;
    const gaps = /\s!(reset|override)\b/.test(text) ? [`!reset and !override in ${path}`] : [];
    return { documents: [...documentsIn(path, text)], gaps };
  }
  return { documents: [], gaps: [] };
}

/** One service. Each file is a layer that adds to those before it. */
class Service {
  readonly #layers: readonly Located[];
  /** The variables of `.env`. */
  readonly #outer: readonly Variable[];
  readonly #directory: string;
  readonly #gaps: Set<string>;

  constructor(
    layers: readonly Located[],
    outer: readonly Variable[],
    directory: string,
    gaps: readonly string[],
  ) {
    this.#layers = layers;
    this.#outer = outer;
    this.#directory = directory;
    this.#gaps = new Set(gaps);
  }

  async launch(fs: Fs, platform: Platform): Promise<Launch | undefined> {
    for (const field of ['extends', 'volumes_from']) {
      if (this.#layerWith(field) !== undefined) this.#gaps.add(`what "${field}" adds`);
    }
    const volumes = this.#items('volumes', ['source', 'target']).map((word) =>
      volumeOf(word, this.#directory),
    );
    const [first] = this.#layers as [Located];
    return launchOfContainer({
      platform,
      image: this.#items('image').at(-1) ?? { text: '', ...first.placeOf() },
      entrypoint: this.#commandLine('entrypoint'),
      command: this.#commandLine('command'),
      variables: await this.#variables(fs),
      // A later volume replaces an earlier one at the same path.
      volumes: [...new Map(volumes.map((each) => [each.mountPath, each])).values()],
      network: this.#items('network_mode').at(-1)?.text,
      ports: this.#items('ports', ['host_ip', 'published', 'target']).map(({ text }) => text),
      gaps: [...this.#gaps],
    });
  }

  #layerWith(field: string): Located | undefined {
    return this.#layers.findLast(({ value }) => valueAt(value, field) !== undefined);
  }

  /**
   * Returns the items of a field, which may be a list or a single text.
   * @param parts the fields of an item in the long syntax, which the short one joins with colons
   */
  #items(field: string, parts: readonly string[] = [], layers = this.#layers): Word[] {
    const short = (item: PlainValue) =>
      typeof item === 'string' ? item : parts.map((part) => textAt(item, part)).join(':');
    return layers.flatMap(({ value, placeOf }) => {
      const single = textAt(value, field) ?? '';
      const items = NULL.test(single) ? listAt(value, field) : [single];
      return items.map((item, at) => {
        return { text: this.#interpolated(short(item)), ...placeOf(field, at) };
      });
    });
  }

  /** Compose splits a text into words, but runs no shell. */
  #commandLine(field: string): Word[] {
    const layer = this.#layerWith(field);
    if (layer === undefined) return [];
    const items = this.#items(field, [], [layer]);
    if (isPlainList(valueAt(layer.value, field))) return items;
    if (items.some(({ text }) => /\\\s|\s#/.test(text))) {
      this.#gaps.add(
        `the backslashes or comments in "${field}", which Compose does not read as a shell does`,
      );
    }
    return items.flatMap((item) => commandsIn(item.text, item).flat());
  }

  async #variables(fs: Fs): Promise<Variable[]> {
    const fromFiles: Variable[][] = [];
    for (const item of this.#items('env_file', ['path'])) {
      const path = resolve(this.#directory, item.text);
      const text = await readText(fs, path);
      if (text === undefined) this.#gaps.add(`the variables in ${path}`);
      else fromFiles.push(shellVariables(path, text));
    }
    const assignments = this.#layers.flatMap((layer) => [
      ...this.#items('environment', [], [layer]),
      ...Object.entries(objectAt(layer.value, 'environment')).map(([name, value]) => ({
        text: NULL.test(String(value)) ? name : `${name}=${this.#interpolated(String(value))}`,
        ...layer.placeOf('environment', name),
      })),
    ]);
    return [...fromFiles.flat(), ...assignments.map((word) => variableOf(word, this.#outer))];
  }

  /** Replaces `$NAME`, `${NAME}` and `${NAME:-default}` with what `.env` has. */
  #interpolated(text: string): string {
    return replaceVariables(text, /\$\$|\$(\w+)|\$\{(\w[^${}]*)\}/g, (expression) => {
      if (expression === '') return '$';
      const [, name, colon, operator, argument] = /^(\w+)(:?)([-+?]?)(.*)$/s.exec(expression) ?? [];
      const value = this.#outer.findLast((each) => each.name === name)?.value;
      if (value === undefined)
        this.#gaps.add(`the value of $${name} in the shell that ran Compose`);
      const isSet = colon ? Boolean(value) : value !== undefined;
      if (operator === '+') return isSet ? argument : '';
      return operator === '-' && !isSet ? argument : value;
    });
  }
}
