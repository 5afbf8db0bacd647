import { spawnSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import type { Tier } from '../projects.js';
import { hasChromium } from './browser.js';
import { hasGcsServer } from './cloud-servers.js';
import { canMakeNamespaces, canRunContainers } from './container-tools.js';
import { EARLIER_COMMIT, hasEarlierCommit } from './earlier-build.js';
import { hasKubernetes, missingKubernetesPrograms } from './kubernetes-programs.js';
import { canBeOtherUser } from './other-user.js';
import { hasPatroni } from './patroni-programs.js';
import { raftScenarios } from './raft-scenarios.js';
import { missingMinors } from './real-programs.js';
import { hasS3Server } from './s3-server.js';

declare global {
  /** The notes of this test run. Each Vitest project loads this file again. */
  var notesOfTestRun: Set<string> | undefined;
}

/** The tiers that need no real etcd, Kubernetes, S3 server or optional program. */
const SELF_CONTAINED: readonly string[] = ['unit', 'simulation', 'smoke'] satisfies Tier[];
/** Programs that a few tests run. */
const OPTIONAL_PROGRAMS = [
  'age',
  'faketime',
  'fish',
  'gcc',
  'jq',
  'prometheus',
  'promtool',
  'pytest-3',
  'restic',
  'rsync',
  'shellcheck',
  'ssh-keygen',
  'systemd-analyze',
  'strace',
  'tmux',
  'zip',
  'zsh',
  'zstd',
];

/**
 * Prints which tests are skipped on this machine and why, both before and after the test run.
 * @throws Error in place of that, if ETCDKIT_REQUIRE_ALL is set
 */
export default function setup({ name, vitest }: TestProject): () => void {
  globalThis.notesOfTestRun ??= new Set();
  const printed = globalThis.notesOfTestRun;
  const missing = SELF_CONTAINED.includes(name)
    ? missingScenarios()
    : [...missingServers(), ...missingPrograms(), ...missingForFullRun(vitest.config.mode)];
  if (process.env.ETCDKIT_REQUIRE_ALL && missing.length > 0) {
    throw new Error(`ETCDKIT_REQUIRE_ALL is set, but these cannot run:\n${missing.join('\n')}`);
  }
  const notes = missing.filter((note) => !printed.has(note));
  for (const note of notes) printed.add(note);
  const print = (): void => {
    for (const note of notes) console.warn(`Skipped: ${note}`);
  };
  print();
  return print;
}

function missingServers(): string[] {
  const notes: string[] = [];
  for (const minor of missingMinors) {
    const remedy =
      minor === 4
        ? 'On Debian 12: apt-get install etcd-server etcd-client'
        : 'test/support/etcd-releases/build builds it with Go';
    notes.push(`tests that compare with etcd 3.${minor}: it is not installed. ${remedy}`);
  }
  if (!hasKubernetes) {
    notes.push(
      `tests with a real Kubernetes: there is no ${missingKubernetesPrograms[0]}. conda-forge has kubernetes-server, kubernetes-client and kubernetes-helm; name their directory in ETCDKIT_KUBERNETES_BIN_DIR`,
    );
  }
  if (!canRunContainers()) {
    notes.push('tests of the archive and the image: they need buildah, ip, and root with mounts');
  }
  if (!canMakeNamespaces()) notes.push('tests of whole nodes: they need ip, and root with mounts');
  if (!canBeOtherUser)
    notes.push('tests with another user of the machine: they need root on Linux');
  if (!hasEarlierCommit()) notes.push(`the rolling upgrade: this clone lacks ${EARLIER_COMMIT}`);
  if (!hasChromium) notes.push('tests of the page in a browser: there is no chromium');
  if (!hasS3Server) notes.push('tests with an S3 server: there is no Go 1.27 or later');
  if (!hasGcsServer) notes.push('tests with fake-gcs-server: there is no Go 1.27 or later');
  return notes;
}

function missingPrograms(): string[] {
  const notes: string[] = [];
  for (const program of OPTIONAL_PROGRAMS) {
    const { error } = spawnSync(program, ['--version']);
    if (error !== undefined) notes.push(`tests that run ${program}: it is not installed`);
  }
  return notes;
}

function missingForFullRun(mode: string): string[] {
  if (hasPatroni || mode === 'ci') return [];
  return ['the failover of Patroni: on Debian 12, apt-get install patroni python3-etcd postgresql'];
}

function missingScenarios(): string[] {
  if (raftScenarios('interaction') !== undefined) return [];
  return [
    "scenarios of etcd's Raft library: test/support/etcd-releases/build downloads them with Go",
  ];
}
