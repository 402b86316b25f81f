/**
 * Gives the user cfs its raw devices, now and at each boot. udev makes it their owner, by names
 * that last. The file of these rules is also the list of the devices.
 *
 * Invariants: that user gets no device that root has not named. No unit needs a device to start.
 */
import { chownSync, existsSync, rmSync, statSync } from "node:fs";
import { CfsError } from "@cfs/core";
import type { Ui } from "../output/output.ts";
import { replaceFile, textOf } from "./config-files.ts";
import { type DeviceNode, genericNodeOf, hasUdev, lastingNamePattern, nodeAt } from "./device-names.ts";
import { mustRun } from "./run-program.ts";
import type { ServiceUser } from "./service-user.ts";
import { dropInPath, escapedPath, hasSystemd, instanceUnit, ownFolder, serverUnit } from "./systemd.ts";

const rulesPath = "/etc/udev/rules.d/99-cfs-devices.rules";
const target = "cfs-devices.target";
const targetPath = `${ownFolder}/${target}`;
const dropInPaths = [serverUnit, instanceUnit].map((unit) => dropInPath(unit, "devices.conf"));
const head = "# `cfs setup` writes this file. To change it: cfs setup device --help";
const udevWaitMs = 60_000;

const dropIn = `${head}
[Unit]
Wants=${target}
After=${target}
[Service]
# A private /dev would not show a device that comes later. The owner of a node decides instead.
PrivateDevices=no
DevicePolicy=closed
DeviceAllow=block-* rw
DeviceAllow=char-nvme-generic rw
`;

/** /dev/ngXnY has no name of its own, so the rule asks /dev/nvmeXnY who it is. */
const wwidOfGeneric = "/bin/sh -c 'name=%k; cat /sys/class/block/nvme$${name#ng}/wwid'";

export function rulesOf(names: readonly string[]): string {
  const rules = names.flatMap((name) => {
    const wwid = /\/nvme-((?:eui|uuid|nvme)\.[\da-f-]+)$/.exec(name)?.[1];
    const generic = wwid === undefined ? [] : [`SUBSYSTEM=="nvme-generic", PROGRAM=="${wwidOfGeneric}", RESULT=="${wwid}"`];
    return [`SUBSYSTEM=="block", SYMLINK=="${name.slice("/dev/".length)}"`, ...generic];
  });
  return [head, ...rules.map((rule) => `ACTION!="remove", ${rule}, OWNER="cfs"`), ""].join("\n");
}

export function namesIn(rules: string): string[] {
  const names = [...rules.matchAll(/^[^#\n]*SYMLINK=="([^"\n]+)"/gm)].map(([, link]) => `/dev/${link}`);
  return names.filter((name) => lastingNamePattern.test(name));
}

/** A target stays reached. So a dead device delays the boot, and not each restart of a server. */
export function targetOf(names: readonly string[]): string {
  const waits = names.map((name) => `${escapedPath(name)}.device`).flatMap((unit) => [`Wants=${unit}`, `After=${unit}`]);
  return [head, "[Unit]", "Description=Raw devices of cfs", ...waits, ""].join("\n");
}

export function givenNames(): string[] {
  return namesIn(textOf(rulesPath));
}

/** Whether the units of the servers let them see devices. */
export function isSandboxOpen(): boolean {
  return dropInPaths.every((path) => existsSync(path));
}

async function reload({ signal }: Ui): Promise<void> {
  if (hasUdev()) await mustRun(["udevadm", "control", "--reload"], signal, udevWaitMs);
  if (hasSystemd()) await mustRun(["systemctl", "daemon-reload"], signal);
}

function writeLists(names: readonly string[], ui: Ui): void {
  if (hasSystemd()) replaceFile(targetPath, targetOf(names));
  if (names.length > 0 && replaceFile(rulesPath, rulesOf(names))) ui.print(`wrote ${rulesPath}`);
}

function nodesOf(device: DeviceNode): string[] {
  return [device.path, genericNodeOf(device)].filter((path) => path !== null).filter((path) => existsSync(path));
}

/** udev does it as at a boot, so a rule that does not work shows now. */
async function own(device: DeviceNode, { uid }: ServiceUser, ui: Ui): Promise<void> {
  for (const path of nodesOf(device)) {
    if (statSync(path).uid === uid) continue;
    if (hasUdev()) await mustRun(["udevadm", "trigger", "--action=change", "--settle", path], ui.signal, udevWaitMs);
    else chownSync(path, uid, -1);
    if (statSync(path).uid === uid) continue;
    const [text, next] = [`udev has not made cfs the owner of ${path}`, `see why: udevadm test ${path}`];
    if (path === device.path) throw new CfsError("ACCESS_DENIED", text, { details: { next } });
    ui.note(`${text}, so the server does without NVMe passthrough; ${next}`);
  }
}

/** The caller has checked the devices. */
export async function giveDevices(devices: readonly DeviceNode[], user: ServiceUser, ui: Ui): Promise<void> {
  if (devices.length === 0) return;
  writeLists([...new Set([...givenNames(), ...devices.flatMap(({ lastingName }) => lastingName ?? [])])], ui);
  if (hasSystemd()) for (const path of dropInPaths) replaceFile(path, dropIn);
  await reload(ui);
  for (const device of devices) await own(device, user, ui);
  if (!hasUdev()) ui.note(`udev does not run here; after each boot, run: chown cfs ${devices.flatMap(nodesOf).join(" ")}`);
}

/** It works for a device that is gone too. Returns the name that it had. */
export async function takeDevice(typed: string, ui: Ui): Promise<string> {
  const [device, names] = [nodeAt(typed), givenNames()];
  const name = names.find((one) => one === typed || (device !== null && nodeAt(one)?.number === device.number));
  if (name === undefined) {
    const next = names.length === 0 ? "it has given no device" : `name one of these: ${names.join(", ")}`;
    throw new CfsError("NOT_FOUND", `cfs setup has not given ${typed} to the servers`, { details: { next } });
  }
  const others = names.filter((one) => one !== name);
  if (others.length > 0) writeLists(others, ui);
  else for (const path of [...dropInPaths, targetPath, rulesPath]) rmSync(path, { force: true });
  await reload(ui);
  for (const path of device === null ? [] : nodesOf(device)) chownSync(path, 0, -1);
  return name;
}
