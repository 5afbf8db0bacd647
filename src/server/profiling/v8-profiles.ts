import {
  CPU_SAMPLE_MICROS,
  type CpuProfile,
  HEAP_SAMPLE_BYTES,
  type HeapNode,
  type ProfiledFunction,
} from '../../base/platform/process/profiler.js';
import type { Frame, Profile, StackSample } from './pprof-format.js';

/** V8's name for the time in which the thread had nothing to do. */
const IDLE = '(idle)';
/** V8's name for the root of each tree. */
const ROOT = '(root)';

/** The Node.js module that starts and ends profiles. */
const PROFILER_FILE = 'node:inspector';

const CPU_TIME = { type: 'cpu', unit: 'nanoseconds' };
const BYTES_IN_USE = { type: 'inuse_space', unit: 'bytes' };

/** Returns the name that a profile shows for a function. */
export type NameFunction = (called: ProfiledFunction) => string;

/** Converts a CPU profile. Idle time is left out, as in Go, and so is the work of the profiler. */
export function fromCpuProfile(
  profile: CpuProfile,
  nowMillis: number,
  nameOf: NameFunction,
): Profile {
  const { nodes, samples = [], timeDeltas = [], startTime, endTime } = profile;
  const counts = new Map<number, number>();
  const micros = new Map<number, number>();
  for (const [index, id] of samples.entries()) {
    counts.set(id, (counts.get(id) ?? 0) + 1);
    // The clock may go back by a few microseconds between samples.
    const passed = Math.max(timeDeltas[index] ?? 0, 0);
    micros.set(id, (micros.get(id) ?? 0) + passed);
  }
  const stacks = stacksOf(nodes, nameOf);
  const durationMicros = endTime - startTime;
  return {
    valueTypes: [{ type: 'samples', unit: 'count' }, CPU_TIME],
    samples: [...counts].flatMap(([id, count]): StackSample[] => {
      const stack = stacks.get(id) ?? [];
      if (stack.length === 0 || stack[0]?.name === IDLE) return [];
      if (stack.some(({ file }) => file === PROFILER_FILE)) return [];
      return [{ stack, values: [count, (micros.get(id) ?? 0) * 1000] }];
    }),
    periodType: CPU_TIME,
    period: CPU_SAMPLE_MICROS * 1000,
    timeMillis: nowMillis - durationMicros / 1000,
    durationNanos: durationMicros * 1000,
  };
}

/** Converts a heap profile. */
export function fromHeapProfile(root: HeapNode, nowMillis: number, nameOf: NameFunction): Profile {
  const samples: StackSample[] = [];
  const open: { readonly node: HeapNode; readonly callers: readonly Frame[] }[] = [
    { node: root, callers: [] },
  ];
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    const { node, callers } = next;
    const stack = withFrame(node.callFrame, callers, nameOf);
    if (node.selfSize > 0 && stack.length > 0) {
      samples.push({ stack, values: [Math.round(node.selfSize)] });
    }
    for (const child of node.children) open.push({ node: child, callers: stack });
  }
  return {
    valueTypes: [BYTES_IN_USE],
    samples,
    periodType: { type: 'space', unit: 'bytes' },
    period: HEAP_SAMPLE_BYTES,
    timeMillis: nowMillis,
    durationNanos: 0,
  };
}

/** Returns the stack of each node by its id. V8 lists a node before its children. */
function stacksOf(nodes: CpuProfile['nodes'], nameOf: NameFunction): Map<number, readonly Frame[]> {
  const callers = new Map<number, readonly Frame[]>();
  const stacks = new Map<number, readonly Frame[]>();
  for (const { id, callFrame, children = [] } of nodes) {
    const stack = withFrame(callFrame, callers.get(id) ?? [], nameOf);
    stacks.set(id, stack);
    for (const child of children) callers.set(child, stack);
  }
  return stacks;
}

function withFrame(
  called: ProfiledFunction,
  callers: readonly Frame[],
  nameOf: NameFunction,
): readonly Frame[] {
  if (called.functionName === ROOT) return callers;
  const name = nameOf(called) || '(anonymous)';
  const file = called.url.replace(/^file:\/\//, '');
  return [{ name, file, line: called.lineNumber + 1 }, ...callers];
}
