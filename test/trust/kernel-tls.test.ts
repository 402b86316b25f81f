/**
 * Kernel TLS in guests: without the module, on a kernel that cannot replace a key, and on one that
 * can. Needs root, QEMU and cargo.
 */
import { createHash, randomBytes } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { Guest, programArguments, run, whyNoGuests } from "@cfs/testkit";
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { unpackNewerKernel } from "./newer-kernel.ts";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`kernel TLS is not tested: ${whyNot}`);

const longMs = 600_000;
const cfs = (): string => [process.execPath, ...programArguments([])].join(" ");
let socketTests: string;

/** The program with native/crates/wire/src/kernel_tests.rs. */
async function buildSocketTests(): Promise<void> {
  const args = "test --config profile.test.debug=false --package cfs-wire --lib --locked --no-run --message-format json".split(" ");
  const { stdout, stderr } = await run("cargo", args, { cwd: join(import.meta.dirname, "../../native"), timeoutMs: longMs });
  socketTests = /"executable":"([^"]+)"/.exec(stdout)?.[1] ?? expect.unreachable(stderr);
}

async function isolatedSite(): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site[Symbol.asyncDispose]());
  await site.isolate();
  return site;
}

/** Returns the kind of kernel that they have found, and the names of those that they skipped. */
async function runSocketTests(guest: Guest): Promise<{ kernel: string | undefined; skipped: string[] }> {
  copyFileSync(socketTests, join(guest.directory, "socket-tests"));
  const output = await guest.must("cp $SHARED/socket-tests .; ./socket-tests kernel_tests --nocapture --test-threads 1", longMs);
  const skipped = Array.from(output.matchAll(/::(\w+) \.\.\. (?:this kernel.*\n)?skipped/g), ([, name = ""]) => name);
  return { kernel: /this kernel: (\w+)/.exec(output)?.[1], skipped };
}

async function counters(guest: Guest): Promise<(name: string) => number> {
  const text = await guest.must("cat /proc/net/tls_stat");
  return (name) => Number(new RegExp(`^${name}\\s+(\\d+)`, "m").exec(text)?.[1]);
}

describe.skipIf(whyNot !== null)("kernel TLS", { timeout: 2 * longMs }, () => {
  beforeAll(buildSocketTests, longMs);

  test("sockets work without the module, and a kernel that cannot replace a key is found out", async () => {
    await using guest = await Guest.boot({ namespace: basename((await isolatedSite()).base) });
    await guest.must("echo /bin/false >/proc/sys/kernel/modprobe");
    const without = await runSocketTests(guest);
    expect(without.kernel).toBe("NoModule");
    expect(without.skipped).not.toContain("a_socket_that_the_kernel_does_not_take_goes_on_and_says_why");

    await guest.must("echo /run/modprobe >/proc/sys/kernel/modprobe; /run/modprobe tls");
    const skipped = ["a_key_is_replaced_before_its_limit", "the_peer_gets_a_new_key_also_from_a_full_socket"];
    expect(await runSocketTests(guest)).toEqual({ kernel: "OneKey", skipped });
  });

  test("a newer kernel replaces keys, and encrypts for a mount whose server does not use it", async () => {
    const [site, image] = [await isolatedSite(), await unpackNewerKernel()];
    await using guest = await Guest.boot({ image, modules: ["tls", "fuse"], memoryMiB: 1024, namespace: basename(site.base) });
    expect(await runSocketTests(guest)).toEqual({ kernel: "Fit", skipped: ["nothing_follows_a_key_that_the_kernel_has_refused"] });
    const before = await counters(guest);
    expect(before("TlsTxRekeyOk")).toBeGreaterThan(40);

    const address = `${guest.hostAddress}:9400`;
    await site.start(["server", "init", "--data", site.directory("drive"), "--advertise", address, "--json"], 9400);
    const created = await site.cfs("admin", "token", "create", "--client", "--grant", "root", "--json", "--server", address);
    const { token } = JSON.parse(created) as { token: string };
    const content = randomBytes((24 << 20) + 123);
    writeFileSync(join(guest.directory, "content"), content);
    const script = `export NODE_COMPILE_CACHE=/tmp/cache CFS_KERNEL_TLS=on CFS_DATA_THREADS=4
      mkdir -p /dev/shm /mnt/cfs; mount -t tmpfs shm /dev/shm
      ${cfs()} mount --server ${address} --token ${token} --log $SHARED/log --cache-mode none /mnt/cfs >&2
      cd /mnt/cfs
      dd if=$SHARED/content of=large bs=1M conv=fsync
      for name in {1..20}; do echo $name >small-$name; sync small-$name; done
      for name in {1..20}; do [ $(<small-$name) = $name ]; done
      dd if=large bs=1M | md5sum`;
    expect(await guest.must(script, longMs)).toContain(createHash("md5").update(content).digest("hex"));

    const log = readFileSync(join(guest.directory, "log"), "utf8");
    expect(log).toContain("connections use kernel TLS");
    expect(log).not.toContain("encrypts by itself");
    const after = await counters(guest);
    expect(after("TlsCurrTxSw")).toBeGreaterThan(0);
    expect([after("TlsTxRekeyError"), after("TlsRxSw")]).toEqual([0, 0]);
  });
});
