import { commandLine } from '../advice.js';
import type { Rule } from '../verdict.js';

/** A cluster that has come back empty looks healthy. Only its backups show the loss. */
export const emptiedCluster: Rule = ({ resets = [], connectionFlags }) =>
  resets.map(({ store, isOnlyStore, at, reason }) => {
    const isStoreImplied =
      isOnlyStore && connectionFlags.some((flag) => flag.startsWith('--context='));
    const command = (words: readonly string[], storeFlag: string): string =>
      commandLine([
        'etcdkit',
        'backup',
        ...words,
        ...(isStoreImplied ? [] : [`${storeFlag}=${store}`]),
        ...connectionFlags,
      ]);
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
