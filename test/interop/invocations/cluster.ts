import {
  alarmHeader,
  boxDrawing,
  brokenLayer,
  defragTook,
  disarmPanics,
  goodNewsOnStdout,
  hashRevision,
  hashRevisionColumn,
  hashRevisionField,
  learnerSentence,
  learnerStays,
  memberHex,
  oneRaftTerm,
  sixteenColumns,
  statusFields,
  zeroRevision,
} from '../allowed-differences.js';
import { run, type Variation } from '../invocation.js';
import { addLearner, compact, del, put } from '../steps.js';

/** An address that refuses connections. */
const DEAD = '{refusing}';
const ALL_DEAD = [`--endpoints=${DEAD}`, '--dial-timeout=1s', '--command-timeout=1s'];
// One endpoint works and must get enough time to answer.
const ONE_DEAD = [`--endpoints={endpoint},${DEAD}`, '--dial-timeout=2s', '--command-timeout=2s'];

const SOME = [put('a', '1'), put('b', '2'), put('a', '3'), del('b')];
const STATUS: readonly Variation[] = ['raft-indexes', 'sizes', 'versions'];
const MEMBERSHIP: readonly Variation[] = ['member-ids', 'raft-indexes'];
const ON_LEARNER = { setup: [addLearner], varies: ['member-ids'] } as const;
const TIMED = { varies: ['durations'] } as const;

/** The command `endpoint`. */
export const ENDPOINT = [
  run('endpoint health', { ...TIMED, program: [goodNewsOnStdout] }),
  run('endpoint health extra', { ...TIMED, program: [goodNewsOnStdout] }),
  run('endpoint health --cluster', { ...TIMED, program: [goodNewsOnStdout] }),
  run('endpoint --cluster health -w json', TIMED),
  run('endpoint health -w fields', TIMED),
  run('endpoint health -w protobuf'),
  run(['endpoint', 'health', ...ONE_DEAD], {
    ...TIMED,
    program: [goodNewsOnStdout, brokenLayer],
  }),
  run(['endpoint', 'health', ...ALL_DEAD], { program: [brokenLayer] }),
  run(['endpoint', 'health', ...ONE_DEAD, '-w', 'json'], { ...TIMED, program: [brokenLayer] }),
  run('endpoint status', { varies: STATUS, program: [sixteenColumns] }),
  run('endpoint status -w json', { varies: STATUS }),
  run('endpoint status -w fields', { varies: STATUS, program: [statusFields, oneRaftTerm] }),
  run('endpoint status -w protobuf'),
  run('endpoint status --cluster -w json', { varies: STATUS }),
  run(['endpoint', 'status', ...ONE_DEAD, '-w', 'json'], {
    varies: STATUS,
    program: [brokenLayer],
  }),
  run(['endpoint', 'status', ...ALL_DEAD], { program: [brokenLayer] }),
  run('endpoint status --endpoints={endpoint},{endpoint} -w json', { varies: STATUS }),
  run('endpoint hashkv --endpoints={endpoint},{endpoint} -w json', { setup: SOME }),
  run('endpoint hashkv', { setup: SOME, program: [hashRevision] }),
  run('endpoint hashkv -w json', { setup: SOME }),
  run('endpoint hashkv -w json', {
    name: 'endpoint hashkv after a compaction',
    setup: [...SOME, compact(1)],
  }),
  run('endpoint hashkv -w json --rev={rev-1}', { setup: SOME }),
  run('endpoint hashkv --rev=1000000', { setup: SOME }),
  run('endpoint hashkv --rev={rev-3}', { setup: [...SOME, compact()] }),
  run('endpoint hashkv -w fields', { setup: SOME, program: [hashRevisionField] }),
  run('endpoint hashkv -w table', { setup: SOME, program: [hashRevisionColumn] }),
  run(['endpoint', 'hashkv', ...ALL_DEAD], { program: [brokenLayer] }),
];

/** The commands `member`, `alarm`, `defrag` and `move-leader`. */
export const CLUSTER = [
  run('member list'),
  run('member list -w json'),
  run('member list -w json --hex', { program: [memberHex] }),
  run('member list -w fields', { program: [zeroRevision] }),
  run('member list -w table', { program: [boxDrawing] }),
  run('member list -w protobuf'),
  run('member list extra'),
  run(['member', 'list', ...ALL_DEAD], { program: [brokenLayer] }),
  run('member add'),
  run('member add a b'),
  run('member add a http://{refusing} HTTPS://{refusing3}'),
  run('member add a'),
  run('member add a --peer-urls='),
  run('member add a --peer-urls=x'),
  run('member add a --peer-urls=http://x/path'),
  run('member add a --peer-urls=http://x:1/path'),
  run('member add a --peer-urls=http://x:1,'),
  run(['member', 'add', 'a', '--peer-urls=http://{refusing}', ...ALL_DEAD], {
    program: [brokenLayer],
  }),
  run('member remove'),
  run('member remove 1 2'),
  run('member remove zz'),
  run('member remove 12345678901234567'),
  run('member remove 1'),
  run('member remove b71f75320dc06a6c'),
  run('member update'),
  run('member update 1'),
  run('member update zz --peer-urls=http://{refusing}'),
  run('member update 1 --peer-urls=x'),
  run('member update 1 --peer-urls=http://{refusing}'),
  run('member promote'),
  run('member promote 1 2'),
  run('member promote zz'),
  run('member promote 1'),
  run('member promote b71f75320dc06a6c'),
  run('member add a --peer-urls=http://127.0.0.1:2380'),
  run('member add a --learner --peer-urls=http://127.0.0.1:2380,http://{refusing} -w json'),
  run('member add a --learner --peer-urls=http://{refusing3},http://{refusing}', {
    varies: ['member-ids'],
    program: [learnerSentence],
  }),
  run('member add a --learner --peer-urls=http://{refusing3} -w json', { varies: MEMBERSHIP }),
  run('member add a --learner --peer-urls=http://{refusing4} -w table'),
  run('member add a --learner --peer-urls=http://{refusing5} -w fields'),
  run('member add a --learner --peer-urls=http://{refusing}', {
    name: 'member add with a learner too many',
    setup: [addLearner],
  }),
  run('member list', {
    name: 'member list with a learner',
    setup: [addLearner],
    varies: ['member-ids'],
  }),
  run('member update {learner} --peer-urls=http://{refusing3},http://{refusing}', ON_LEARNER),
  run('member update {learner} --peer-urls=http://{refusing} -w json', {
    ...ON_LEARNER,
    varies: MEMBERSHIP,
    server: [learnerStays],
  }),
  run('member update {learner} --peer-urls=http://{refusing} -w table', { setup: [addLearner] }),
  run('member update {learner} --peer-urls=http://127.0.0.1:2380', { setup: [addLearner] }),
  run('member promote {learner}', { setup: [addLearner] }),
  run('member remove {learner}', ON_LEARNER),
  run('member remove {learner} -w json', { ...ON_LEARNER, varies: MEMBERSHIP }),
  run('member remove {learner} -w fields', { setup: [addLearner] }),
  run('move-leader {learner}', { setup: [addLearner] }),
  run('move-leader'),
  run('move-leader 1 2'),
  run('move-leader zz'),
  run('move-leader 1'),
  run('move-leader 1 -w json'),
  run('move-leader b71f75320dc06a6c'),
  run('move-leader b71f75320dc06a6c -w json'),
  run('move-leader b71f75320dc06a6c -w protobuf'),
  run('move-leader b71f75320dc06a6c -w fields'),
  run('move-leader b71f75320dc06a6c -w table'),
  run(['move-leader', '1', ...ALL_DEAD], { program: [brokenLayer] }),
  run('alarm list'),
  run('alarm list -w json', { server: [alarmHeader] }),
  run('alarm list x'),
  run('alarm disarm'),
  run('alarm disarm x'),
  run('alarm disarm -w json'),
  run('alarm disarm -w fields', { varies: ['addresses'], program: [disarmPanics] }),
  run('defrag', { ...TIMED, program: [defragTook] }),
  run('defrag --cluster', { ...TIMED, program: [defragTook] }),
  // A defragmentation waits for the disk.
  run(['defrag', ...ONE_DEAD, '--command-timeout=5s'], {
    ...TIMED,
    program: [defragTook, brokenLayer],
  }),
  run(['defrag', ...ALL_DEAD], { ...TIMED, program: [defragTook, brokenLayer] }),
];
