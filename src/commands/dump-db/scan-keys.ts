import { parseGoInt } from '../../base/flags/flag-values.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DumpCommand } from '../../cli/bases/dump-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { decodedJson, decodedText } from '../../cli/files/dump-rows.js';
import { JsonObject } from '../../cli/output/go-json.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import type { Row } from '../../storage/offline/database.js';
import { DatabaseRowError } from '../../storage/offline/row-error.js';
import { decodeRow } from '../../tools/files/database/decode-row.js';
import { isBucketName, isRevisionKey, scanLeaves } from '../../tools/files/database/scan-keys.js';

/**
 * The page on which a row was found, the row's index on that page, and the index of the last row.
 */
interface Place {
  readonly page: number;
  readonly index: number;
  readonly last: number;
}

/**
 * `dump-db scan-keys` (etcd: tools/etcd-dump-db/scan.go). It reads a database file page by page
 * instead of following its tree, so it also finds the rows that survive in a damaged file.
 */
export default class ScanKeys extends DumpCommand {
  static override summary = 'Scans the pages of a file for changes, starting at a revision';
  static override formats = ['simple', 'json'] as const;
  static override hasNumericIds = true;
  static override usage = 'dump-db scan-keys [data dir or db file path] [start revision]';
  static override examples = ['<%= config.bin %> dump-db scan-keys default.etcd 100'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd-dump-db'];
  static override flags = MEMBER_FLAGS;
  static override etcdkitFlags = Object.keys(MEMBER_FLAGS);

  protected override async execute(input: ParsedArguments): Promise<void> {
    const [path = '', start = ''] = await this.requireArguments(input, 2, '2 arguments');
    const asJson = this.requireFormat() === 'json';
    const from = startRevision(start);
    await this.dumping(path, () => this.writeLines(this.#scan(path, from, asJson)));
  }

  async *#scan(path: string, from: number, asJson: boolean): AsyncGenerator<string> {
    for await (const scanned of scanLeaves(nodeFs, path)) {
      const { page } = scanned;
      if ('problem' in scanned) {
        this.terminal.error(`Reading page ${page} failed: ${scanned.problem}. Continuing...\n`);
        continue;
      }
      const last = scanned.rows.length - 1;
      for (const [index, row] of scanned.rows.entries()) {
        if (isBucketName(row[0])) break;
        const line = this.#line(row, from, { page, index, last }, asJson);
        if (line !== undefined) yield line;
      }
    }
  }

  /** Formats a row. Returns undefined for a row that is not shown. */
  #line(row: Row, from: number, place: Place, asJson: boolean): string | undefined {
    const [key] = row;
    if (!isRevisionKey(key))
      return this.#complain(key, place, `invalid revision length: ${key.length}`);
    try {
      const decoded = decodeRow('', 'key', row);
      if (decoded.kind === 'key' && decoded.main < from) return undefined;
      const { page, index, last } = place;
      if (!asJson) return `pageID=${page}, index=${index}/${last}, ${decodedText(decoded)}`;
      const json = decodedJson(decoded).toString();
      const site = new JsonObject().requiredNumber('page', page).requiredNumber('index', index);
      // Joins the two JSON objects into one, with the place of the row first.
      return `${site.toString().slice(0, -1)},${json.slice(1)}`;
    } catch (error) {
      if (!(error instanceof DatabaseRowError)) throw error;
      return this.#complain(key, place, error.reason);
    }
  }

  /** Reports a row that cannot be decoded. The scan continues without it. */
  #complain(key: Buffer, { page, index }: Place, reason: string): undefined {
    this.terminal.error(
      `Decoding revision failed, pageID: ${page}, index: ${index}, key: ${key.toString('hex')}, error: ${reason}\n`,
    );
  }
}

function startRevision(text: string): number {
  try {
    return Number(parseGoInt(text, 10));
  } catch (error) {
    throw new CommandFailure(ExitCode.Error, (error as Error).message, { cause: error });
  }
}
