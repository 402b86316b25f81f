/**
 * Asks smartctl about the disks of this machine, and leaves the answers for the servers. It runs as
 * root, and takes no input from a server (docs/adr/0126-disks.md).
 *
 * Invariants: it wakes no disk and keeps none awake. A disk that gives no answer keeps its last
 * values, and delays the others by one timeout at most while few hang.
 */
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import type { Disk } from "@cfs/api";
import { inParallel, wallMs } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { idleText, overlay, readingOf, readReadings, withReading, writeReadings } from "./readings.ts";
import type { Reading } from "./readings.ts";
import { asleepCode, asleepText, parseSmartctl } from "./smartctl-output.ts";
import { allDisks, hasSmart, lineOf } from "./sysfs.ts";
import type { KernelDisk } from "./sysfs.ts";

export interface CollectorParts {
  readonly root: string;
  readonly clock: Clock;
}

type Answer = { readonly output: string } | Pick<Reading, "whyUnread" | "stuckPid">;

export const smartctlTimeoutMs = 30_000;
const outputCharsMax = 1 << 20;
const askedAtOnce = 8;
const programFolders: readonly string[] = ["/usr/local/sbin", "/usr/sbin", "/sbin", "/usr/local/bin", "/usr/bin"];

/** Not by PATH, so that `cfs doctor` finds the same program as the unit. */
export function findSmartctl(root: string): string | null {
  return programFolders.map((folder) => `${root}${folder}/smartctl`).find((path) => existsSync(path)) ?? null;
}

async function runSmartctl(program: string, { directory, disk: { device } }: KernelDisk, { root, clock }: CollectorParts): Promise<Answer> {
  // smartctl's own search for the type can wake a SATA disk.
  const type = (await lineOf(`${directory}/device/vendor`)) === "ATA" ? ["--device=sat"] : [];
  const logs = device.startsWith("/dev/nvme") ? [] : ["--log=error", "--log=ssd"];
  const args = ["--json", ...type, `--nocheck=standby,${asleepCode}`, "--info", "--health", "--attributes", ...logs, `${root}${device}`];
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "ignore"], env: { LC_ALL: "C" } });
  const { promise, resolve } = Promise.withResolvers<Answer>();
  // A process that waits for a disk outlives SIGKILL, so nobody waits for its end.
  const giveUp = (whyUnread: string): void => {
    if (child.pid !== undefined) child.kill("SIGKILL");
    child.stdout.destroy();
    child.unref();
    resolve({ whyUnread, stuckPid: child.pid ?? 0 });
  };
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
    if (output.length > outputCharsMax) giveUp("smartctl has printed more than 1 MiB");
  });
  child.on("error", ({ message }) => resolve({ whyUnread: `smartctl did not start: ${message}`, stuckPid: 0 }));
  child.on("close", (_, signal) => resolve(signal === null ? { output } : { whyUnread: `smartctl has ended by ${signal}`, stuckPid: 0 }));
  return promise.finally(clock.after(smartctlTimeoutMs, () => giveUp(`smartctl did not answer within ${smartctlTimeoutMs / 1000} s`)));
}

/** Empty if the kernel does not count. */
async function trafficOf(directory: string): Promise<string> {
  const [, , read, , , , written] = (await lineOf(`${directory}/stat`)).split(" ");
  return written === undefined || (await lineOf(`${directory}/queue/iostats`)) === "0" ? "" : `${read} ${written}`;
}

async function whyLeftAlone({ directory, disk }: KernelDisk, last: Reading, root: string): Promise<string | null> {
  if (!existsSync(`${root}${disk.device}`)) return `${disk.device} is hidden from the collector`;
  if (last.stuckPid > 0 && (await lineOf(`${root}/proc/${last.stuckPid}/comm`)) === "smartctl") return "an earlier smartctl still hangs";
  // The kernel resumes such a disk when it is opened, before smartctl can ask whether it sleeps.
  if ((await lineOf(`${directory}/device/power/runtime_status`)) === "suspended") return asleepText;
  // Each question may restart the timer after which a disk stops its motor.
  const isIdle = last.traffic !== "" && last.traffic === (await trafficOf(directory));
  if (!isIdle || (await lineOf(`${directory}/queue/rotational`)) !== "1") return null;
  return last.whyUnread || idleText;
}

async function read(one: KernelDisk, last: Reading, parts: CollectorParts): Promise<Reading> {
  const program = findSmartctl(parts.root);
  if (program === null) return { ...last, whyUnread: "smartctl is not installed", traffic: "" };
  const whyUnread = await whyLeftAlone(one, last, parts.root);
  if (whyUnread !== null) return { ...last, whyUnread };
  const answer = await runSmartctl(program, one, parts);
  if (!("output" in answer)) return { ...last, ...answer };
  return { ...overlay(last, parseSmartctl(answer.output, wallMs(parts.clock))), traffic: await trafficOf(one.directory), stuckPid: 0 };
}

/** Resolves with all disks of the machine, as the servers will see them. */
export async function collectHealth(parts: CollectorParts): Promise<Disk[]> {
  const { root, clock } = parts;
  const [disks, before] = [await allDisks(root), await readReadings(root)];
  const readings: Reading[] = [];
  const asked = disks.filter(({ disk }) => hasSmart(disk));
  await inParallel(asked, askedAtOnce, async (one) => {
    readings.push(await read(one, before?.readings.find(({ key }) => key === one.key) ?? readingOf(one), parts));
  });
  const file = { collectedMs: wallMs(clock), readings };
  await writeReadings(root, file);
  return disks.map((one) => withReading(one, file));
}

/** Tells the servers and pools of this machine to expect no further run. The next one undoes it. */
export function noteCollectorOff({ root, clock }: CollectorParts): Promise<void> {
  return writeReadings(root, { collectedMs: wallMs(clock), readings: [], isOff: true });
}
