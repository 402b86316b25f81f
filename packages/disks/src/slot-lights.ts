/**
 * The lights of the slots in an enclosure. Only root may switch them, so a server leaves an empty
 * file `on-HASH` or `off-HASH` in /run/cfs-disks/lights, and systemd starts `cfs disks lights`.
 *
 * Invariant: root opens no request, and makes no path in sysfs from one. It only compares names
 * with those of the slots that it has found itself.
 */
import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import type { Disk } from "@cfs/api";
import { slotText } from "@cfs/api/disk-texts";
import { CfsError, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { plainText } from "./disk-records.ts";
import { enclosureIdOf, lineOf, namesIn } from "./sysfs.ts";

interface Light extends Pick<Disk, "enclosure" | "slot"> {
  readonly path: string;
}

const lookMs = 200;
const looksMax = 75;

const requestsIn = (root: string): string => `${root}/run/cfs-disks/lights`;
const requestName = ({ enclosure, slot }: Light, isOn: boolean): string =>
  `${isOn ? "on" : "off"}-${hash("sha256", `${enclosure}/${slot}`)}`;
const setLight = ({ path }: Light, isOn: boolean): Promise<void> => writeFile(path, isOn ? "1" : "0", { flag: "r+" });

async function allLights(root: string): Promise<Light[]> {
  const lights: Light[] = [];
  for (const name of await namesIn(`${root}/sys/class/enclosure`)) {
    const directory = `${root}/sys/class/enclosure/${name}`;
    const enclosure = await enclosureIdOf(directory);
    for (const slot of await namesIn(directory)) lights.push({ enclosure, slot: plainText(slot), path: `${directory}/${slot}/locate` });
  }
  return lights.filter(({ path }) => existsSync(path));
}

/** For root. Resolves with the number of lights that it has switched. */
export async function serveLightRequests(root: string): Promise<number> {
  const lights = await allLights(root);
  let switchedCount = 0;
  for (const name of await namesIn(requestsIn(root))) {
    const isOn = name.startsWith("on-");
    const light = lights.find((one) => requestName(one, isOn) === name);
    try {
      if (light === undefined) continue;
      await setLight(light, isOn);
      switchedCount++;
    } finally {
      // systemd starts this again while a request is left.
      await rm(`${requestsIn(root)}/${name}`, { force: true });
    }
  }
  return switchedCount;
}

/** False if nobody has taken the request. */
async function askRoot(request: string, clock: Clock): Promise<boolean> {
  await writeFile(request, "");
  for (let look = 0; look < looksMax && existsSync(request); look++) await pause(clock, lookMs);
  const isTaken = !existsSync(request);
  await rm(request, { force: true });
  return isTaken;
}

/** For a server. It also works for the slot of a disk that is gone. */
export async function switchLight(disk: Disk, isOn: boolean, root: string, clock: Clock): Promise<void> {
  const light = (await allLights(root)).find(({ enclosure, slot }) => enclosure === disk.enclosure && slot === disk.slot);
  if (light === undefined)
    throw new CfsError("NO_DEVICE", `the kernel has no light for ${slotText(disk)}; find the disk by its serial number`);
  const details = { next: "on that host, see: systemctl status cfs-disks.service cfs-disk-lights.path cfs-disk-lights.service" };
  const hasHelper = existsSync(requestsIn(root));
  const switching = hasHelper ? askRoot(`${requestsIn(root)}/${requestName(light, isOn)}`, clock) : setLight(light, isOn).then(() => true);
  const isTaken = await switching.catch((cause: unknown) => {
    throw new CfsError("IO", `the server cannot switch the light of ${slotText(disk)}: ${CfsError.from(cause).text}`, { cause, details });
  });
  if (!isTaken) throw new CfsError("IO", `cfs-disk-lights.service has not switched the light of ${slotText(disk)}`, { details });
  if ((await lineOf(light.path)) !== (isOn ? "1" : "0"))
    throw new CfsError("IO", `${slotText(disk)} does not confirm that its light is ${isOn ? "on" : "off"}`, { details });
}
