/**
 * Needs root, FUSE, systemd and Samba's domain controller. The steps of
 * docs/operating/active-directory.md. Each test builds on those before it.
 */
import { shellWord } from "@cfs/core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Machine } from "../install/machines.ts";
import { password, startController, startDomain, whyNoDomain } from "./domain.ts";

const patiently = { timeout: 120_000, interval: 1_000 };
const team = "/mnt/cfs/team";
const state = "/var/lib/cfs-domain";
const share = "-s /etc/client.conf //files.corp.test/team";
const winbindPid = "$(cat /run/cfs-domain/samba/lock/winbindd.pid)";
const node = "/opt/cfs/.toolchain/node_modules/node/bin/node --conditions=cfs-source --disable-warning=ExperimentalWarning";
const owner = new AsyncDisposableStack();
let dc: Machine, files: Machine, desk: Machine;
let fileCount = 0;

/** A `net` whose nearest controller is read only. That controller can just test an account. */
const besideReadOnly = `#!/bin/bash
set -o pipefail
case "$*" in
  *"ads lookup --no-pass") net.real "$@" | sed '/Is writable/s/yes/no/; s/dc.corp.test/branch.corp.test/' ;;
  *"ads testjoin"*) sed -i s/branch.corp/dc.corp/ "$KRB5_CONFIG"; exec net.real "\${@/branch.corp/dc.corp}" ;;
  *) exec net.real "$@" ;;
esac`;

const smb = (words: string, input = password): string => `echo '${input}' | cfs gateway smb ${words}`;
const said = async (machine: Machine, line: string): Promise<string> => (await machine.sh(line)).all;
const account = (name: string): string => shellWord(`CORP\\${name}`);
const kinit = (user: string): string => `echo '${password}' | kinit -c /tmp/${user} ${user}`;
const withPassword = (program: string, user: string): string => `PASSWD='${password}' ${program} ${share} --use-kerberos=off -U ${user}`;

/** The line with which a user makes a file through each door. */
const doors = {
  password: (user: string, path: string) => `${withPassword("smbclient", user)} -c 'put /etc/hosts ${path}'`,
  ticket: (user: string, path: string) =>
    `KRB5CCNAME=/tmp/${user} smbclient ${share} -N --use-kerberos=required -c 'put /etc/hosts ${path}'`,
  nfs: (user: string, path: string) => `KRB5CCNAME=/tmp/${user} ${node} /opt/cfs/test/smb/nfs-put.ts desk.corp.test ${path}`,
  mount: (user: string, path: string) =>
    `setpriv --reuid ${account(user)} --regid $(id -g ${account(user)}) --init-groups dd if=/dev/null of=${team}/${path} conv=fsync`,
};

/** UID:GID of the new file, or why there is none. */
async function put(door: keyof typeof doors, user: string, directory = "open"): Promise<string> {
  const path = `${directory}/${++fileCount}`;
  const text = await said(desk, doors[door](user, path));
  if (/ACCESS_DENIED opening|^ACCES$|Permission denied/m.test(text)) return "denied";
  if (/DISK_FULL|QUOTA_EXCEEDED|^DQUOT$|quota exceeded/m.test(text)) return "quota";
  return (await files.sh(`stat --printf %u:%g ${team}/${path}`)).out || text;
}

async function expectAtAllDoors(user: string, directory: string, result: unknown): Promise<void> {
  const names = Object.keys(doors) as (keyof typeof doors)[];
  const results = await Promise.all(names.map(async (door) => [door, await put(door, user, directory)]));
  expect(Object.fromEntries(results)).toEqual({ password: result, ticket: result, nfs: result, mount: result });
}

/** What the controller's SID of a user gives with the default range. */
async function idsOf(user: string): Promise<string> {
  return `${1_000_000 + Number(/-(\d+) SID_USER/.exec(await dc.must(`wbinfo --name-to-sid ${user}`))?.[1])}:1000513`;
}

async function whenListening(machine: Machine, port: number): Promise<void> {
  await expect.poll(() => said(machine, `ss -Hltn sport = ${port} | grep LISTEN || journalctl -n 10`), patiently).toContain("LISTEN");
}

async function startGateways(flags = ""): Promise<void> {
  await files.must(`echo 'CFS_SMB_OPTIONS=/team --listen 0.0.0.0 ${flags}' >/etc/cfs/smb.env && systemctl start cfs-smb`);
  await desk.must(`systemctl start cfs-domain && systemd-run --collect --unit nfs -p User=root cfs gateway nfs \
    --server ${files.address} --path /team --keytab ${state}/keytab --sec krb5p --squash none --no-portmapper`);
  await Promise.all([whenListening(files, 445), whenListening(desk, 2049)]);
  await expect.poll(() => said(desk, "wbinfo --ping"), patiently).toContain("succeeded");
}

const isSkipped = whyNoDomain() !== null;
beforeAll(async () => {
  if (!isSkipped) ({ dc, files, desk } = await startDomain((end) => owner.defer(end)));
}, 400_000);
afterAll(() => owner.disposeAsync());

describe.skipIf(isSkipped)("a join", () => {
  const join = smb("join corp.test");
  const withFile = (path: string, text: string): string =>
    `echo '${text}' >/tmp/other; unshare --mount sh -c "mount --bind /tmp/other ${path}; ${join}"`;

  test.for<[string, string]>([
    ["DNS names no controller of OTHER.TEST", smb("join other.test")],
    ["refuses this user or this password", smb("join corp.test", "wrong")],
    ["may not manage this computer", `${join} --user ada`],
    ["no such organizational unit", `${join} --ou Missing`],
    ["already has a computer DC", `${join} --computer dc`],
    ["nobody in /etc/passwd has the id 65534", `${join} --id-range 65534-99999`],
    ["ada in /etc/subuid can act as", `echo ada:951968:65536 >/etc/subuid; ${join}; rm /etc/subuid`],
    ["set both by NTP", `export LD_PRELOAD='/usr/$LIB/faketime/libfaketimeMT.so.1' FAKETIME=+1h; ${join}`],
    ["these lines: group", withFile("/etc/nsswitch.conf", "passwd: files winbind\ngroup: files # winbind")],
    ["apt-get install winbind", `mv /usr/bin/wbinfo /; ${join}; mv /wbinfo /usr/bin`],
    ["sssd has joined", `mkdir /etc/sssd; echo id_provider = ad >/etc/sssd/sssd.conf; ${join}; rm -r /etc/sssd`],
  ])("says: %s", async ([message, line]) => {
    expect(await said(files, line)).toContain(message);
    expect((await files.sh(`ls ${state}`)).out).toBe("");
  });

  test("leaves another winbindd alone", async () => {
    expect(await said(dc, join)).toContain("a winbindd that cfs has not started");
  });

  test("makes a member, and gives the password to no command line and no file", async () => {
    const traced = `echo '${password}' | strace -f --seccomp-bpf -v -s 999 -e execve -o /tmp/calls cfs gateway smb join corp.test`;
    const joined: unknown = JSON.parse(await files.must(`${traced} --ou Servers --json`));
    expect(joined).toMatchObject({ isMember: true, workgroup: "CORP", host: "files.corp.test", isInDns: true });
    expect(await said(files, `grep -c '"setspn"' /tmp/calls; grep -rl '100% tests' /tmp/calls ${state} /run/cfs-domain`)).toBe("2\n");
    expect(await files.must(`stat -c %a ${state}/keytab ${state}/private`)).toBe("600\n700\n");
    expect(await said(files, join)).toContain("already a member");
    expect(await said(files, smb("/team --guest"))).toContain("leave --guest out");
    // From here on, desk also changes its password and joins again beside that controller.
    await desk.must(`mv /usr/bin/net /usr/bin/net.real && echo ${btoa(besideReadOnly)} | base64 -d >/usr/bin/net && chmod +x /usr/bin/net`);
    await desk.must(`${join} --user Administrator@corp.test`);
    expect(await said(desk, smb("domain status"))).toContain("winbindd does not run");
    await startGateways();
    expect(JSON.parse(await desk.must(smb(`domain status ${team} --json`)))).toMatchObject({ isHealthy: true });
  });
});

describe.skipIf(isSkipped)("a user of the domain", () => {
  beforeAll(async () => {
    await desk.must(["ada", "bob", "eve", "root", "Administrator"].map(kinit).join(" && "));
    await files.must(`cd ${team} && install -d -m 777 open && install -d -m 770 closed &&
      install -d -m 770 -g ${account("project")} project && install -d -m 700 -o ${account("ada")} own`);
  });

  test("has one id, and the rights of nested groups", async () => {
    await expectAtAllDoors("ada", "project", await idsOf("ada"));
    await expectAtAllDoors("bob", "project", "denied");
  });

  test.for(["root", "Administrator"])("is not root, although its name is %s", async (user) => {
    await expectAtAllDoors(user, "open", await idsOf(user));
    await desk.sh(`${withPassword("smbcacls", user)} closed --chown ${account(user)}`);
    await expectAtAllDoors(user, "closed", "denied");
  });

  test("is not a computer that has the name of a group", async () => {
    await dc.must(`samba-tool computer create project --computerou OU=Servers &&
      samba-tool user setpassword 'project$' --newpassword '${password}' && samba-tool user enable 'project$'`);
    expect(await desk.must(`${kinit("project")} && klist -c /tmp/project`)).toContain("project@CORP.TEST");
    expect(await desk.must(`getent passwd ${account("project")}`)).toMatch(/:(\d+):\1:/);
    expect([await put("nfs", "project", "project"), await put("nfs", "project")]).toEqual(["denied", "65534:65534"]);
    await dc.must("samba-tool computer delete project");
  });

  test("gains and loses a right by an ACL of SMB", async () => {
    const entry = String.raw`'ACL:CORP\sales:ALLOWED/0/FULL'`;
    await desk.must(`${withPassword("smbcacls", "ada")} own --add ${entry}`);
    await expectAtAllDoors("bob", "own", expect.stringContaining((await idsOf("bob")).replace(/\d+$/, "")));
    await expectAtAllDoors("eve", "own", "denied");
    await desk.must(`${withPassword("smbcacls", "ada")} own --delete ${entry}`);
    await expectAtAllDoors("bob", "own", "denied");
  });

  test("has the rights that a folder of SMB inherits from a default ACL", async () => {
    await files.must(`cd ${team} && install -d -m 700 acl && gid=$(getent group ${account("project")} | cut -d: -f3) &&
      setfacl -m g:$gid:rwx,d:g:$gid:rwx acl`);
    await desk.must(`${withPassword("smbclient", "ada")} -c 'mkdir acl/heir' && mv ${team}/acl/heir ${team}`);
    await expectAtAllDoors("eve", "heir", await idsOf("eve"));
    await expectAtAllDoors("bob", "heir", "denied");
  });

  test("loses a group, also on a machine where it has logged in by SMB", async () => {
    await expectAtAllDoors("eve", "project", await idsOf("eve"));
    await dc.must("samba-tool group removemembers staff eve");
    // winbindd keeps an answer for a minute.
    for (const machine of [files, desk]) await expect.poll(() => machine.must(`id ${account("eve")}`), patiently).not.toContain("project");
    await desk.must(kinit("eve"));
    await expectAtAllDoors("eve", "project", "denied");
  });

  test("has one quota", async () => {
    await files.must(`cfs admin quota set --user ${account("root")} --inodes 1`);
    await expectAtAllDoors("root", "open", "quota");
  });

  test("gets no login and no ticket when it is disabled", async () => {
    await dc.must("samba-tool user disable bob");
    expect(await put("password", "bob")).toContain("ACCOUNT_DISABLED");
    expect(await said(desk, kinit("bob"))).toContain("revoked");
  });

  test("is not the local user of its name, who still logs in", async () => {
    await files.must(`useradd --uid 4321 --gid 100 ada && ${smb("user add ada")}`);
    expect([await put("password", "FILES/ada"), await put("password", "ada")]).toEqual(["4321:100", await idsOf("ada")]);
  });
});

describe.skipIf(isSkipped)("a member", () => {
  let ada: string;
  beforeAll(async () => {
    ada = await idsOf("ada");
  });

  test("takes old and new tickets after its password has changed, by command or by age", async () => {
    const versions = "KRB5CCNAME=/tmp/ada kvno cifs/files.corp.test nfs/desk.corp.test";
    const before = (await desk.must(versions)).trim().split("\n");
    await files.must(smb("domain rotate"));
    await desk.must(`sed -i 's/"passwordAtMs.*/"passwordAtMs": 0/' ${state}/membership.json && systemctl restart cfs-domain`);
    await expect.poll(() => said(desk, "journalctl -u cfs-domain"), patiently).toContain("has a new password");
    expect(await desk.must(`touch ${state}/private/behind; ${smb("domain rotate")}`)).toContain("complete again");
    await expectAtAllDoors("ada", "project", ada);
    const after = await desk.must(`${kinit("ada")} && ${versions}`);
    for (const line of before) expect(after).not.toContain(line);
    await expectAtAllDoors("ada", "project", ada);
  });

  test("starts a killed winbindd again", async () => {
    for (const machine of [files, desk]) {
      await machine.must(`kill -9 ${winbindPid}`);
      await expect.poll(() => said(machine, "wbinfo --ping-dc"), patiently).toContain("succeeded");
    }
    await expectAtAllDoors("ada", "project", ada);
  });

  test("takes winbindd over from a gateway that was killed", async () => {
    await files.must("systemctl start cfs-domain");
    await expect.poll(() => said(files, "journalctl -u cfs-domain"), patiently).toContain("knows the users");
    await files.must("kill -9 $(systemctl show --value -p MainPID cfs-smb)");
    await expect.poll(() => said(files, `cat /proc/${winbindPid}/cgroup`), patiently).toContain("cfs-domain");
    await whenListening(files, 445);
    await expectAtAllDoors("ada", "project", ada);
  });

  test("serves known users with tickets while the controller is away, and starts without it", async () => {
    await dc.must("systemctl stop dc");
    await desk.must(`echo ${files.address} files.corp.test >>/etc/hosts`);
    for (const door of ["ticket", "nfs", "mount"] as const) expect.soft(await put(door, "ada", "project"), door).toBe(ada);
    expect.soft(await put("password", "eve")).toContain("session setup failed");
    expect.soft(await said(files, smb("domain status"))).toMatch(/account +FAILED +DNS/);
    await Promise.all([files.must("systemctl stop cfs-smb cfs-domain"), desk.must("systemctl stop nfs cfs-domain")]);
    await startGateways();
    expect.soft(await put("nfs", "ada")).toContain("not accepted");
    await dc.must(startController);
    for (const door of ["password", "nfs"] as const) await expect.poll(() => put(door, "ada", "project"), patiently).toBe(ada);
    await expectAtAllDoors("ada", "project", ada);
  });
});

describe.skipIf(isSkipped)("other ids", () => {
  const join = smb("join corp.test --ids rfc2307");

  test("need a leave, which deletes the account and the keys", async () => {
    expect(await said(files, smb("leave"))).toContain("still uses the membership");
    await Promise.all([files.must("systemctl stop cfs-smb cfs-domain"), desk.must("systemctl stop nfs cfs-domain")]);
    expect(await said(files, smb("leave", "wrong"))).toContain("refuses this user or this password");
    await dc.must("samba-tool user setpassword 'DESK$' --random-password; samba-tool user disable 'DESK$'");
    expect.soft(await said(desk, smb("domain status"))).toMatch(/FAILED .*the account of this machine/);
    await Promise.all([files.must(smb("leave")), desk.must(smb("leave --local"))]);
    expect((await dc.must("samba-tool computer list")).trim().split("\n").toSorted()).toEqual(["DC$", "DESK$"]);
    expect(await files.must(`ls ${state}`)).toBe("former.json\n");
  });

  test("are refused by the machine and by the shared directory", async () => {
    expect(await said(files, join)).toContain('this machine had the ids "rid from 1000000');
    await Promise.all([files.must(`${join} --change-ids`), desk.must(`${join} --change-ids --reuse-account`)]);
    expect(await files.sh(smb("/team"))).toMatchObject({
      code: 2,
      all: expect.stringContaining("the shared directory has the ids") as unknown,
    });
    expect(await said(desk, smb(`domain status ${team}`))).toContain("files would belong to other users");
  });

  test("can be those of RFC 2307, but never 0", async () => {
    await dc.must("samba-tool group addunixattrs 'Domain Users' 20000");
    await startGateways("--change-ids");
    await desk.must(`${["ada", "eve", "root"].map(kinit).join(" && ")} && chgrp 20002 ${team}/project`);
    await expectAtAllDoors("ada", "project", "10001:20000");
    await expectAtAllDoors("eve", "closed", "denied");
    await expectAtAllDoors("root", "open", expect.stringMatching(/session setup failed|not accepted|no such user/));
  });
});
