import type { Random } from '../../src/base/platform/random/random.js';
import { seededRandom } from '../../test/support/seeded-random.js';
import { kubernetesShape } from './kubernetes-shape.js';
import { grant, type Halves, put, type Recipe, type Step, times, type Write } from './writes.js';

const SEED = 1;
const WORDS = 4096;
const TEXT_BYTES = 4_000_000;
const LARGE_VALUE_BYTES = 1_000_000;
const DEPTH = 40;
const FIRST_LEASE = 100;

/** A word that only the values of {@link NEEDLE_KEY} and its neighbours have. */
export const NEEDLE = 'needle-in-a-haystack';
/** Has one version, which is written last. */
export const NEEDLE_KEY = '/app/notes/last';

interface Shape {
  readonly halves: (recipe: Recipe) => Halves;
  /** How many writes the programs that make such data put into a transaction. */
  readonly writesPerRevision: number;
}

export const SHAPE_NAMES = ['mixed', 'flat', 'deep', 'hot', 'leased', 'large'] as const;
export type ShapeName = (typeof SHAPE_NAMES)[number];

export const SHAPES: Readonly<Record<ShapeName, Shape>> = {
  mixed: { halves: kubernetesShape, writesPerRevision: 1 },
  /** Small keys under one prefix. */
  flat: {
    halves: evenly(5400, ({ random, text }, at) => put(`/app/${nameOf(random)}-${at}`, text(100))),
    writesPerRevision: 100,
  },
  /** Long paths, most of whose directories hold one key. */
  deep: {
    halves: evenly(3200, ({ random, text }, at) => {
      const path = Array.from({ length: DEPTH }, () => `d${random.integer(4)}`).join('/');
      return put(`/app/${path}/${at}`, text(100));
    }),
    writesPerRevision: 100,
  },
  /** Versions of one key. */
  hot: {
    halves: evenly(750, ({ text }) => put('/app/config', text(900))),
    writesPerRevision: 1,
  },
  /** Locks with several waiters, each with its own lease. */
  leased: {
    halves: ({ megabytes, random, text }) => {
      const count = Math.ceil(120 * megabytes);
      const waiter = (lease: number): Write =>
        put(`/app/locks/${random.integer(count)}/${lease.toString(16)}`, text(2600), lease);
      const half = (first: number): Step[] => [
        times(count, (at) => grant(first + at)),
        times(count, (at) => waiter(first + at)),
      ];
      return [half(FIRST_LEASE), half(FIRST_LEASE + count)];
    },
    writesPerRevision: 1,
  },
  /** Values of a megabyte, a third of which are versions of one key. */
  large: {
    halves: evenly(1, ({ random, text }, at) =>
      put(at % 3 === 0 ? '/app/config' : `/app/files/${nameOf(random)}`, text(LARGE_VALUE_BYTES)),
    ),
    writesPerRevision: 1,
  },
};

/**
 * Returns the writes of a shape. Every shape also has what the rows of the bench ask for: versions
 * of `/app/config`, the deleted keys `/app/gone/N`, a lock with the lease 1, and the needles.
 */
export function historyOf(shape: ShapeName, megabytes: number): Halves {
  const random = seededRandom(SEED);
  const [older, newer] = SHAPES[shape].halves({ megabytes, random, text: textMaker(random) });
  const note = (name: string): Write => put(`/app/notes/${name}`, `the ${name} ${NEEDLE}`);
  return [
    [
      [grant(1), put('/app/config', 'first'), note('older'), note('replaced'), note('deleted')],
      [put('/app/locks/first/1', '', 1)],
      times(10, (at) => put(`/app/gone/${at}`, 'soon deleted')),
      ...older,
    ],
    [
      ...newer,
      [put('/app/config', 'last'), put('/app/notes/replaced', 'hay')],
      [{ kind: 'delete', key: '/app/notes/deleted' }],
      [{ kind: 'delete-prefix', prefix: '/app/gone/' }],
      [note('last')],
    ],
  ];
}

/** Returns a shape whose halves have the same number of the same kind of writes. */
function evenly(perMegabyte: number, write: (recipe: Recipe, at: number) => Write) {
  return (recipe: Recipe): Halves => {
    const count = Math.ceil((perMegabyte * recipe.megabytes) / 2);
    const half = (first: number): Step[] => [times(count, (at) => write(recipe, first + at))];
    return [half(0), half(count)];
  };
}

function nameOf(random: Random): string {
  return random.integer(2 ** 40).toString(36);
}

/** Cuts each text from one long one, which is much quicker than choosing its words. */
function textMaker(random: Random): Recipe['text'] {
  const words = Array.from({ length: WORDS }, (_, at) => nameOf(random) + (at % 8 ? ' ' : '\n'));
  const all = Buffer.alloc(TEXT_BYTES);
  for (let at = 0; at < TEXT_BYTES;) at += all.write(words[random.integer(WORDS)] as string, at);
  return (bytes) => {
    const start = random.integer(TEXT_BYTES - bytes);
    return all.subarray(start, start + bytes);
  };
}
