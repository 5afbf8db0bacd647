import { type ByteOptions, DEFAULT_BYTE_OPTIONS } from './encoding-flags.js';
import type { OutputFormat } from './output-format.js';
import type { Printer } from './printer.js';
import { SimplePrinter } from './simple-printer.js';

/** Options that only some formats use. */
export interface PrinterOptions {
  readonly bytes?: ByteOptions | undefined;
  /** Whether the output goes to a terminal. */
  readonly isTerminal?: boolean | undefined;
}

/**
 * Returns the printer for a value of `-w`. The code of each format but the default is loaded on
 * demand, so that a command starts faster.
 */
export async function createPrinter(
  format: OutputFormat,
  hex: boolean,
  { bytes = DEFAULT_BYTE_OPTIONS, isTerminal = false }: PrinterOptions = {},
): Promise<Printer> {
  switch (format) {
    case 'simple':
      if (bytes.isChosen) {
        const { EncodedPrinter } = await import('./encoded-printer.js');
        return new EncodedPrinter(bytes);
      }
      if (isTerminal) {
        const { TerminalPrinter } = await import('./terminal-printer.js');
        return new TerminalPrinter(hex);
      }
      return new SimplePrinter(hex);
    case 'json': {
      const { JsonPrinter } = await import('./json-printer.js');
      return new JsonPrinter(hex);
    }
    case 'fields': {
      const { FieldsPrinter } = await import('./fields-printer.js');
      return new FieldsPrinter(hex);
    }
    case 'protobuf': {
      const { ProtobufPrinter } = await import('./protobuf-printer.js');
      return new ProtobufPrinter();
    }
    case 'table': {
      const { TablePrinter } = await import('./table-printer.js');
      return new TablePrinter(isTerminal);
    }
    case 'raw': {
      const { RawPrinter } = await import('./value-printers.js');
      return new RawPrinter(isTerminal);
    }
    case 'junit': {
      const { JunitPrinter } = await import('./value-printers.js');
      return new JunitPrinter();
    }
    case 'k8s': {
      const { KubernetesPrinter } = await import('./value-printers.js');
      return new KubernetesPrinter(bytes);
    }
  }
  const { CsvPrinter, JsonLinesPrinter, YamlPrinter } = await import('./record-printer.js');
  switch (format) {
    case 'csv':
      return new CsvPrinter(bytes);
    case 'jsonl':
      return new JsonLinesPrinter(bytes);
    case 'yaml':
      return new YamlPrinter(bytes);
  }
}
