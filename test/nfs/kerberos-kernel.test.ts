/** The client of Linux with rpc.gssd. Needs root, QEMU, nfs-common and MIT Kerberos. */
import { chmodSync, copyFileSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { Kdc, whyNoGuests, whyNoKdc } from "@cfs/testkit";
import type { Guest } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Site } from "./site.ts";
import type { Service } from "./site.ts";

const whyNot = whyNoGuests() ?? whyNoKdc();
if (whyNot !== null) console.warn(`the NFS client of the kernel is not tested with Kerberos: ${whyNot}`);

const flavors = ["krb5", "krb5i", "krb5p"];
const server = "gateway.cfs.test";
/** The user 1000 of the guest has the ticket of "daemon", who is the user 1 of the gateway. */
const asUser = (uid: number): string => `setpriv --reuid ${uid} --regid ${uid} --clear-groups`;
let site: Site;
let kdc: Kdc;
let guest: Guest;
let gateway: Service;

async function start(): Promise<void> {
  site = new Site();
  await site.isolate();
  [kdc, guest] = await Promise.all([Kdc.start({ namespace: basename(site.base) }), site.guest()]);
  Object.assign(site.env, kdc.env);
  for (const flavor of flavors) chmodSync(site.directory(flavor), 0o777);
  gateway = await site.gateway({
    keytab: await kdc.keytab(`nfs/${server}`),
    principals: { "host/client.cfs.test@CFS.TEST": "root" },
    lease: "20s",
    shares: flavors.map((sec) => ({ name: `/${sec}`, directory: sec, sec, squash: "none", allow: guest.address })),
  });
  copyFileSync(await kdc.keytab("host/client.cfs.test", "daemon"), join(guest.directory, "keytab"));
  writeFileSync(join(guest.directory, "krb5.conf"), kdc.configFor(guest.hostAddress));
  await guest.must(`/run/modprobe rpcsec_gss_krb5
    echo client.cfs.test >/proc/sys/kernel/hostname
    printf '127.0.0.1 localhost\n%s ${server}\n${guest.address} client.cfs.test\n' $HOST >hosts
    printf '%s: files\n' passwd group hosts >nsswitch.conf
    printf '[General]\nDomain = cfs.test\n' >idmapd.conf
    for file in hosts nsswitch.conf idmapd.conf; do [ ! -e /etc/$file ] || mount --bind $file /etc/$file; done
    export KRB5_CONFIG=$SHARED/krb5.conf
    mkdir -p /run/rpc_pipefs; mount -t rpc_pipefs pipes /run/rpc_pipefs
    rpc.gssd -p /run/rpc_pipefs -k $SHARED/keytab -U 300
    kinit -k -t $SHARED/keytab -c /tmp/krb5cc_1000 daemon; chown 1000 /tmp/krb5cc_1000
    head -c 1200001 /dev/urandom >$SHARED/data`);
}

describe.skipIf(whyNot !== null)("the client of Linux with Kerberos", () => {
  beforeAll(start);
  afterAll(async () => {
    await kdc?.close();
    await site[Symbol.asyncDispose]();
  });

  test.for(flavors.flatMap((flavor) => ["3", "4"].map((version) => [flavor, version] as const)))(
    "writes, reads and locks as the principal with %s and NFS %s",
    async ([flavor, version]) => {
      const place = `/mnt/${flavor}-${version}`;
      const file = `${place}/file${version}`;
      await guest.must(`mkdir ${place}; mount -t nfs -o vers=${version},sec=${flavor},nconnect=2 ${server}:/${flavor} ${place}
        ${asUser(1000)} sh -ec 'cp $SHARED/data ${file}; flock -s ${file} dd if=${file} iflag=direct bs=1M | cmp - $SHARED/data'`);
      const stored = join(site.base, flavor, basename(file));
      expect([statSync(stored).uid, readFileSync(stored).equals(readFileSync(join(guest.directory, "data")))]).toEqual([1, true]);
    },
  );

  test("keeps a user without a ticket out, and changes owners", async () => {
    expect((await guest.run(`${asUser(1001)} cat /mnt/krb5p-4/file4`)).stderr).toMatch(/Permission denied|Stale file handle/);
    expect(await guest.must("cd /mnt/krb5p-4; touch owned; chown bin:sys owned; stat -c %U:%G owned")).toBe("bin:sys\n");
    expect(statSync(join(site.base, "krb5p/owned"))).toMatchObject({ uid: 2, gid: 3 });
  });

  test.for(["3", "4"])("finds the flavour by itself with NFS %s, and cannot mount with a weaker one", async (version) => {
    const mount = `mkdir -p own; mount -t nfs ${server}:/krb5p own -o retry=0,vers=${version}`;
    expect(await guest.must(`${mount}; grep /tmp/own /proc/mounts; umount own`)).toContain("sec=krb5p");
    for (const weaker of ["sys", "krb5i"])
      expect((await guest.run(`${mount},sec=${weaker}`)).stderr).toMatch(/access denied|not permitted/);
  });

  test("keeps its lock and goes on after kill -9 of the gateway", async () => {
    await guest.must("umount /mnt/*-3; mkfifo go done; exec 9>/mnt/krb5p-4/held; flock 9; { cat go >&9; exec 9>&-; echo >done; } &");
    await gateway.crash();
    await guest.must("echo after >go; cat done");
    expect(readFileSync(join(site.base, "krb5p/held"), "utf8")).toBe("after\n");
    expect(gateway.log).not.toMatch(/"error"|refused (?!a weaker)/);
  });
});
