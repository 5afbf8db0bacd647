import { expect, it } from 'vitest';
import { createPrinter } from '../../../src/cli/output/create-printer.js';
import type { Printer } from '../../../src/cli/output/printer.js';
import { Permission } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { Member } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';

const TEXT = 'a\x1b[41mred';
const [key, rangeEnd] = [Buffer.from(TEXT), Buffer.from('a\x1b[41mree')];
const header = undefined;
const members = [Member.create({ name: TEXT, peerURLs: [TEXT], clientURLs: [TEXT] })];
const perm = [{ key }, { key, rangeEnd }, { key, rangeEnd: Buffer.of(0) }].map((range) =>
  Permission.create(range),
);

const OUTPUTS: Record<string, (printer: Printer) => unknown> = {
  'role get': (printer) => printer.roleGet(TEXT, { header, perm }),
  'role list': (printer) => printer.roleList({ header, roles: [TEXT] }),
  'role revoke-permission': (printer) =>
    printer.roleRevokePermission(TEXT, { key, rangeEnd }, { header }),
  'user get': (printer) => printer.userGet(TEXT, { header, roles: [TEXT] }),
  'user add': (printer) => printer.userAdd(TEXT, { header }),
  'user delete': (printer) => printer.userDelete(TEXT, { header }),
  'user grant-role': (printer) => printer.userGrantRole(TEXT, TEXT, { header }),
  'user revoke-role': (printer) => printer.userRevokeRole(TEXT, TEXT, { header }),
  'role add': (printer) => printer.roleAdd(TEXT, { header }),
  'role delete': (printer) => printer.roleDelete(TEXT, { header }),
  'role grant-permission': (printer) => printer.roleGrantPermission(TEXT, { header }),
  'member add': (printer) =>
    printer.memberAdd({ header, member: members[0], members }, { name: TEXT, peerUrls: TEXT }),
  'user list': (printer) => printer.userList({ header, users: [TEXT] }),
  'member list': (printer) => printer.memberList({ header, members }),
  'lease timetolive': (printer) =>
    printer.leaseTimeToLive({ header, ID: 1n, TTL: 1, grantedTTL: 1, keys: [key] }, true),
};

it.each(Object.entries(OUTPUTS))('%s escapes for a terminal, not for a pipe', async (_, print) => {
  for (const hex of [false, true]) {
    const shown = String(print(await createPrinter('simple', hex, { isTerminal: true })));
    expect(shown).toContain('"a\\x1b[41mred"');
    expect(shown).not.toContain('\x1b');
    expect(String(print(await createPrinter('simple', hex)))).toContain(TEXT);
  }
});

it('so does the table of members', async () => {
  const printer = await createPrinter('table', false, { isTerminal: true });
  expect(String(printer.memberList({ header, members }))).not.toContain('\x1b');
});
