import { ReadStream } from 'node:tty';
import { type KeyText, keyText } from '../../base/bytes.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { WatchClient } from '../../client/watch-client.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { KeySource } from '../../tools/sources/source.js';
import { undoneBySignals } from '../terminal/interruption.js';
import type { Terminal } from '../terminal/terminal.js';
import { App } from './app.js';
import { KeyListing } from './key-listing.js';
import type { ListingContext } from './listing-page.js';
import type { Navigation, Page } from './page.js';
import { listingReport } from './reports.js';

interface DisplayOptions {
  readonly terminal: Terminal;
  /** Prints to standard output. */
  readonly write: (text: string) => Promise<void>;
  readonly format: 'simple' | 'json';
  readonly decoding: DecodeOptions;
  readonly flags: {
    /** Milliseconds between two readings. */
    readonly interval: number;
    readonly prefix: string;
    readonly separator: string;
  };
  /**
   * Told when the full-screen view begins and ends, so that messages on stderr can be held back.
   */
  readonly onFullScreen: (isActive: boolean) => void;
}

/**
 * The output of one run of `top`: a full-screen view if the terminal allows it, and otherwise a
 * report that is printed once. `show-cluster.ts` and `show-file.ts` both write through this class.
 */
export class Display {
  readonly options: DisplayOptions;
  /** The prefix at which the list of keys starts. */
  readonly prefix: KeyText;
  readonly separator: KeyText;

  constructor(options: DisplayOptions) {
    this.options = options;
    this.prefix = keyText(Buffer.from(options.flags.prefix));
    this.separator = keyText(Buffer.from(options.flags.separator));
  }

  /** Prepares the full-screen view. Returns undefined if none is possible, or JSON is wanted. */
  newApp(): App | undefined {
    const { terminal, format, flags } = this.options;
    const { outIsTerminal, environment } = terminal;
    if (outIsTerminal !== true || format === 'json') return undefined;
    const { stdin } = terminal;
    if (!(stdin instanceof ReadStream)) return undefined;
    if (environment.TERM === 'dumb') {
      terminal.error('This terminal (TERM=dumb) cannot show a live view.\n');
      return undefined;
    }
    return new App({
      input: stdin,
      output: process.stdout,
      hasColour: (environment.NO_COLOR ?? '') === '',
      intervalMillis: flags.interval,
      clock: nodeClock,
    });
  }

  /** Shows the last of these pages, with the others behind it, until the user quits. */
  async run(app: App, pages: readonly Page[]): Promise<void> {
    this.options.onFullScreen(true);
    await undoneBySignals((signal) => app.run(pages, signal));
  }

  /** Returns what the pages that show keys need. Only a cluster has `watches`. */
  listingContext(
    navigation: Navigation,
    source: KeySource,
    progress: () => string | undefined,
    watches?: WatchClient,
  ): ListingContext {
    const { decoding } = this.options;
    return { navigation, source, watches, ...decoding, separator: this.separator, progress };
  }

  /** Prints the keys and directories directly below the prefix. */
  async printKeys(source: KeySource): Promise<void> {
    const { format, write } = this.options;
    const listing = new KeyListing({ source, prefix: this.prefix, separator: this.separator });
    for await (const text of listingReport(listing, format)) await write(text);
  }
}
