import { onTestFinished } from 'vitest';
import { Examiner } from '../../../src/cli/ui/examiner.js';
import { ReadProgress, routesOf } from '../../../src/cli/ui/routes.js';
import { ShownSource } from '../../../src/cli/ui/shown-source.js';
import { inCluster } from '../../../src/cli/ui/take-back.js';
import type { Client } from '../../../src/client/client.js';
import { openSource } from '../../../src/tools/sources/open/open-source.js';
import type { Ui } from '../../support/ui.js';

/** Opens the API of the page in this process, until the test ends. An endpoint gets `client`. */
export async function openPage(
  [location = '', ...others]: readonly string[],
  client: Client,
): Promise<Ui['ask']> {
  const opened = await openSource({
    location,
    others,
    readsChanges: true,
    connect: async () => client,
  });
  onTestFinished(() => opened.close());
  const keys = await opened.keys();
  const routes = routesOf({
    source: new ShownSource({ keys, prefix: '', separator: '/', decoding: {} }),
    opened,
    kind: keys.kind === 'cluster' ? 'cluster' : 'backup',
    notices: [],
    progress: new ReadProgress(),
    takeBack: inCluster({ connection: [] }, []),
    examiner: new Examiner(() => Promise.reject(new Error('health is not a part of the history')), {
      history: 0,
    }),
    failureOf: (error) => Promise.reject(error),
  });
  return (path, query = {}) => routes[path](query, new AbortController().signal);
}
