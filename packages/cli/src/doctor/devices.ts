/**
 * Whether raw devices can become those of drives, and how the servers reach those that they have.
 */
import type { Drive } from "@cfs/api";
import { CfsError, shownText } from "@cfs/core";
import type { DeviceWish } from "../input/device-flags.ts";
import { type Finding, fine, problem, refusal, warning } from "./finding.ts";

/** Before the set-up. `devices`: by the directories of their drives. */
export async function newDeviceFindings(devices: ReadonlyMap<string, DeviceWish> = new Map()): Promise<Finding[]> {
  const [found, numbers] = [new Array<Finding>(), new Map<string, string>()];
  for (const [folder, wish] of devices) {
    try {
      const number = await (await import("@cfs/server")).checkDevice(folder, wish);
      const other = numbers.get(number);
      if (other !== undefined) throw new CfsError("INVALID", `${wish.path} is the same device as ${other}; each drive needs its own`);
      numbers.set(number, wish.path);
      found.push(fine("device", `${wish.path} is empty, and nobody uses it`));
    } catch (reason) {
      found.push(refusal("device", reason, "a server does not start with it", "name another device"));
    }
  }
  return found;
}

/** Of a server that does not run. `driveFindings` reports what is wrong with the directories. */
export async function missingDeviceFindings(paths: readonly string[]): Promise<Finding[]> {
  const found: Finding[] = [];
  for (const path of paths) {
    const last = await (await import("@cfs/server")).missingDeviceOf(path).catch(() => null);
    if (last === null) continue;
    const [text, next] = [
      `the device of ${path} is missing; it was at ${last}`,
      "attach it; or start with --degraded, and replace the drive",
    ];
    found.push(problem("device.missing", shownText(text), "its server lacks this drive", next));
  }
  return found;
}

const useOf = (what: string, why: string): string => (why === "" ? `${what} in use` : `no ${what}: ${shownText(why)}`);

/** A drive without a device uses neither passthrough nor write streams. */
export function deviceFindings(drives: readonly Pick<Drive, "node" | "path" | "device">[]): Finding[] {
  return drives.flatMap(({ node, path, device }) => {
    if (!device) return [];
    const name = shownText(`${device.path} of ${path} on server ${node}`);
    const ways = `${useOf("passthrough", device.passthroughProblem)}; ${useOf("write streams (FDP)", device.streamsProblem)}`;
    if (device.canZero) return [fine("device.access", `${name}: ${ways}`)];
    const [cost, next] = ["each byte is written twice", "give this disk a file system, and replace the drive by a directory there"];
    return [fine("device.access", `${name}: ${ways}`), warning("device.zeros", `${name} cannot make zeros by itself`, cost, next)];
  });
}
