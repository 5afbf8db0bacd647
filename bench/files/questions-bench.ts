import { statSync } from 'node:fs';
import { join } from 'node:path';
import { FILL_FLAGS, fill, MAX_WRITES_PER_REVISION } from '../data/fill.js';
import { withData } from '../data/kept-data.js';
import { historyOf, NEEDLE, NEEDLE_KEY, type ShapeName } from '../data/shapes.js';
import type { Figure } from '../figures/results.js';
import { toolFigures } from '../figures/tool-figures.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { withRestoredEtcd } from '../harness/restored-etcd.js';
import { Shell, type ShellRun } from '../harness/shell.js';
import type { ToolRun } from '../harness/tool-process.js';

const DEFAULT_SHAPES: readonly ShapeName[] = ['mixed', 'flat', 'large'];
const SNAPSHOT = 'snapshot.db';
const TIME_TARGET = { most: 0.5 };
const MEMORY_TARGET = { ceiling: 300 };
/** Above this size, the memory may grow with the number of keys. */
const MEMORY_TARGET_MEGABYTES = 400;

/** Both commands must print the same bytes. */
interface Question extends Readonly<Record<ServerKind, string>> {
  readonly title: string;
}

const QUESTIONS: readonly Question[] = [
  get('one key', NEEDLE_KEY),
  get('the first ten', '/ --prefix --limit 10'),
  // The other fields name the cluster, to which a restore gives a new id.
  get('a count', '/ --prefix --count-only -w fields', ' | grep Count'),
  {
    title: 'a search',
    ours: `etcdkit grep ${NEEDLE} --list --from ${SNAPSHOT}`,
    // Each value with the word has one line, so its key is the line before.
    etcd: `etcdctl get / --prefix | grep -a -B1 --no-group-separator ${NEEDLE} | sed -n 'p;n'`,
  },
  get('all keys', '/ --prefix'),
];

function get(title: string, args: string, filter = ''): Question {
  const ours = `etcdkit get ${args} --from ${SNAPSHOT}${filter}`;
  return { title, ours, etcd: `etcdctl get ${args}${filter}` };
}

/** Compares questions to a snapshot with restoring it, starting etcd and asking that. */
export async function questionFigures(parts: BenchParts): Promise<Figure[]> {
  const { shapes = DEFAULT_SHAPES, size, rows } = parts.options;
  const questions = QUESTIONS.filter(({ title }) => new RegExp(rows).test(title));
  if (questions.length === 0) {
    throw new Error(`--rows matches none of: ${QUESTIONS.map(({ title }) => title).join('; ')}`);
  }
  const figures: Figure[] = [];
  for (const shape of shapes) {
    await parts.attempt(`questions, ${shape}`, () =>
      withData(
        parts,
        `questions-${shape}-${size}`,
        (directory) => makeSnapshot(parts, shape, directory),
        async (directory) => void figures.push(...(await ask(parts, shape, directory, questions))),
      ),
    );
  }
  return figures;
}

async function makeSnapshot(parts: BenchParts, shape: ShapeName, directory: string): Promise<void> {
  const server = await parts.create('etcd', `questions-${shape}`, FILL_FLAGS);
  await server.start();
  await fill(server, historyOf(shape, parts.options.size).flat(), MAX_WRITES_PER_REVISION);
  const variables = { ETCDCTL_ENDPOINTS: server.endpoint };
  await new Shell(parts, directory).succeed(`etcdctl snapshot save ${SNAPSHOT}`, { variables });
  await parts.end(server);
}

async function ask(
  parts: BenchParts,
  shape: ShapeName,
  directory: string,
  questions: readonly Question[],
): Promise<Figure[]> {
  const { options, attempt, progress } = parts;
  const shell = new Shell(parts, directory);
  const megabytes = Math.round(statSync(join(directory, SNAPSHOT)).size / 1e6);
  const titleOf = ({ title }: Question): string => `${shape}, ${megabytes} MB: ${title}`;
  const results = new Map(questions.map((each) => [each, new Map<ServerKind, ToolRun[]>()]));
  const answers = new Map<Question, string>();
  const askAll = async (kind: ServerKind, run: (command: string) => Promise<ShellRun>) => {
    for (const [question, runs] of results) {
      await attempt(`${kind}, ${titleOf(question)}`, async () => {
        const result = await run(`${question[kind]} | cksum`);
        const expected = answers.get(question) ?? result.output;
        if (result.output.endsWith(' 0')) throw new Error('the answer is empty');
        if (result.output !== expected) {
          throw new Error(`the answer's checksum and size are ${result.output}, not ${expected}`);
        }
        answers.set(question, expected);
        runs.set(kind, [...(runs.get(kind) ?? []), result]);
        progress(`${titleOf(question)}: ${kind} ${result.seconds.toFixed(2)} s`);
      });
    }
  };
  for (let round = 0; round < options.runs; round++) {
    // etcd goes first, so that its answer is the expected one. The questions share its start.
    if (options.servers.includes('etcd')) {
      await withRestoredEtcd(parts, shell, SNAPSHOT, (server, opening) =>
        askAll('etcd', async (command) => {
          const variables = { ETCDCTL_ENDPOINTS: server.endpoint };
          const run = await shell.succeed(command, { variables });
          const peak = Math.max(opening.peak, server.memory().peak + run.peak);
          return { ...run, seconds: opening.seconds + run.seconds, peak };
        }),
      );
    }
    if (options.servers.includes('ours')) await askAll('ours', (command) => shell.succeed(command));
  }
  return [...results].flatMap(([question, runs]) =>
    toolFigures(
      { workload: 'questions', title: titleOf(question), target: TIME_TARGET },
      runs,
      options.size <= MEMORY_TARGET_MEGABYTES ? MEMORY_TARGET : undefined,
    ),
  );
}
