/** Whose claims of a user a gateway believes, as libnfs sees it. Needs root. */
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Site } from "./site.ts";

const [owner, friend, stranger] = [1, 2, 65_534];
const as = (uid: number): string[] => ["setpriv", `--reuid=${uid}`, `--regid=${uid}`, "--clear-groups"];

/** `open` and `closed/inner` belong to `owner`. Each has the files `all` and `own`. */
async function openSite(): Promise<Site> {
  const site = new Site();
  await site.isolate();
  for (const directory of ["open", "closed/inner"].map((name) => site.directory(name))) {
    for (const [name, mode] of Object.entries({ all: 0o644, own: 0o600 })) writeFileSync(join(directory, name), name, { mode });
    chmodSync(directory, 0o755);
  }
  await site.must("chown", "-R", `${owner}:${owner}`, site.directory("open"), site.directory("closed"));
  chmodSync(site.directory("closed"), 0o700);
  return site;
}

/** The paths that a client reads while it claims to be the owner. */
async function readable(site: Site, before: readonly string[], paths: readonly string[], host = "127.0.0.1"): Promise<string[]> {
  const found: string[] = [];
  for (const path of paths) {
    const { stdout } = await site.run(...before, "nfs-cat", `nfs://${host}/${path}?nfsport=2049&mountport=2049&uid=${owner}&gid=${owner}`);
    if (stdout === basename(path)) found.push(path);
  }
  return found;
}

describe.skipIf(whySkipped("NFS") !== null)("a gateway", () => {
  const paths = ["open/all", "open/own", "inner/all", "inner/own"];
  const shares = [
    { name: "open", directory: "open" },
    { name: "inner", directory: "closed/inner" },
  ];

  test("of root gives no local user more than that user has, except by --allow-user", async () => {
    await using site = await openSite();
    const squashed = { name: "squashed", directory: "open", squash: "all" };
    const gateway = await site.gateway({ portmapper: false, "allow-users": [friend], shares: [...shares, squashed] });
    expect(await readable(site, [], paths)).toEqual(paths);
    expect(await readable(site, as(owner), paths)).toEqual(paths);
    expect(await readable(site, as(friend), paths)).toEqual(["open/all", "inner/all"]);
    expect(await readable(site, as(stranger), [...paths, "squashed/own"])).toEqual(["open/all"]);
    expect(gateway.log).toContain(`--allow-user ${stranger}`);
    // As in a container, where libnfs gets a low port without root.
    await site.must("sh", "-c", "echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start");
    expect(await readable(site, as(stranger), paths)).toEqual(["open/all"]);
  });

  test("of a user serves no other local user", async () => {
    await using site = await openSite();
    chownSync(site.directory("state"), owner, owner);
    await site.gateway({ portmapper: false, state: "state", shares }, as(owner));
    expect(await readable(site, as(owner), paths)).toEqual(paths);
    expect(await readable(site, as(stranger), paths)).toEqual([]);
  });

  test("believes only root of another machine, unless the share takes all ports", async () => {
    await using site = await openSite();
    await using far = new Site();
    await far.isolate();
    await site.must("ip", "link", "add", "near", "type", "veth", "peer", "name", "far", "netns", basename(far.base));
    await site.must("sh", "-c", "ip address add 192.0.2.1/24 dev near && ip link set near up");
    await far.must("sh", "-c", "ip address add 192.0.2.2/24 dev far && ip link set far up");
    const strict = { name: "strict", directory: "open", allow: "192.0.2.2" };
    const gateway = await site.gateway({ portmapper: false, shares: [strict, { ...strict, name: "lax", "privileged-ports": false }] });
    const both = ["strict/own", "lax/own"];
    expect(await readable(far, [], both, "192.0.2.1")).toEqual(both);
    expect(await readable(far, as(stranger), both, "192.0.2.1")).toEqual(["lax/own"]);
    expect(gateway.log).toContain("--no-privileged-ports");
  });
});
