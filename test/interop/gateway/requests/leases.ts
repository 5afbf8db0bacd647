import { ask, base64, type GatewayRequest } from '../request.js';

const KEY = base64('leased');
const NAME = base64('name');
const TTL = '600';

export const LEASE_REQUESTS: readonly GatewayRequest[] = [
  ask('grant', 'lease/grant', { ID: '1234', TTL }),
  ask('grant of an id that exists', 'lease/grant', { ID: 1234, TTL }),
  ask('grant without an id', 'lease/grant', { TTL }, { keep: { lease: 'ID' } }),
  ask('grant for too long', 'lease/grant', { TTL: '9000000001' }),
  ask('grant without a time', 'lease/grant', { ID: '77' }),
  ask('put with a lease', 'kv/put', { key: KEY, lease: '1234' }),
  ask('range of a key with a lease', 'kv/range', { key: KEY }),
  ask('time to live', 'lease/timetolive', { ID: '1234' }),
  ask('time to live with keys', 'lease/timetolive', { ID: '1234', keys: true }),
  ask('time to live at the old path', 'kv/lease/timetolive', { ID: '1234' }),
  ask('time to live of an unknown lease', 'lease/timetolive', { ID: '99' }),
  ask('revoke', 'lease/revoke', { ID: '<lease>' }),
  ask('revoke at the old path', 'kv/lease/revoke', { ID: '77' }),
  ask('revoke of an unknown lease', 'lease/revoke', { ID: '99' }),
  ask('leases', 'lease/leases', {}),
  ask('leases at the old path', 'kv/lease/leases'),
  ask('keep-alive', 'lease/keepalive', { ID: '1234' }),
  ask('keep-alive of two leases', 'lease/keepalive', '{"ID":1234} {"ID":"99"}'),
  ask('keep-alive without a request', 'lease/keepalive'),
];

export const RECIPE_REQUESTS: readonly GatewayRequest[] = [
  ask('grant for an election', 'lease/grant', { ID: '5678', TTL }),
  ask('lock', 'lock/lock', { name: NAME, lease: '1234' }),
  ask(
    'lock that is held',
    'lock/lock',
    { name: NAME, lease: '5678' },
    {
      headers: { 'Grpc-Timeout': '300m' },
    },
  ),
  ask('lock with an unknown lease', 'lock/lock', { name: NAME, lease: '99' }),
  ask('unlock', 'lock/unlock', { key: base64('name/4d2') }),
  ask('unlock without a key', 'lock/unlock', {}),
  ask('leader before the election', 'election/leader', { name: base64('vote') }),
  ask(
    'campaign',
    'election/campaign',
    { name: base64('vote'), lease: 5678, value: KEY },
    {
      keep: { revision: 'leader.rev' },
    },
  ),
  ask('leader', 'election/leader', { name: base64('vote') }),
  ask('observation', 'election/observe', { name: base64('vote') }, { lines: 1 }),
  ask('proclamation', 'election/proclaim', {
    leader: { name: base64('vote'), key: base64('vote/162e'), rev: '<revision>', lease: '5678' },
    value: NAME,
  }),
  ask('proclamation without a leader', 'election/proclaim', { value: NAME }),
  ask('resignation', 'election/resign', {
    leader: { name: base64('vote'), key: base64('vote/162e'), rev: '<revision>', lease: '5678' },
  }),
  ask('proclamation after the resignation', 'election/proclaim', {
    leader: { name: base64('vote'), key: base64('vote/162e'), rev: '<revision>', lease: '5678' },
    value: NAME,
  }),
  ask('resignation without a leader', 'election/resign', {}),
];

/**
 * These requests create keys with random names, which changes the hash of the keys. So they come
 * after the requests that compare the hash.
 */
export const SESSION_REQUESTS: readonly GatewayRequest[] = [
  ask(
    'campaign without a lease',
    'election/campaign',
    { name: base64('other') },
    { keep: { session: 'leader.lease', candidate: 'leader.key' } },
  ),
  ask('end of the session', 'lease/revoke', { ID: '<session>' }),
];
