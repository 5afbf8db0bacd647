import { revokeAsProtobuf, usageMoved } from '../allowed-differences.js';
import { run } from '../invocation.js';
import { grant, LEASE, put, putLeased, revoke } from '../steps.js';

const LEASED = [grant(), putLeased('k2', 'v'), putLeased('k1', 'v'), put('k3', 'v')];

/** The command `lease`. */
export const LEASES = [
  run('lease grant 60', { varies: ['lease-ids'] }),
  run('lease grant 1', { varies: ['lease-ids'] }),
  run('lease grant 0', { varies: ['lease-ids'] }),
  run('lease grant -- -5', { varies: ['lease-ids'] }),
  run('lease grant 60 -w json', { varies: ['lease-ids'] }),
  run('lease grant 60 -w fields', { varies: ['lease-ids'] }),
  run('lease grant 60 -w protobuf'),
  run('lease grant 60 -w table'),
  run('lease grant 9000000000', { varies: ['lease-ids'] }),
  run('lease grant 9000000001'),
  run('lease grant'),
  run('lease grant x'),
  run('lease grant 1 2', { varies: ['lease-ids'] }),
  run('lease grant 60 --ttl 5', { program: [usageMoved] }),
  run(`lease timetolive ${LEASE}`, { setup: LEASED, varies: ['ttl'] }),
  run('lease timetolive 4d2 --keys', { setup: [grant(), putLeased('k', 'v')], varies: ['ttl'] }),
  run('lease timetolive 4d2 --keys -w json', {
    setup: [grant(), putLeased('k', 'v')],
    varies: ['ttl'],
  }),
  run('lease timetolive 4d2 --keys -w fields', {
    setup: [grant(), putLeased('k', 'v')],
    varies: ['ttl'],
  }),
  run('lease timetolive 4d2 --keys', {
    name: 'lease timetolive without keys',
    setup: [grant()],
    varies: ['ttl'],
  }),
  run('lease timetolive 4d2 -w json', { setup: LEASED, varies: ['ttl'] }),
  run('lease timetolive 4d2 -w protobuf', { setup: LEASED }),
  run('lease timetolive 1'),
  run('lease timetolive 1 -w json'),
  run('lease timetolive 1 -w fields'),
  run('lease timetolive'),
  run('lease timetolive zz'),
  run('lease list', { name: 'lease list of none' }),
  run('lease list', { setup: [grant()] }),
  run('lease list', {
    name: 'lease list by remaining time',
    setup: [grant(300, 7n), grant(100, 9n), grant(200, 8n)],
  }),
  run('lease list -w json', { setup: [grant()] }),
  run('lease list -w json', { name: 'lease list of none as json' }),
  run('lease list -w fields', { setup: [grant()] }),
  run('lease list -w protobuf', { setup: [grant()] }),
  run('lease list extra', { setup: [grant()] }),
  run('lease keep-alive 4d2 --once', { setup: [grant()] }),
  run('lease keep-alive 4d2 --once -w json', { setup: [grant()] }),
  run('lease keep-alive 4d2 --once -w fields', { setup: [grant()] }),
  run('lease keep-alive 4d2 --once -w protobuf', { setup: [grant()] }),
  run('lease keep-alive 4d2', { setup: [grant()], endWhen: /keepalived/ }),
  run('lease keep-alive 4d2', {
    name: 'lease keep-alive of a lease that is revoked',
    // The lease must outlive the start of the program. Each renewal takes a third of the TTL.
    setup: [grant(9)],
    meanwhile: { when: /keepalived/, steps: [revoke()] },
  }),
  run('lease keep-alive 1'),
  run('lease keep-alive 1 -w json'),
  run('lease keep-alive 1 --once'),
  run('lease keep-alive'),
  run('lease keep-alive zz'),
  run('lease revoke 4d2', { setup: LEASED }),
  run('lease revoke 4d2 -w json', { setup: LEASED }),
  run('lease revoke 4d2 -w fields', { setup: LEASED }),
  run('lease revoke 4d2 -w protobuf', {
    setup: LEASED,
    varies: ['addresses'],
    program: [revokeAsProtobuf],
  }),
  run('lease revoke 1'),
  run('lease revoke zz'),
  run('lease revoke'),
  run('lease revoke 8000000000000000'),
];
