import { commandAt, hasFlag } from '../advice.js';
import type { Rule } from '../verdict.js';

/** A cluster that has come back empty looks healthy. Only its backups show the loss. */
export const emptiedCluster: Rule = (facts) =>
  (facts.resets ?? []).map(({ store, isOnlyStore, at, reason }) => {
    const isStoreImplied = isOnlyStore && hasFlag(facts, 'context');
    const command = (words: readonly string[], storeFlag: string): string =>
      commandAt(
        facts,
        ['backup', ...words, ...(isStoreImplied ? [] : [`${storeFlag}=${store}`])],
        [],
      );
    return {
      id: 'cluster-emptied',
      title: "The latest backups lack the cluster's earlier data",
      evidence: [`the drill of ${store} at ${at} failed: ${reason}`],
      next: [
        {
          text: 'If you have restored the cluster since, take a backup, which clears this finding',
          command: command(['run'], '--to'),
          optional: true,
        },
        {
          text: 'Repeat the drill. It prints the commands that restore the earlier data, or accept the loss',
          command: command(['verify', '--drill'], '--from'),
        },
      ],
    };
  });
