/** `etcdkit/plugin`: what a plugin needs to add commands. See docs/reference/plugins.md. */

export { boolFlag, type Flags, valueFlag } from '../../base/flags/declaration.js';
export { CallError } from '../../client/errors.js';
export * from '../../client/messages.js';
export { prefixRange } from '../../client/request-fields.js';
export { compare, operation } from '../../client/transactions.js';
export { EtcdError, GrpcCode, RpcError } from '../../protocol/proto/errors.js';
export type { ParsedArguments } from '../args/flag-set.js';
export { BaseCommand } from '../bases/base-command.js';
export { ClientCommand, type ClientContext, type DeadlineRule } from '../bases/client-command.js';
export type { ProgramName, Section } from '../catalog/programs.js';
export { CommandFailure, ExitCode } from '../exit.js';
export type { OutputFormat } from '../output/output-format.js';
export type { Printer } from '../output/printer.js';
export type { Terminal } from '../terminal/terminal.js';
