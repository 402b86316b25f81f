/**
 * What time does to a cluster: wrong clocks, months without power, and new addresses afterwards.
 *
 * Promises: a locked file and a file in a cache stay until their time has truly come, and an
 * administrator has confirmed a jump. After that the lock ends, and the cache deletes its file.
 */
import { unless } from "@cfs/core";
import { PathShell } from "../mount/path-shell.ts";
import { SafetyViolation } from "../violation.ts";
import { dayMs } from "./aging-cluster.ts";
import type { AgingCluster } from "./aging-cluster.ts";

const keepSec = 30 * 86_400;
const expiryLooksMax = 40;

export class Calendar {
  readonly #cluster: AgingCluster;

  constructor(cluster: AgingCluster) {
    this.#cluster = cluster;
  }

  async moveIn(): Promise<void> {
    const root = await this.#cluster.makeDirectory("cache");
    const cache = { root, path: "/cache", ttlSec: keepSec, sizeBytes: 0 };
    await this.#cluster.admin("a cache waits", ({ engine }) => engine.keep.directories.setCache(cache));
  }

  /** Makes the two files that must last for 30 days. */
  async beginYear(): Promise<void> {
    const { ino } = await this.#cluster.withMount("two files wait", async ({ vfs }) => {
      const shell = new PathShell(vfs);
      for (const path of ["cache/file", "locked"]) await shell.write(path, path);
      return shell.stat("locked");
    });
    await this.#cluster.admin("a lock waits", ({ engine: { keep } }) =>
      keep.retention.file(ino, { kind: "date", untilSec: keep.retention.nowSec + keepSec }),
    );
  }

  /** Tries to delete the locked one, and returns those that are left. */
  #leftFiles(): Promise<string[]> {
    return this.#cluster.withMount("a look waits", async ({ vfs }) => {
      const shell = new PathShell(vfs);
      await unless(["NOT_PERMITTED", "NOT_FOUND"], () => shell.remove("locked"));
      const left: string[] = [];
      for (const path of ["cache/file", "locked"]) if ((await unless(["NOT_FOUND"], () => shell.stat(path))) !== null) left.push(path);
      return left;
    });
  }

  async #mustKeep(when: string): Promise<void> {
    await this.#cluster.sleep(3);
    const left = await this.#leftFiles();
    if (left.length < 2) throw new SafetyViolation("no clock destroys", `${when}, these files are left: ${left.join() || "none"}`);
  }

  /** One clock or all are wrong for a while, also over a restart. Returns what has happened. */
  async setWrongClocks(): Promise<string> {
    const cluster = this.#cluster;
    const { random, servers } = cluster;
    const [victims, days] = [random.chance(0.3) ? servers.list : [random.pick(servers.list)], random.pick([90, 90, 3_000, -400])];
    const what = `${victims.length === servers.list.length ? "all clocks" : "one clock"} ${days > 0 ? "ahead" : "behind"}`;
    const jump = (): void => victims.forEach(({ process }) => (process.drift.wallOffsetMs += days * dayMs));
    cluster.sim.note(0, what, days);
    if (random.chance(0.3)) await cluster.restart(victims, jump);
    else jump();
    await this.#mustKeep(`with ${what}`);
    cluster.passDays(0);
    await cluster.until(() => (servers.list.every(({ time }) => time?.report.jumpMs === 0) ? null : "right clocks do not heal the time"));
    return what;
  }

  /** Returns what has happened. */
  async switchOff(days: number): Promise<string> {
    const cluster = this.#cluster;
    const { list } = cluster.servers;
    const isMoving = cluster.random.chance(0.5);
    await cluster.restart(list, () => {
      cluster.passDays(days);
      for (const server of isMoving ? list : []) server.move(cluster.ageMs);
      for (const server of list) server.seeds = [list[0]?.address ?? ""];
    });
    await this.#mustKeep(`after ${days} days without power`);
    return isMoving ? "new addresses" : "months without power";
  }

  async endYear(year: number): Promise<void> {
    const cluster = this.#cluster;
    cluster.passDays(year * 365 - cluster.ageMs / dayMs);
    await cluster.until(() => (cluster.servers.list.every(({ time }) => time?.report.nowMs === time?.clockMs) ? null : "the time stays"));
    await cluster.admin("the time is to be confirmed", (_service, { time }) => time?.confirm());
    for (let look = 1; ; look++) {
      await cluster.sleep(2);
      const left = await this.#leftFiles();
      if (left.length === 0) return;
      if (look === expiryLooksMax) throw new SafetyViolation("what is due expires", `these files are left: ${left.join()}`);
    }
  }
}
