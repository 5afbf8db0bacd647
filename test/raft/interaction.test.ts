import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { raftScenarios } from '../support/raft-scenarios.js';
import { runCommand } from './interaction/commands.js';
import { Environment } from './interaction/environment.js';
import { asOutput, parseCases } from './support/datadriven.js';

const folder = raftScenarios('interaction');

/** Scenarios whose output equals the recorded output, byte for byte. */
const passing = [
  'async_storage_writes.txt',
  'async_storage_writes_append_aba_race.txt',
  'campaign.txt',
  'campaign_learner_must_vote.txt',
  'checkquorum.txt',
  'confchange_disable_validation.txt',
  'confchange_v1_add_single.txt',
  'confchange_v1_remove_leader.txt',
  'confchange_v1_remove_leader_stepdown.txt',
  'confchange_v2_add_double_auto.txt',
  'confchange_v2_add_double_implicit.txt',
  'confchange_v2_add_single_auto.txt',
  'confchange_v2_add_single_explicit.txt',
  'confchange_v2_replace_leader.txt',
  'confchange_v2_replace_leader_stepdown.txt',
  'forget_leader.txt',
  'forget_leader_prevote_checkquorum.txt',
  'forget_leader_read_only_lease_based.txt',
  'heartbeat_resp_recovers_from_probing.txt',
  'lagging_commit.txt',
  'prevote.txt',
  'prevote_checkquorum.txt',
  'probe_and_replicate.txt',
  'replicate_pause.txt',
  'single_node.txt',
  'slow_follower_after_compaction.txt',
  'snapshot_succeed_via_app_resp.txt',
  'snapshot_succeed_via_app_resp_behind.txt',
];

/** Scenarios that fail, each with the reason. */
const notYet: readonly { readonly file: string; readonly reason: string }[] = [];

it('a node that has received a snapshot can pass it on', () => {
  const environment = new Environment();
  const steps = [
    'add-nodes 1 voters=(1) index=2 content=state',
    'campaign 1',
    'add-nodes 1',
    'stabilize',
    'propose-conf-change 1\nv2',
    'stabilize',
  ];
  const run = (step: string) => {
    for (const each of parseCases(`${step}\n----\n`)) runCommand(environment, each);
  };
  for (const step of steps) run(step);
  const [sender, receiver] = environment.nodes.map(({ storage }) => storage.snapshot());
  expect(sender?.data.toString()).toBe('state');
  expect(receiver).toEqual(sender);
  run('propose 1 -changed');
  run('stabilize');
  const states = environment.nodes.map(({ storage }) => storage.snapshot().data.toString());
  expect(states).toEqual(['state-changed', 'state-changed']);
});

describe.skipIf(folder === undefined)("scenarios of etcd's Raft library", () => {
  it('are all listed', () => {
    const known = [...passing, ...notYet.map(({ file }) => file)].sort();
    expect(known).toEqual(readdirSync(folder ?? '').sort());
  });

  it.each(passing)('give the recorded output: %s', (file) => {
    const environment = new Environment();
    for (const step of parseCases(readFileSync(join(folder ?? '', file), 'utf8'))) {
      const actual = asOutput(runCommand(environment, step));
      expect(actual, `${file}:${step.line} ${step.command}`).toBe(step.expected);
    }
  });
});
