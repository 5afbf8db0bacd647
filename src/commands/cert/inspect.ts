import { counted } from '../../base/counted.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { ProgramName } from '../../cli/catalog/programs.js';
import { tlsOptions } from '../../cli/connection/tls-options.js';
import { badArguments } from '../../cli/exit.js';
import { UnsupportedFormatError } from '../../cli/output/printer.js';
import { table } from '../../cli/output/table-printer.js';
import type { CertificateFacts } from '../../protocol/tls/certificate-facts.js';
import { type Inspection, inspect } from '../../tools/cluster/certificates/inspection.js';

/** `cert inspect`, which only etcdkit has: shows the certificates of a file or of a server. */
export default class CertInspect extends ClientCommand {
  static override summary = 'Shows the certificates of a file or of a server';
  static override description =
    `Prints the subject, issuer, names, validity, days left and key of each certificate in a PEM or DER file, or in
the chain of the TLS server at an endpoint. If a client would not trust that server, stderr says why.`;
  static override knownAs = ['certs|x509|tls', 'cert get|verify|check-expiration'];
  static override formats = ['simple', 'json', 'jsonl'] as const;
  static override usage = 'cert inspect <file or endpoint>';
  static override examples = [
    '<%= config.bin %> cert inspect server.crt',
    '<%= config.bin %> cert inspect https://127.0.0.1:2379 -w json',
  ];
  static override programs: readonly ProgramName[] = ['etcdkit'];

  protected override async execute(input: ParsedArguments): Promise<void> {
    const [target] = input.positionals;
    if (target === undefined || input.positionals.length !== 1) {
      throw badArguments('cert inspect command needs a file or an endpoint as its argument');
    }
    await this.withSession(async (session, printer) => {
      const tls = tlsOptions(session.flags, new Set(), undefined) ?? {};
      const found = await inspect(target, tls, session.flags['command-timeout']);
      this.terminal.out(render(found, printer.format));
      if (found.problem !== undefined) this.terminal.error(`${found.problem}\n`);
    });
  }
}

function render(found: Inspection, format: string): string | Buffer {
  switch (format) {
    case 'simple':
      return inspectionText(found);
    case 'json':
      return `${JSON.stringify(found.certificates)}\n`;
    case 'jsonl':
      return found.certificates.map((each) => `${JSON.stringify(each)}\n`).join('');
    case 'table':
      return table(INSPECTION_COLUMNS, found.certificates.map(inspectionRow));
    default:
      throw new UnsupportedFormatError(format);
  }
}

/** Formats the certificates as text. */
function inspectionText({ certificates }: Inspection): string {
  return certificates.map(certificateText).join('\n');
}

function certificateText(facts: CertificateFacts): string {
  const lines: readonly (readonly [string, string])[] = [
    ['Subject', facts.subject],
    ['Issuer', facts.issuer],
    ['Names', facts.alternativeNames.join(', ')],
    ['Valid from', facts.notBefore],
    ['Valid until', `${facts.notAfter} (${daysText(facts.daysLeft)})`],
    ['Key', facts.key],
    ['Authority', facts.isAuthority ? 'yes' : 'no'],
    ['Serial', facts.serial],
    ['SHA-256', facts.fingerprint],
  ];
  return lines.map(([name, value]) => `${`${name}:`.padEnd(13)}${value}\n`).join('');
}

function daysText(days: number): string {
  if (days < 0) return 'expired';
  return counted(days, 'day left', 'days left');
}

const INSPECTION_COLUMNS = [
  'SUBJECT',
  'ISSUER',
  'NAMES',
  'VALID FROM',
  'VALID UNTIL',
  'DAYS LEFT',
  'KEY',
] as const;

function inspectionRow(facts: CertificateFacts): string[] {
  return [
    facts.subject,
    facts.issuer,
    facts.alternativeNames.join(','),
    facts.notBefore,
    facts.notAfter,
    String(facts.daysLeft),
    facts.key,
  ];
}
