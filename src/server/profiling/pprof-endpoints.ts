import type { ServerResponse } from 'node:http';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import {
  type HeapNode,
  Profiler,
  ProfilerBusyError,
  readSource,
} from '../../base/platform/process/profiler.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { reply, replyError, replyText } from '../../protocol/net/responses.js';
import { commandLine } from '../config/command-line.js';
import { functionNames } from './function-names.js';
import { encodePprof, type Profile } from './pprof-format.js';
import { fromCpuProfile, fromHeapProfile, type NameFunction } from './v8-profiles.js';

const PREFIX = '/debug/pprof';
/** Duration of a CPU profile if the request does not set it, seconds; as in Go. */
const DEFAULT_SECONDS = 30;
/** Maximum duration of a CPU profile, seconds. Its samples are kept in memory. */
const MAX_SECONDS = 600;

const compress = promisify(gzip);

const INDEX = `<html>
<head><title>/debug/pprof/</title></head>
<body>
<p>/debug/pprof/</p>
<p>Types of profiles available:</p>
<ul>
<li><a href="profile?seconds=30">profile</a>: CPU time of the main thread, for the given number of seconds</li>
<li><a href="heap">heap</a>: memory of JavaScript objects in use, by the function that allocated it; with <code>gc=1</code> after a garbage collection</li>
<li><a href="cmdline">cmdline</a>: the command line of this process</li>
</ul>
<p>Open a profile with <code>go tool pprof</code> or with speedscope.</p>
</body>
</html>
`;

/** Profiles of Go's net/http/pprof that do not exist here, and why. */
const WITHOUT_EQUIVALENT: ReadonlyMap<string, string> = new Map([
  ['allocs', 'Node.js samples only memory in use; see heap'],
  ['block', 'requests run on one thread and do not block each other; see profile'],
  ['goroutine', 'Node.js has no goroutines; requests run on one thread, see profile'],
  ['mutex', 'requests run on one thread, without locks; see profile'],
  ['symbol', 'the profiles contain the names of all functions'],
  ['threadcreate', 'Node.js does not record which function creates a thread'],
  ['trace', 'Node.js has no execution traces in the format of go tool trace; see profile'],
]);

/** Serves profiles of this process below `/debug/pprof/`. */
export class PprofEndpoints {
  readonly #profiler: Profiler;
  readonly #clock: Clock;
  #isClosed = false;

  private constructor(profiler: Profiler, clock: Clock) {
    this.#profiler = profiler;
    this.#clock = clock;
  }

  /** Starts to sample allocations, for the heap profile. */
  static async open(clock: Clock): Promise<PprofEndpoints> {
    return new PprofEndpoints(await Profiler.start(clock), clock);
  }

  /** Ends the CPU profile that is being recorded. Its client receives the part recorded so far. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#profiler.close();
  }

  /** Returns false if the path is neither `/debug/pprof` nor below it. */
  async serve({ pathname, searchParams }: URL, response: ServerResponse): Promise<boolean> {
    if (pathname !== PREFIX && !pathname.startsWith(`${PREFIX}/`)) return false;
    const name = pathname.slice(PREFIX.length + 1);
    if (this.#isClosed) refuse(response, 503, 'The server is stopping');
    else if (pathname === PREFIX) reply(response, 307, '', { Location: `${PREFIX}/` });
    else if (name === '')
      reply(response, 200, INDEX, { 'Content-Type': 'text/html; charset=utf-8' });
    else if (name === 'profile') await this.#serveCpu(searchParams, response);
    else if (name === 'heap') await this.#serveHeap(searchParams, response);
    else if (name === 'cmdline') replyText(response, 200, commandLine().join('\0'));
    else if (WITHOUT_EQUIVALENT.has(name)) {
      refuse(response, 501, `No ${name} profile: ${WITHOUT_EQUIVALENT.get(name)}`);
    } else refuse(response, 404, 'Unknown profile');
    return true;
  }

  async #serveCpu(parameters: URLSearchParams, response: ServerResponse): Promise<void> {
    // As in Go, a value that is not a positive number means the default.
    const given = Number(parameters.get('seconds'));
    const seconds = given > 0 ? given : DEFAULT_SECONDS;
    if (seconds > MAX_SECONDS) {
      refuse(response, 400, `A CPU profile may take at most ${MAX_SECONDS} seconds`);
      return;
    }
    const left = new AbortController();
    response.once('close', () => left.abort());
    try {
      const profile = await this.#profiler.cpuProfile(seconds * 1000, left.signal);
      if (left.signal.aborted) return;
      const nameOf = await nameFunction(profile.nodes.map(({ callFrame }) => callFrame.url));
      const converted = fromCpuProfile(profile, this.#clock.wallMillis(), nameOf);
      await send(response, 'profile', converted);
    } catch (error) {
      if (!(error instanceof ProfilerBusyError)) throw error;
      refuse(response, 500, `Could not enable CPU profiling: ${error.message}`);
    }
  }

  async #serveHeap(parameters: URLSearchParams, response: ServerResponse): Promise<void> {
    if (parameters.has('seconds')) {
      refuse(response, 400, 'A heap profile shows one moment; remove the parameter "seconds"');
      return;
    }
    const profile = await this.#profiler.heapProfile(Number(parameters.get('gc')) > 0);
    const nameOf = await nameFunction(urlsOf(profile));
    await send(response, 'heap', fromHeapProfile(profile, this.#clock.wallMillis(), nameOf));
  }
}

/** Reads the source files of the profiled functions, which are needed to name the functions. */
async function nameFunction(urls: Iterable<string>): Promise<NameFunction> {
  const names = new Map<string, NameFunction>();
  for (const url of new Set(urls)) names.set(url, functionNames(await readSource(url)));
  return (called) => names.get(called.url)?.(called) ?? called.functionName;
}

/** Returns the URLs of the functions in a tree. */
function* urlsOf(root: HeapNode): Iterable<string> {
  const open = [root];
  for (let node = open.pop(); node !== undefined; node = open.pop()) {
    yield node.callFrame.url;
    open.push(...node.children);
  }
}

/** Sends an error. The header `X-Go-Pprof` tells `go tool pprof` to print the error text. */
function refuse(response: ServerResponse, status: number, text: string): void {
  response.setHeader('X-Go-Pprof', '1');
  replyError(response, status, text);
}

async function send(response: ServerResponse, name: string, profile: Profile): Promise<void> {
  const body = await compress(encodePprof(profile));
  if (response.destroyed) return;
  reply(response, 200, body, {
    'Content-Type': 'application/octet-stream',
    'Content-Disposition': `attachment; filename="${name}"`,
    'X-Content-Type-Options': 'nosniff',
  });
}
