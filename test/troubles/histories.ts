/**
 * Runs the programs of test/mounts/src/history.py on mounts of a site, and judges what they saw.
 *
 * A mount that is cut off sends its unsynced changes late (docs/operating/outages.md), or loses
 * them with its session. In both cases its programs are judged like those of a killed mount.
 */
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { judge, roles } from "../mounts/history.ts";
import type { Life } from "../mounts/history.ts";
import { seed } from "../settings.ts";
import type { Mount, Site } from "./site.ts";

const program = fileURLToPath(new URL("../mounts/src/history.py", import.meta.url));
const linesBetween = 50;

/** The times are nanoseconds of CLOCK_MONOTONIC. */
export interface Outage {
  readonly mount: Mount;
  readonly beginAt: number;
  readonly endAt: number;
}

interface User {
  readonly mount: Mount;
  readonly life: Life;
  readonly lostBefore: number;
  readonly lateBefore: number;
  readonly failures: string[];
}

const linesOf = (path: string): string[] => readFileSync(path, "utf8").split("\n").slice(0, -1);
const lostSessions = ({ path }: Mount): number => linesOf(`${path}.log`).filter((line) => line.includes("starting a new one")).length;
const lateReturns = ({ path }: Mount): number => linesOf(`${path}.log`).filter((line) => /"lateChanges":[1-9]/.test(line)).length;

export class Histories {
  readonly #site: Site;
  readonly #name: string = randomUUID();
  readonly #users: User[] = [];
  readonly #ends: Promise<unknown>[] = [];

  constructor(site: Site) {
    this.#site = site;
  }

  get #stopPath(): string {
    return join(this.#site.base, `${this.#name}.stop`);
  }

  async begin(mount: Mount): Promise<void> {
    const [number, place] = [this.#users.length, join(mount.path, this.#name)];
    const prepare = 'mkdir "$0"; cd "$0"; mkdir -m 777 names files; touch files/0 files/1; sync .';
    if (number === 0) await this.#site.must("sh", "-ec", prepare, place);
    const failures: string[] = [];
    const logs = roles.map((role) => {
      const log = join(this.#site.base, `${this.#name}-${number}.${role}`);
      writeFileSync(log, "");
      const running = this.#site.must("python3", program, role, String(seed), String(number), place, log, this.#stopPath);
      this.#ends.push(running.catch((reason: unknown) => failures.push(String(reason))));
      return log;
    });
    const before = { lostBefore: lostSessions(mount), lateBefore: lateReturns(mount) };
    this.#users.push({ mount, life: { number, logs, killedAt: null }, ...before, failures });
  }

  /** Waits until all programs on these mounts have got more answers. */
  async goOn(...mounts: readonly Mount[]): Promise<void> {
    const users = this.#users.filter(({ mount }) => mounts.includes(mount));
    const goals = users.flatMap(({ life }) => life.logs.map((log) => ({ log, count: linesOf(log).length + linesBetween })));
    await this.#site.until("the programs get answers", () => {
      users.forEach(mustBeWell);
      return goals.every(({ log, count }) => linesOf(log).length >= count);
    });
  }

  /** The programs end after their present call. */
  stop(): void {
    writeFileSync(this.#stopPath, "");
  }

  /** Throws unless the history is linearizable. Returns the number of its operations. */
  async judge(outage: Outage | null): Promise<number> {
    this.stop();
    await Promise.all(this.#ends);
    for (const user of this.#users) {
      if (user.mount === outage?.mount && lostSessions(user.mount) > user.lostBefore) dropLost(user.life, outage);
      else if (user.mount === outage?.mount && lateReturns(user.mount) > user.lateBefore) dropLost(user.life, outage, true);
      else mustBeWell(user);
    }
    return judge(this.#users.map(({ life }) => life)).operations;
  }
}

function mustBeWell({ failures }: User): void {
  if (failures.length > 0) throw new Error(failures.join("\n"));
}

/**
 * Calls within the outage never reached a server, so nobody may see their effects, unless they
 * `areLate`. Later locks and syncs say nothing about the time before.
 */
function dropLost(life: Life, { beginAt, endAt }: Outage, areLate = false): void {
  life.killedAt = beginAt;
  for (const log of life.logs) {
    const notes = linesOf(log).map((line) => JSON.parse(line) as { readonly at: number; readonly call?: { readonly kind: string } });
    const kept = notes.filter((_, index) => {
      const [asked, answeredAt] = [notes[index & ~1], notes[index | 1]?.at ?? Infinity];
      if (["sync", "lock"].includes(asked?.call?.kind ?? "")) return answeredAt < beginAt;
      if (areLate && asked?.call?.kind !== "unlock") return true;
      return (asked?.at ?? 0) < beginAt || (answeredAt > endAt && asked?.call?.kind !== "unlock");
    });
    writeFileSync(log, kept.map((note) => `${JSON.stringify(note)}\n`).join(""));
  }
}
