import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { KeySource } from '../../tools/sources/source.js';
import type { Display } from './display.js';
import { ListingPage } from './listing-page.js';

/** Time between two redraws of the screen while a file is being read. */
const PROGRESS_MILLIS = 250;

/** Opens the file as a source of keys, runs `work` with it, and closes it. */
type WithFile = (
  work: (source: KeySource) => Promise<void>,
  onProgress: ((read: number, total: number) => void) | undefined,
) => Promise<void>;

/**
 * Runs `top` on something that is no cluster: a snapshot, a backup, a database file, a data
 * directory or a log. There are no members to show then, so it starts with the list of keys.
 */
export async function showFile(display: Display, withFile: WithFile): Promise<void> {
  const app = display.newApp();
  if (app === undefined) return withFile((source) => display.printKeys(source), undefined);

  let progress: string | undefined;
  let drawnAt = 0;
  const onProgress = (read: number, total: number): void => {
    progress = read < total ? `reading... ${Math.floor((read / total) * 100)}%` : undefined;
    const now = nodeClock.monotonicMillis();
    if (now - drawnAt < PROGRESS_MILLIS) return;
    drawnAt = now;
    app.redraw();
  };
  await withFile(async (source) => {
    const context = display.listingContext(app, source, () => progress);
    await display.run(app, [new ListingPage(context, display.prefix)]);
    // Let stderr through again: if the file lacks some keys, a warning about that is printed next.
    display.options.onFullScreen(false);
  }, onProgress);
}
