/**
 * Returns how many bytes a real etcd allocates while an action runs. Unlike its CPU time, this hardly
 * depends on the machine. The measurement itself adds about one megabyte.
 */
export async function allocatedBytes(
  { endpoint }: { readonly endpoint: string },
  action: () => Promise<unknown>,
): Promise<number> {
  const before = await allocatedSoFar(endpoint);
  await action();
  return (await allocatedSoFar(endpoint)) - before;
}

async function allocatedSoFar(endpoint: string): Promise<number> {
  // A compressed page would cost etcd another megabyte.
  const headers = { 'accept-encoding': 'identity' };
  const page = await (await fetch(`http://${endpoint}/metrics`, { headers })).text();
  const bytes = /^go_memstats_alloc_bytes_total (\S+)$/m.exec(page)?.[1];
  if (bytes === undefined) throw new Error(`${endpoint} does not report its allocations`);
  return Number(bytes);
}
