/**
 * Loaded into each measured process with `--require`. On request it collects the garbage, and
 * answers what is left: `bytes` or `objects`.
 */
const { isMap, isSet } = require('node:util').types;
const { getHeapCodeStatistics, getHeapSpaceStatistics, setFlagsFromString } = require('node:v8');
const { isMainThread } = require('node:worker_threads');

function bytes() {
  const { heapUsed, external } = process.memoryUsage();
  const { code_and_metadata_size, bytecode_and_metadata_size } = getHeapCodeStatistics();
  const code = code_and_metadata_size + bytecode_and_metadata_size;
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
  return { live: heapUsed + external, code, young: young.space_size };
}

/** Asks V8 for all objects, which takes a fraction of the time of a heap snapshot. */
async function objects() {
  const session = new (require('node:inspector/promises').Session)();
  session.connect();
  try {
    const { result } = await session.post('Runtime.evaluate', { expression: 'Object.prototype' });
    const found = await session.post('Runtime.queryObjects', {
      prototypeObjectId: result.objectId,
    });
    const counted = await session.post('Runtime.callFunctionOn', {
      objectId: found.objects.objectId,
      functionDeclaration: 'function () { return globalThis.countByKind(this); }',
      returnByValue: true,
    });
    if (counted.exceptionDetails) throw new Error(counted.result.description);
    return counted.result.value;
  } finally {
    session.disconnect();
  }
}

/** Counts objects by their class, and the entries of collections, which may be no objects. */
globalThis.countByKind = (all) => {
  const counts = new Map();
  const add = (kind, count) => counts.set(kind, (counts.get(kind) ?? 0) + count);
  for (const object of all) {
    add(String(Object.getPrototypeOf(object).constructor?.name), 1);
    if (isMap(object) || isSet(object)) add('entries of maps and sets', object.size);
    else if (Array.isArray(object)) add('elements of arrays', object.length);
  }
  return Object.fromEntries(counts);
};

/**
 * V8 compacts a page only once it is mostly empty. Until then the holes add up to megabytes, which
 * look like growth for many minutes.
 */
function collectAndCompact() {
  setFlagsFromString('--compact-on-every-full-gc');
  globalThis.gc();
  setFlagsFromString('--no-compact-on-every-full-gc');
}

if (isMainThread && process.channel !== undefined) {
  process.on('message', (question) => {
    globalThis.gc();
    // Sockets and buffers are released by callbacks that run after a collection.
    setImmediate(async () => {
      collectAndCompact();
      process.send(await { bytes, objects }[question]());
    });
  });
  // A test worker that is killed cannot stop its programs.
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  process.channel.unref();
}
