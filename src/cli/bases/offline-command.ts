import { offerNativeCrc32c } from '../../base/crc32c.js';
import type { Flags } from '../../base/flags/declaration.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import type { ProgramName } from '../catalog/programs.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { createPrinter } from '../output/create-printer.js';
import { OUTPUT_FORMATS } from '../output/output-format.js';
import { type Printer, UnsupportedFormatError } from '../output/printer.js';
import { BaseCommand } from './base-command.js';

/** Base of the commands that work on files and need no server. */
export abstract class OfflineCommand<Declared extends Flags> extends BaseCommand<Declared> {
  // The build stores each command's static properties in oclif.manifest.json. To find the inherited
  // ones, oclif walks up the base classes, but stops at the first class that declares none. This
  // class therefore has to declare at least one.
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdutl'];

  protected override init(): Promise<void> {
    // Reading files means computing many checksums. Register the faster native implementation of
    // CRC-32C. It is loaded only once enough bytes have been checksummed to be worth the time of
    // loading it.
    offerNativeCrc32c(loadNativeCrc32c);
    return super.init();
  }

  /**
   * Runs `work` and prints its result in the requested format.
   * @throws CommandFailure; an unknown format is rejected before `work` starts
   */
  protected async print(work: (printer: Printer) => Promise<Uint8Array>): Promise<void> {
    const { hex } = this.parsedArguments.flags;
    const format = this.requireFormat(...OUTPUT_FORMATS);
    try {
      this.terminal.out(await work(await createPrinter(format, hex === true)));
    } catch (error) {
      if (!(error instanceof UnsupportedFormatError)) throw error;
      throw new CommandFailure(ExitCode.BadFeature, error.message);
    }
  }
}
