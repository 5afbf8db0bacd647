import { ask, base64, type GatewayRequest } from '../request.js';

const FOO = base64('foo');
const MEMBER = '13195394291058371180';
const LEARNER = { learner: 'member.ID' };

export const CLUSTER_REQUESTS: readonly GatewayRequest[] = [
  ask('members', 'cluster/member/list', {}),
  ask('members without a quorum', 'cluster/member/list', { linearizable: false }),
  ask(
    'new learner',
    'cluster/member/add',
    { peerURLs: ['<learnerUrl>'], isLearner: true },
    // The id of a new member depends on the time in seconds, and so does the answer to the next
    // request.
    { keep: LEARNER, beginsSecond: true },
  ),
  ask('new member with the same URL', 'cluster/member/add', { peerURLs: ['<learnerUrl>'] }),
  ask('new member without a URL', 'cluster/member/add', {}),
  ask('new member with a wrong URL', 'cluster/member/add', { peerURLs: ['127.0.0.1'] }),
  ask('member list with a learner', 'cluster/member/list'),
  ask('promotion', 'cluster/member/promote', { ID: '<learner>' }),
  ask('promotion of a voter', 'cluster/member/promote', { ID: MEMBER }),
  ask('promotion of an unknown member', 'cluster/member/promote', { ID: 1 }),
  ask('new URL', 'cluster/member/update', { ID: '<learner>', peerURLs: ['<otherUrl>'] }),
  ask('new URL of an unknown member', 'cluster/member/update', {
    ID: '1',
    peerURLs: ['http://a:1'],
  }),
  ask('removal', 'cluster/member/remove', { ID: '<learner>' }),
  ask('removal once more', 'cluster/member/remove', { ID: '<learner>' }),
  ask('removal of an unknown member', 'cluster/member/remove', { ID: '18446744073709551615' }),
];

export const MAINTENANCE_REQUESTS: readonly GatewayRequest[] = [
  ask('status', 'maintenance/status', {}),
  ask('alarms', 'maintenance/alarm', {}),
  ask('alarm', 'maintenance/alarm', { action: 'ACTIVATE', memberID: MEMBER, alarm: 'NOSPACE' }),
  ask('alarms after an alarm', 'maintenance/alarm', { action: 'GET' }),
  ask('put without space', 'kv/put', { key: FOO }),
  ask('status without space', 'maintenance/status'),
  ask('end of an alarm', 'maintenance/alarm', { action: 2, memberID: MEMBER, alarm: 1 }),
  ask('defragmentation', 'maintenance/defragment', {}),
  ask('hash of the database', 'maintenance/hash', {}, { varies: ['hash'] }),
  ask('hash of the keys', 'maintenance/hashkv', {}),
  ask('hash of the keys in the future', 'maintenance/hashkv', { revision: '999' }),
  ask('hash of compacted keys', 'maintenance/hashkv', { revision: '1' }),
  ask('snapshot', 'maintenance/snapshot', {}, { lines: 1 }),
  ask('leadership for an unknown member', 'maintenance/transfer-leadership', { targetID: '1' }),
  ask('leadership for the leader', 'maintenance/transfer-leadership', { targetID: MEMBER }),
  ask('check of a downgrade', 'maintenance/downgrade', { action: 'VALIDATE', version: '3.6.0' }),
  ask('check of a large downgrade', 'maintenance/downgrade', { version: '3.5.0' }),
  ask('downgrade to no version', 'maintenance/downgrade', { action: 'ENABLE', version: 'x' }),
  ask('end of no downgrade', 'maintenance/downgrade', { action: 'CANCEL' }),
];

const user = (title: string, path: string, body: object): GatewayRequest =>
  ask(title, `auth/user/${path}`, body);
const role = (title: string, path: string, body: object): GatewayRequest =>
  ask(title, `auth/role/${path}`, body);

/** Creates the users of {@link LOGIN_REQUESTS}, and enables authentication. */
export const USER_REQUESTS: readonly GatewayRequest[] = [
  ask('authentication status', 'auth/status', {}),
  ask('authentication without root', 'auth/enable', {}),
  ask('log-in without authentication', 'auth/authenticate', { name: 'root', password: 'x' }),
  user('new user', 'add', { name: 'root', password: 'secret' }),
  user('new user that exists', 'add', { name: 'root', password: 'secret' }),
  user('new user without a name', 'add', { password: 'secret' }),
  user('new user without a password', 'add', { name: 'cn', options: { no_password: true } }),
  user('new user for a role', 'add', { name: 'alice', password: 'alice' }),
  user('users', 'list', {}),
  role('new role', 'add', { name: 'root' }),
  role('new role that exists', 'add', { name: 'root' }),
  role('new role without a name', 'add', {}),
  role('second role', 'add', { name: 'reader' }),
  role('permission', 'grant', { name: 'reader', perm: { permType: 'READ', key: FOO } }),
  role('permission for a range', 'grant', {
    name: 'reader',
    perm: { perm_type: 'READWRITE', key: base64('a'), range_end: base64('b') },
  }),
  role('permission without a rule', 'grant', { name: 'reader' }),
  role('permission of an unknown role', 'grant', { name: 'nobody', perm: { key: FOO } }),
  role('role', 'get', { role: 'reader' }),
  role('unknown role', 'get', { role: 'nobody' }),
  role('revoked permission', 'revoke', {
    role: 'reader',
    key: base64('a'),
    range_end: base64('b'),
  }),
  role('revoked permission that was not granted', 'revoke', { role: 'reader', key: base64('x') }),
  role('roles', 'list', {}),
  user('granted role', 'grant', { user: 'root', role: 'root' }),
  user('granted role that is unknown', 'grant', { user: 'root', role: 'nobody' }),
  user('second granted role', 'grant', { user: 'alice', role: 'reader' }),
  user('user', 'get', { name: 'alice' }),
  user('unknown user', 'get', { name: 'nobody' }),
  user('revoked role', 'revoke', { name: 'root', role: 'reader' }),
  user('new password', 'changepw', { name: 'alice', password: 'wonderland' }),
  user('new password of an unknown user', 'changepw', { name: 'nobody', password: 'x' }),
  user('deleted user', 'delete', { name: 'cn' }),
  user('deleted user that is unknown', 'delete', { name: 'cn' }),
  role('deleted role that is unknown', 'delete', { role: 'nobody' }),
  ask('authentication', 'auth/enable'),
];

const as = (credentials: string): { headers: Record<string, string> } => ({
  headers: { Authorization: credentials },
});

/** Requests while authentication is enabled. The second-to-last request disables it. */
export const LOGIN_REQUESTS: readonly GatewayRequest[] = [
  ask(
    'log-in',
    'auth/authenticate',
    { name: 'root', password: 'secret' },
    {
      keep: { root: 'token' },
    },
  ),
  ask(
    'log-in as another user',
    'auth/authenticate',
    { name: 'alice', password: 'wonderland' },
    {
      keep: { alice: 'token' },
    },
  ),
  ask('log-in with a wrong password', 'auth/authenticate', { name: 'alice', password: 'x' }),
  ask('log-in of an unknown user', 'auth/authenticate', { name: 'nobody', password: 'x' }),
  ask('range without a token', 'kv/range', { key: FOO }),
  ask('range with a token', 'kv/range', { key: FOO }, as('<root>')),
  ask('range with a bearer token', 'kv/range', { key: FOO }, as('Bearer <alice>')),
  ask(
    'range with a token as metadata',
    'kv/range',
    { key: FOO },
    {
      headers: { 'Grpc-Metadata-Token': '<alice>' },
    },
  ),
  ask('range with a wrong token', 'kv/range', { key: FOO }, as('wrong.5')),
  ask('range with the password', 'kv/range', { key: FOO }, as('Basic cm9vdDpzZWNyZXQ=')),
  ask('range without permission', 'kv/range', { key: base64('x') }, as('<alice>')),
  ask('put without permission', 'kv/put', { key: FOO }, as('<alice>')),
  ask('users without permission', 'auth/user/list', {}, as('<alice>')),
  ask('status with authentication', 'auth/status', {}, as('<root>')),
  ask('members with authentication', 'cluster/member/list', {}),
  ask('defragmentation without permission', 'maintenance/defragment', {}),
  ask(
    'watch with a token',
    'watch',
    { create_request: { key: FOO } },
    {
      ...as('<alice>'),
      lines: 1,
    },
  ),
  ask(
    'watch with a wrong token',
    'watch',
    { create_request: { key: FOO } },
    {
      ...as('wrong.5'),
      lines: 1,
    },
  ),
  ask(
    'watch without permission',
    'watch',
    { create_request: { key: base64('x') } },
    {
      ...as('<alice>'),
      lines: 1,
    },
  ),
  ask('keep-alive without a token', 'lease/keepalive', { ID: '1234' }),
  ask('snapshot without a token', 'maintenance/snapshot', {}, { lines: 1 }),
  ask('range with TLS', 'kv/range', { key: FOO }, { ...as('<alice>'), listener: 'https' }),
  ask(
    'range with a common name',
    'kv/range',
    { key: FOO },
    {
      ...as('<alice>'),
      listener: 'https with a common name',
    },
  ),
  ask(
    'range with a common name at the old path',
    '/v3beta/kv/range',
    { key: FOO },
    {
      listener: 'https with a common name',
    },
  ),
  ask(
    'WebSocket with a common name',
    'watch',
    { create_request: { key: FOO } },
    {
      socket: true,
      lines: 1,
      listener: 'https with a common name',
    },
  ),
  ask(
    'WebSocket with a token',
    'watch',
    { create_request: { key: FOO } },
    {
      socket: true,
      lines: 1,
      headers: { 'Sec-WebSocket-Protocol': 'Bearer, <alice>' },
    },
  ),
  ask(
    'WebSocket with a token in a cookie',
    'watch',
    { create_request: { key: FOO } },
    {
      socket: true,
      lines: 1,
      headers: { Cookie: 'a=b; token=<alice>' },
    },
  ),
  ask(
    'WebSocket without a token',
    'watch',
    { create_request: { key: FOO } },
    {
      socket: true,
      lines: 1,
    },
  ),
  ask('end of authentication', 'auth/disable', {}, as('<root>')),
  ask(
    'range with a common name, without authentication',
    'kv/range',
    { key: FOO },
    {
      listener: 'https with a common name',
    },
  ),
];
