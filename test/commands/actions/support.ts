import { onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { useOwnTmpdir } from '../../support/temp-dir.js';
import { type Fields, Scene } from '../kubernetes-restore/scene.js';
import { commandsFor, output } from '../time/support.js';

export const PERSON = { inIsTerminal: true, outIsTerminal: true, errorIsTerminal: true };
export const ON_TERMINAL = { outIsTerminal: true, environment: { NO_COLOR: '1' } };

export interface ActionRecord {
  readonly action: string;
  readonly revisions: string;
  readonly taken_back?: boolean;
  readonly command: string;
  readonly obstacle?: string;
  readonly changes: readonly { key: string; object?: string; effect: string; revision: number }[];
}

export function actionsIn(jsonl: string): ActionRecord[] {
  const records = jsonl.trim().split('\n');
  return records.slice(0, -1).map((line) => JSON.parse(line));
}

/** Stops the clock, so that no load turns a burst into two. Returns a function that lets time pass. */
function stopClock(): (seconds?: number) => void {
  useOwnTmpdir();
  vi.useFakeTimers({ toFake: ['Date'] });
  // The servers ignore fake timers.
  const clock = vi.spyOn(nodeClock, 'wallMillis').mockImplementation(() => Date.now());
  onTestFinished(() => {
    clock.mockRestore();
    vi.useRealTimers();
  });
  return (seconds = 10) => {
    vi.setSystemTime(Date.now() + 1000 * seconds);
    // A member dates requests by a reading of the clock that it keeps for a real millisecond.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
  };
}

/** Starts a member with the namespaces `shop` and `other`, whose clock moves only in pauses. */
export async function startScene() {
  const pause = stopClock();
  const scene = await Scene.start();
  pause();
  const run = commandsFor(scene.endpoint);
  const actions = async (flags: string) =>
    actionsIn(await output(run(`history --actions -w=jsonl ${flags}`)));
  return { scene, pause, run, actions };
}

/** Returns an object as a field manager has just written it. */
export function by(manager: string, { metadata, ...fields }: Fields = {}): Fields {
  const managedFields = [{ manager, time: new Date().toISOString() }];
  return { ...fields, metadata: { managedFields, ...metadata } };
}

const annotations = {
  'meta.helm.sh/release-name': 'web',
  'meta.helm.sh/release-namespace': 'shop',
};

export function helmRecord(version: number, status: string): Record<string, Fields> {
  const path = `secrets/shop/sh.helm.release.v1.web.v${version}`;
  return { [path]: by('Helm', { metadata: { labels: { status } } }) };
}

/** The objects of the release `web`. */
export function chart(image: string, verbs: readonly string[]): Record<string, Fields> {
  const spec = { template: { spec: { containers: [{ name: 'app', image }] } } };
  return {
    'deployments/shop/web': by('helm', { metadata: { annotations }, spec }),
    'clusterroles/web': by('helm', { metadata: { annotations }, rules: [{ verbs }] }),
  };
}

/** Installs the release and upgrades it. Returns the first revision of the upgrade. */
export async function upgraded(scene: Scene, pause: () => void): Promise<number> {
  await scene.put({ ...helmRecord(1, 'pending-install'), ...chart('shop:1', ['get']) });
  await scene.put(helmRecord(1, 'deployed'));
  pause();
  const first = await scene.put(helmRecord(2, 'pending-upgrade'));
  await scene.put(chart('shop:2', ['delete', 'get']));
  await scene.put({ ...helmRecord(1, 'superseded'), ...helmRecord(2, 'deployed') });
  pause();
  return first;
}

/** Returns a pod that a ReplicaSet has made. */
export function ownedPod(): Fields {
  const owner = { kind: 'ReplicaSet', name: 'web-1', uid: 'rs', controller: true };
  return { kind: 'Pod', metadata: { ownerReferences: [owner] } };
}
