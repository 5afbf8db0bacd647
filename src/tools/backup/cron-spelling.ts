/*
 * Go's robfig/cron, which k3s, RKE2 and Kubernetes' CronJobs use, accepts some spellings that croner
 * refuses or reads differently. This file rewrites them.
 */

interface Field {
  readonly min: number;
  readonly max: number;
  /** Names of the values, beginning with that of `min`. */
  readonly names?: readonly string[];
}

/** Second, minute, hour, day, month, weekday. */
const FIELDS: readonly Field[] = [
  { min: 0, max: 59 },
  { min: 0, max: 59 },
  { min: 0, max: 23 },
  { min: 1, max: 31 },
  { min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { min: 0, max: 6, names: 'sun mon tue wed thu fri sat'.split(' ') },
];

/** `FIRST[-LAST][/STEP]` */
const ITEM = /^([*?]|\+?\d+|[a-z]{3})(?:-(\+?\d+|[a-z]{3}))?(?:\/(\+?\d+))?$/i;

/**
 * Rewrites each field of a crontab line as `*` or as a list of numbers. Anything that robfig/cron
 * would refuse stays as it is, so that croner accepts it or says what is wrong.
 */
export function plainCronPattern(text: string): string {
  const words = text.split(/\s+/);
  if (words.length < FIELDS.length - 1) return text;
  // Only a line with more than five fields begins with the seconds.
  const fields = FIELDS.slice(words.length < FIELDS.length ? 1 : 0);
  return words
    .map((word, at) => {
      const field = fields[at];
      return field === undefined ? word : plainField(word, field);
    })
    .join(' ');
}

function plainField(word: string, field: Field): string {
  const items = word.split(',').filter((item) => item !== '');
  const plain = items.map((item) => plainItem(item, field));
  if (items.length === 0 || plain.includes(undefined)) {
    return plain.map((item, at) => item ?? items[at]).join() || word;
  }
  // `*` is more than a list of all values: if the day and the weekday are both lists, one of them
  // has to match; if one is `*`, the other one has to.
  return plain.includes('*') ? '*' : plain.join();
}

function plainItem(item: string, field: Field): string | undefined {
  const [, from, to, stepText] = ITEM.exec(item) ?? [];
  const step = Number(stepText ?? 1);
  if (from === undefined || step === 0) return undefined;
  const isAll = from === '*' || from === '?';
  if (isAll && step === 1) return '*';
  const first = isAll ? field.min : numberOf(from, field);
  const isOpen = isAll || (to === undefined && stepText !== undefined);
  const last = isOpen ? field.max : numberOf(to ?? from, field);
  if (!(field.min <= first && first <= last && last <= field.max)) return undefined;
  const length = Math.floor((last - first) / step) + 1;
  return Array.from({ length }, (_, index) => first + index * step).join();
}

/** Returns NaN for an unknown name. */
function numberOf(text: string, { min, names = [] }: Field): number {
  const index = names.indexOf(text.toLowerCase());
  return index < 0 ? Number(text) : min + index;
}
