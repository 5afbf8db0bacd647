/** Reads and writes PromQL's label matchers, so that no text can become another part of a query. */

import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';

export type Labels = Readonly<Record<string, string>>;

const QUOTED = String.raw`"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'`;
/** A value may lack its quotes, because a shell removes them from `job="etcd"`. */
const MATCHER = new RegExp(
  String.raw`\s*([a-z_]\w*|${QUOTED})\s*(=~|!~|!=|=)\s*(?:(${QUOTED})|([^\s,"'{}=~]+))\s*(?:,|$)`,
  'giy',
);

/** Returns the matchers of `{job="etcd",cluster=~"a|b"}`. @throws ToolError */
export function parseSelector(text: string): readonly string[] {
  const inner = text.replace(/^\s*\{(.*)\}\s*$/s, '$1').trim();
  const matches = [...inner.matchAll(MATCHER)];
  if (matches.map(([whole]) => whole).join('') !== inner) {
    throw new ToolError('invalid-argument', `${shownText(text)} is not a label selector`, {
      hint: `an example: --prometheus-selector='job="etcd",cluster=~"prod-.*"'`,
    });
  }
  return matches.map(
    ([, name, operator, quoted, bare]) => `${name}${operator}${quoted ?? JSON.stringify(bare)}`,
  );
}

/** Since Prometheus 3, a name may have any characters if it is quoted. */
export function labelName(name: string): string {
  return /^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name);
}

/** Returns the matcher for a label that has one of some values. */
export function oneOf(name: string, values: readonly string[]): string {
  if (values.length === 1) return `${labelName(name)}=${JSON.stringify(values[0])}`;
  const pattern = values.map((value) => value.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')).join('|');
  return `${labelName(name)}=~${JSON.stringify(pattern)}`;
}

interface Labelled {
  readonly labels: Labels;
}

export function labelNames(series: readonly Labelled[]): string[] {
  return [...new Set(series.flatMap(({ labels }) => Object.keys(labels)))].sort();
}

export function labelValues(series: readonly Labelled[], name: string): string[] {
  return [...new Set(series.map(({ labels }) => labels[name] ?? ''))].sort();
}

/** Returns few and short matchers that select some series, and not the others. */
export function matchersFor(own: readonly Labelled[], others: readonly Labelled[]): string[] {
  const choices = labelNames([...own, ...others])
    .map((name) => {
      const values = labelValues(own, name);
      const left = others.filter(({ labels }) => values.includes(labels[name] ?? ''));
      return { name, values, left };
    })
    .filter(({ left }) => left.length < others.length);
  const [best] = choices.sort(
    (a, b) => a.values.length - b.values.length || a.left.length - b.left.length,
  );
  return best ? [oneOf(best.name, best.values), ...matchersFor(own, best.left)] : [];
}
