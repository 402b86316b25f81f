/**
 * Needs root, /dev/fuse, network namespaces, fio and libfaketime. While fio verifies its writes,
 * all nodes restart one by one, their clocks jump, and they get a release with newer rules.
 */
import { globSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sourceArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { isLong } from "../settings.ts";
import { Load, report } from "./load.ts";
import type { Server } from "./server.ts";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";
import type { Site } from "./site.ts";

const nextRelease = `--import=${new URL("next-release.ts", import.meta.url).href}`;
const fio =
  "fio --name=verified --rw=randwrite --bsrange=4k-256k --direct=1 --fsync=8 --verify=crc32c --verify_fatal=1 " +
  (isLong ? "--size=8m --rate=8m" : "--size=4m --rate=1m");

function setClock({ drive }: Server, offset: string): void {
  writeFileSync(`${drive.path}.next`, offset);
  renameSync(`${drive.path}.next`, `${drive.path}.clock`);
}

function useOwnClock(server: Server): void {
  setClock(server, "+0");
  Object.assign(server.environment, {
    LD_PRELOAD: globSync("/usr/lib{,64,/*}/faketime/libfaketimeMT.so.1")[0] ?? expect.unreachable("libfaketime is installed"),
    FAKETIME_TIMESTAMP_FILE: `${server.drive.path}.clock`,
    FAKETIME_CACHE_DURATION: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
    FAKETIME_FORCE_MONOTONIC_FIX: "0",
  });
}

/** Restarts each server once. The coordinator goes first, so the service moves most often. */
async function roll(site: Site, load: Load, change: (server: Server) => void): Promise<number[]> {
  const stallsMs: number[] = [];
  for (const left = new Set(site.servers); left.size > 0;) {
    const [server = site.serving] = left.has(site.serving) ? [] : left;
    left.delete(server);
    const restart = async (): Promise<void> => {
      expect(await server.end("SIGTERM")).toBe(0);
      await site.settled();
      change(server);
      await server.start();
      await site.settled();
    };
    stallsMs.push(await load.stallMs(restart));
  }
  return stallsMs;
}

/** A follower restarts meanwhile, so the node with the wrong clock has to check certificates. */
async function jumpClock(site: Site, offsetSeconds: number): Promise<void> {
  const { serving, followers } = site;
  const [other = serving] = followers;
  setClock(serving, `${offsetSeconds > 0 ? "+" : ""}${offsetSeconds}`);
  await site.until("the log shows the new time", async () => {
    await other.end("SIGTERM");
    await site.settled();
    await other.start();
    await site.settled();
    const loggedMs = Date.parse(String(site.serving.logged("all shards have their replicas").at(-1)?.["time"]));
    return site.serving !== serving || (loggedMs - Date.now()) / (1000 * offsetSeconds) > 0.5;
  });
  setClock(serving, "+0");
}

test.skipIf(isSkipped())("restarts, clock jumps and an upgrade cause no error", { timeout: testTimeoutMs }, async () => {
  await withSite(async (site) => {
    await site.growTo(isLong ? 6 : 3);
    const mount = await site.mount();
    const load = new Load(site, mount, ["small"]);
    const verifying = site.run("bash", [
      "-ec",
      `until [ -e stop ]; do ${fio} --randseed=$RANDOM --directory="$0" >/dev/null; done`,
      mount.path,
    ]);
    report("stall in a rolling restart", ...(await roll(site, load, useOwnClock)));
    for (const seconds of [600, -600])
      report(`stall when a clock jumps by ${seconds} s`, await load.stallMs(() => jumpClock(site, seconds)));

    const isRaised = (): boolean => site.servers.some((server) => server.logged("the shards of this node use new rules").length > 0);
    const upgrade = (server: Server): void => {
      expect(isRaised(), "new rules while a node has the old release").toBe(false);
      server.program = [process.execPath, ...sourceArguments([])];
      Object.assign(server.environment, { NODE_OPTIONS: nextRelease, LD_PRELOAD: "" });
    };
    report("stall in a rolling upgrade", ...(await roll(site, load, upgrade)));
    await site.until("all shards use the new rules", isRaised);
    writeFileSync(join(site.base, "stop"), "");
    expect(await verifying).toMatchObject({ code: 0, stderr: "" });
    await load.verify();

    const { serving } = site;
    await serving.end("SIGTERM");
    serving.environment["NODE_OPTIONS"] = "";
    await expect(serving.start()).rejects.toThrow("the file system uses rules version");
  });
});
