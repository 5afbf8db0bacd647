import { CommandFailure, ExitCode } from '../cli/exit.js';
import { type CommandModule, type LoadCommand, main } from '../cli/main.js';
import type { ProgramName } from '../cli/programs.js';
import { prepareStreams, type Terminal } from '../cli/terminal.js';

/**
 * Loads the etcdctl commands that scripts call often. The build bundles these commands into two
 * CommonJS files, because two such files load faster than many ES modules. {@link start} runs all
 * other commands from the ES modules.
 */
function loadFrequent(id: string): Promise<CommandModule> | undefined {
  switch (id) {
    case 'alarm:disarm':
      return import('../commands/alarm/disarm.js');
    case 'alarm:list':
      return import('../commands/alarm/list.js');
    case 'auth:disable':
      return import('../commands/auth/disable.js');
    case 'auth:enable':
      return import('../commands/auth/enable.js');
    case 'auth:status':
      return import('../commands/auth/status.js');
    case 'compaction':
      return import('../commands/compaction.js');
    case 'del':
      return import('../commands/del.js');
    case 'elect':
      return import('../commands/elect.js');
    case 'endpoint:hashkv':
      return import('../commands/endpoint/hashkv.js');
    case 'endpoint:health':
      return import('../commands/endpoint/health.js');
    case 'endpoint:status':
      return import('../commands/endpoint/status.js');
    case 'get':
      return import('../commands/get.js');
    case 'lease:grant':
      return import('../commands/lease/grant.js');
    case 'lease:keep-alive':
      return import('../commands/lease/keep-alive.js');
    case 'lease:list':
      return import('../commands/lease/list.js');
    case 'lease:revoke':
      return import('../commands/lease/revoke.js');
    case 'lease:timetolive':
      return import('../commands/lease/timetolive.js');
    case 'lock':
      return import('../commands/lock.js');
    case 'member:add':
      return import('../commands/member/add.js');
    case 'member:list':
      return import('../commands/member/list.js');
    case 'member:promote':
      return import('../commands/member/promote.js');
    case 'member:remove':
      return import('../commands/member/remove.js');
    case 'member:update':
      return import('../commands/member/update.js');
    case 'move-leader':
      return import('../commands/move-leader.js');
    case 'put':
      return import('../commands/put.js');
    case 'role:add':
      return import('../commands/role/add.js');
    case 'role:delete':
      return import('../commands/role/delete.js');
    case 'role:get':
      return import('../commands/role/get.js');
    case 'role:grant-permission':
      return import('../commands/role/grant-permission.js');
    case 'role:list':
      return import('../commands/role/list.js');
    case 'role:revoke-permission':
      return import('../commands/role/revoke-permission.js');
    case 'txn':
      return import('../commands/txn.js');
    case 'user:add':
      return import('../commands/user/add.js');
    case 'user:delete':
      return import('../commands/user/delete.js');
    case 'user:get':
      return import('../commands/user/get.js');
    case 'user:grant-role':
      return import('../commands/user/grant-role.js');
    case 'user:list':
      return import('../commands/user/list.js');
    case 'user:passwd':
      return import('../commands/user/passwd.js');
    case 'user:revoke-role':
      return import('../commands/user/revoke-role.js');
    case 'version':
      return import('../commands/version.js');
    case 'watch':
      return import('../commands/watch.js');
    default:
      return undefined;
  }
}

/** Loads the program that has all commands. */
export type LoadProgram = () => Promise<typeof import('../cli/main.js')>;

let wasTypical = false;

/**
 * Whether the executed command was typical, meaning that it used most of the code that other
 * commands need.
 */
export function ranTypically(): boolean {
  return wasTypical;
}

/** Runs the program under one of its names, then ends the process. */
export function start(program: ProgramName, loadProgram: LoadProgram): Promise<void> {
  const load: LoadCommand = async (id, argv) => {
    // `version` is not typical: the other frequent commands connect, send a request and print the
    // response.
    const frequent = loadFrequent(id);
    wasTypical = frequent !== undefined && id !== 'version';
    return frequent ?? otherCommand(program, argv, loadProgram);
  };
  return main(program, load);
}

/**
 * Returns a command that passes the command line on to the full program, which has all commands.
 */
function otherCommand(
  program: ProgramName,
  argv: readonly string[],
  loadProgram: LoadProgram,
): CommandModule {
  return {
    default: class {
      readonly #terminal;

      constructor(_argv: readonly string[], { terminal }: { terminal: Terminal }) {
        this.#terminal = terminal;
      }

      async run(): Promise<void> {
        const { runCommandLine } = await loadProgram();
        prepareStreams();
        const exitCode = await runCommandLine(program, argv, this.#terminal);
        // The command has already printed its error.
        if (exitCode !== ExitCode.Success) throw new CommandFailure(exitCode);
      }
    },
  };
}
