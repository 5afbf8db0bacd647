/**
 * Reads the services of a Compose file, with the `.env` and the override file beside it. For all that
 * it does not read exactly, it asks for Compose's own result.
 */

import { basename, dirname, join, resolve } from 'node:path';
import { nounFor } from '../../../../base/counted.js';
import { isPlainList, type PlainValue } from '../../../../base/plain-value.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { ToolError } from '../../../../base/tool-error.js';
import { listAt, objectAt, textAt, valueAt } from '../../../decoding/object-fields.js';
import type { Variable, Word } from '../../../pods/written.js';
import type { Platform, Volume } from '../../start-facts.js';
import { type ComposeVariable, interpolate } from './compose-interpolation.js';
import { composeVariables, skippedLines } from './compose-variables.js';
import { launchOfContainer, variableOf, volumeOf } from './container.js';
import { commandsIn, type Launch, readText } from './launch.js';
import { documentsIn, type Located, within } from './located-yaml.js';
import { SHELL } from './wrappers.js';

const MAX_NAMED_LINES = 10;
/** Compose looks for an override file only beside a file with one of its default names. */
const DEFAULT_NAME = /^(docker-)?compose\.ya?ml$/;
const OVERRIDES = ['compose', 'docker-compose'].flatMap((name) => [
  `${name}.override.yml`,
  `${name}.override.yaml`,
]);
const QUOTED = /"[^"]*"|'[^']*'/g;
/** In these fields, a reference that stays in a value makes only that value unknown. */
const SEPARATE_VALUES = ['environment', 'command', 'ports', 'user'];
const NULL = /^(|~|null)$/;

const REQUEST = 'save the output of `docker compose config`, and give that to --settings';

/**
 * Returns a launch for each service that runs etcd.
 * @param text the whole file of `document`
 * @throws ToolError if Compose merges the file in a way that may replace any of its values
 */
export async function launchesOfCompose(
  fs: Fs,
  document: Located,
  text: string,
): Promise<Launch[]> {
  if (Object.keys(objectAt(document.value, 'services')).length === 0) return [];
  const { file } = document.placeOf();
  const override = await overrideOf(fs, file);
  const documents = [document, ...override.documents];
  const dotEnv = join(dirname(file), '.env');
  const outer = composeVariables(dotEnv, (await readText(fs, dotEnv)) ?? '');
  const merging = unreadMerging(file, text, override.text, outer);
  if (merging !== undefined) {
    throw new ToolError('invalid-input', `${file} was not checked, because of ${merging}`, {
      hint: REQUEST,
    });
  }
  const hasInclude = documents.some(({ value }) => valueAt(value, 'include') !== undefined);
  const gaps = hasInclude ? ['what "include" adds'] : [];
  // The output of `docker compose config` may come through a pipe, which no command can name.
  const isPiped = (await fs.readPipe?.(file)) !== undefined;
  const files = isPiped ? [] : documents.map((each) => each.placeOf().file);
  const names = new Set(documents.flatMap(({ value }) => Object.keys(objectAt(value, 'services'))));
  const launches: Launch[] = [];
  for (const name of names) {
    const layers = documents.map((each) =>
      within(each, ['services', name], objectAt(each.value, 'services', name)),
    );
    const service = new Service(layers, outer, dirname(file), gaps);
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
    return { documents: [...documentsIn(path, text)], text };
  }
  return { documents: [], text: '' };
}

function unreadMerging(
  file: string,
  text: string,
  overrideText: string,
  outer: readonly Variable[],
): string | undefined {
  if (/^[^#\n]*\s!(reset|override)\b/m.test(`${text}\n${overrideText}`))
    return '!reset or !override';
  const documents = [...documentsIn(file, text)].filter(({ value }) => valueAt(value, 'services'));
  if (documents.length > 1) return 'its several documents';
  // A file of another name may be the output of `docker compose config`, saved beside the `.env`.
  const hasFileList =
    DEFAULT_NAME.test(basename(file)) && outer.some(({ name }) => name === 'COMPOSE_FILE');
  return hasFileList ? 'COMPOSE_FILE in the .env beside it' : undefined;
}

/** Turns an item in the long syntax of a field into the short one. */
function shortSyntax(field: string, item: PlainValue): string {
  if (typeof item === 'string') return item;
  const part = (name: string): string => textAt(item, name) ?? '';
  switch (field) {
    case 'ports':
      return `${part('host_ip')}:${part('published')}:${part('target')}/${part('protocol') || 'tcp'}`;
    case 'volumes':
      return `${part('source')}:${part('target')}:${part('read_only') === 'true' ? 'ro' : 'rw'}`;
    case 'env_file':
      return part('path');
    default:
      return part('target');
  }
}

/** One service. Each file is a layer that adds to those before it. */
class Service {
  readonly #layers: readonly Located[];
  /** The variables of `.env`. */
  readonly #outer: readonly ComposeVariable[];
  readonly #directory: string;
  readonly #gaps: Set<string>;
  /** Whether Compose knows a single value that we do not. Unlike a gap, that affects no other. */
  #hasUnknownValue = false;

  constructor(
    layers: readonly Located[],
    outer: readonly ComposeVariable[],
    directory: string,
    gaps: readonly string[],
  ) {
    this.#layers = layers;
    this.#outer = outer;
    this.#directory = directory;
    this.#gaps = new Set(gaps);
  }

  async launch(fs: Fs, platform: Platform): Promise<Launch | undefined> {
    if (this.#layerWith('extends')) this.#gaps.add('what "extends" adds');
    // Compose leaves this to Docker, so its output would not tell more.
    const gapsOfDocker = this.#layerWith('volumes_from') ? ['what "volumes_from" adds'] : [];
    const [first] = this.#layers as [Located];
    return launchOfContainer({
      platform,
      image: this.#items('image').at(-1) ?? { text: '', ...first.placeOf() },
      entrypoint: this.#commandLine('entrypoint'),
      command: this.#commandLine('command'),
      variables: await this.#variables(fs),
      volumes: this.#volumes(),
      user: {
        name: this.#items('user').at(-1)?.text,
        groups: this.#items('group_add').map(({ text }) => text),
        namespace: this.#items('userns_mode').at(-1)?.text,
      },
      network: this.#items('network_mode').at(-1)?.text,
      ports: this.#items('ports').map(({ text }) => text),
      gaps: [...this.#gaps, ...gapsOfDocker],
      request: this.#gaps.size > 0 || this.#hasUnknownValue ? REQUEST : undefined,
    });
  }

  #volumes(): Volume[] {
    // These cover what a volume has at the same path.
    const covers = ['tmpfs', 'configs', 'secrets']
      .flatMap((field) => this.#items(field))
      .filter(({ text }) => text.startsWith('/'));
    const items = [...this.#items('volumes'), ...covers];
    if (items.some(({ text }) => text.startsWith('~'))) this.#hasUnknownValue = true;
    const volumes = items.map((word) => volumeOf(word, this.#directory));
    // A later volume replaces an earlier one at the same path.
    return [...new Map(volumes.map((each) => [each.mountPath, each])).values()];
  }

  #layerWith(field: string): Located | undefined {
    return this.#layers.findLast(({ value }) => valueAt(value, field) !== undefined);
  }

  /** Returns the items of a field, which may be a list or a single text. */
  #items(field: string, layers = this.#layers): Word[] {
    return layers.flatMap(({ value, placeOf }) => {
      const single = textAt(value, field) ?? '';
      const items = NULL.test(single) ? listAt(value, field) : [single];
      return items.map((item, at) => {
        return { text: this.#interpolated(field, shortSyntax(field, item)), ...placeOf(field, at) };
      });
    });
  }

  /** Compose splits a text into words, but runs no shell. */
  #commandLine(field: string): Word[] {
    const layer = this.#layerWith(field);
    if (layer === undefined) return [];
    const items = this.#items(field, [layer]);
    if (isPlainList(valueAt(layer.value, field))) return items;
    if (items.some(({ text }) => /\\\s|\s#|[;&|<>]/.test(text.replace(QUOTED, '')))) {
      this.#gaps.add(
        `the backslashes, comments or operators in "${field}", which Compose does not read as a shell does`,
      );
    }
    return items.flatMap((item) => commandsIn(item.text, item).flat());
  }

  async #variables(fs: Fs): Promise<Variable[]> {
    const files = this.#layers.flatMap(({ value }) => listAt(value, 'env_file'));
    if (files.some((file) => textAt(file, 'format'))) this.#gaps.add('the "format" of "env_file"');
    const assigned = this.#layers
      .flatMap((layer) => [
        ...this.#items('environment', [layer]),
        ...Object.entries(objectAt(layer.value, 'environment')).map(([name, value]) => ({
          text: NULL.test(String(value))
            ? name
            : `${name}=${this.#interpolated('environment', String(value))}`,
          ...layer.placeOf('environment', name),
        })),
      ])
      .map((word) => variableOf(word, this.#outer));
    const outer = [...assigned, ...this.#outer];
    let fromFiles: ComposeVariable[] = [];
    for (const item of this.#items('env_file')) {
      const path = resolve(this.#directory, item.text);
      const text = await readText(fs, path);
      if (text === undefined) this.#gaps.add(`the variables in ${path}`);
      else
        fromFiles = fromFiles.concat(composeVariables(path, text, { outer, earlier: fromFiles }));
      // The lines are not quoted, because they may have a secret.
      const skipped = skippedLines(text ?? '');
      const numbers = skipped.slice(0, MAX_NAMED_LINES).join(', ');
      const more = skipped.length > MAX_NAMED_LINES ? ' and more' : '';
      if (skipped.length > 0)
        this.#gaps.add(
          `${nounFor(skipped.length, 'line')} ${numbers}${more} of ${path}, not written as NAME=value`,
        );
    }
    const hasReference = fromFiles.some(({ value }) => value?.includes('$') ?? true);
    // Only a list counts: Compose's own output has a map, with null for a variable that is not set.
    const isFromShell = this.#items('environment').some(
      (word) => variableOf(word, this.#outer).value === undefined,
    );
    if (hasReference || isFromShell) this.#hasUnknownValue = true;
    return [...fromFiles, ...assigned].map(
      ({ assumedUnset = [], ...variable }: ComposeVariable) => {
        this.#addGaps(assumedUnset);
        return variable;
      },
    );
  }

  #interpolated(field: string, written: string): string {
    const { text, unknown, assumedUnset } = interpolate(written, this.#outer);
    if (unknown.length > 0) this.#hasUnknownValue = true;
    // A shell in the container would seem to replace the reference, which Compose has done before.
    const isSeparate = SEPARATE_VALUES.includes(field) && !(field === 'command' && this.#hasShell);
    this.#addGaps(isSeparate ? assumedUnset : [...assumedUnset, ...unknown]);
    return text;
  }

  get #hasShell(): boolean {
    return this.#layers
      .flatMap(({ value }) => ['entrypoint', 'command'].map((field) => valueAt(value, field)))
      .flatMap((line) => String(line).split(/[\s,]/))
      .some((word) => SHELL.test(word));
  }

  #addGaps(variables: readonly string[]): void {
    for (const name of variables)
      this.#gaps.add(`the value of $${name} in the shell that ran Compose`);
  }
}
