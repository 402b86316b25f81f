/** The units of cfs: where they are missing, what the drives need of them, and their start. */
import { existsSync, globSync, readFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import type { CacheOptions } from "@cfs/client";
import { CfsError, shellWord } from "@cfs/core";
import { replaceFile } from "./config-files.ts";
import { mustRun, runProgram } from "./run-program.ts";

export const serverUnit = "cfs-server.service";
export const instanceUnit = "cfs-server@.service";
export const hostUnit = "cfs-server.target";
export const mountUnit = "cfs-mount@.service";
/** The units of the servers start them. */
export const diskUnits = ["cfs-disks.service", "cfs-disks.timer", "cfs-disk-lights.service", "cfs-disk-lights.path"] as const;

type Unit = typeof serverUnit | typeof instanceUnit | typeof hostUnit | typeof mountUnit | (typeof diskUnits)[number];

const sources: Readonly<Record<Unit, URL>> = {
  [serverUnit]: new URL("../../../../deploy/cfs-server.service", import.meta.url),
  [instanceUnit]: new URL("../../../../deploy/cfs-server@.service", import.meta.url),
  [hostUnit]: new URL("../../../../deploy/cfs-server.target", import.meta.url),
  [mountUnit]: new URL("../../../../deploy/cfs-mount@.service", import.meta.url),
  "cfs-disks.service": new URL("../../../../deploy/cfs-disks.service", import.meta.url),
  "cfs-disks.timer": new URL("../../../../deploy/cfs-disks.timer", import.meta.url),
  "cfs-disk-lights.service": new URL("../../../../deploy/cfs-disk-lights.service", import.meta.url),
  "cfs-disk-lights.path": new URL("../../../../deploy/cfs-disk-lights.path", import.meta.url),
};
const needrestartSource = new URL("../../../../deploy/needrestart.conf", import.meta.url);
const needrestartPath = "/etc/needrestart/conf.d/cfs.conf";
const unitNameMax = 255;
export const ownFolder = "/etc/systemd/system";
const folders: readonly string[] = [ownFolder, "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/** As sd_booted(3). */
export function hasSystemd(): boolean {
  return existsSync("/run/systemd/system");
}

/** One word in a unit. Control characters have no place in one. */
export function unitWord(text: string): string {
  if (/\p{Cc}/u.test(text)) throw new CfsError("INVALID", `a systemd unit cannot name ${shellWord(text)}; choose a plainer path`);
  const word = text.replaceAll("%", "%%");
  return /^[\w./@+=,%-]+$/.test(word) ? word : `"${word.replaceAll(/["\\]/g, "\\$&")}"`;
}

/** Writes the unit unless a package or the operator has. True if it did. */
export function installUnit(unit: Unit, program: string): boolean {
  if (existsSync(dirname(needrestartPath)) && !existsSync(needrestartPath))
    replaceFile(needrestartPath, readFileSync(needrestartSource, "utf8"));
  if (folders.some((folder) => existsSync(`${folder}/${unit}`))) return false;
  const text = readFileSync(sources[unit], "utf8").replace(/^ExecStart=cfs /m, () => `ExecStart=${unitWord(program)} `);
  return replaceFile(`${ownFolder}/${unit}`, text);
}

/** The units that may mount the disk of this path. systemd ignores those that do not exist. */
function mountsAround(path: string): string[] {
  if (path === "/") return [];
  const unit = `${escapedPath(path)}.mount`;
  return [...mountsAround(dirname(path)), ...(unit.length > unitNameMax ? [] : [unit])];
}

/**
 * Starts the server after its disks, and opens its sandbox for them. `data` has no symbolic links.
 * The unit of 0.1.0 knows drives below /srv/cfs only, by an assertion and ProtectSystem=strict.
 */
export function drivesDropIn(data: readonly string[], unit: string = serverUnit): string {
  const isAnyIn = (places: RegExp): boolean => data.some((path) => places.test(`${path}/`));
  const isInSrv = isAnyIn(/^\/srv\/cfs\/[^/]+\/$/);
  return [
    `# \`cfs setup\` writes this file. Put your own settings into another one: systemctl edit ${basename(unit, ".service")}`,
    "[Unit]",
    // With nofail, local-fs.target waits for no disk. RequiresMountsFor would fail with a dead one.
    ...[...new Set(data.flatMap(mountsAround))].map((mount) => `After=${mount}`),
    ...(isInSrv ? [] : ["AssertPathExistsGlob="]),
    "[Service]",
    // No ReadWritePaths: its "-" forgives only a path that does not exist. With a disk that answers
    // with an error, systemd would not even run the program.
    `ProtectSystem=${isAnyIn(/^\/(?:usr|boot|efi|etc)\//) ? "no" : "full"}`,
    ...(isAnyIn(/^\/(?:home|root|run\/user)\//) ? ["ProtectHome=no"] : []),
    ...(isAnyIn(/^(?:\/var)?\/tmp\//) ? ["PrivateTmp=no"] : []),
    "",
  ].join("\n");
}

export function dropInPath(unit: string, name = "drives.conf"): string {
  return `${ownFolder}/${unit}.d/${name}`;
}

/** Each mount needs a port of its own, so mount.env cannot have it. */
export function httpDropIn(unit: string, address: string): { readonly path: string; readonly text: string } {
  return { path: `${ownFolder}/${unit}.d/http.conf`, text: `[Service]\nEnvironment=${unitWord(`CFS_MOUNT_HTTP=${address}`)}\n` };
}

/** The unit waits for the disk of the cache, but does not need it. */
export function cacheDropIn(unit: string, { directory, sizeBytes }: CacheOptions): { readonly path: string; readonly text: string } {
  const names = directory.split("/").filter(Boolean);
  const disks = names.map((_, index) => `${escapedPath(`/${names.slice(0, index + 1).join("/")}`)}.mount`);
  const variables = [`CFS_MOUNT_CACHE_DIR=${directory}`, `CFS_MOUNT_CACHE_SIZE=${sizeBytes}`].map((one) => unitWord(one));
  return {
    path: `${ownFolder}/${unit}.d/cache.conf`,
    text: `[Unit]\nAfter=${disks.join(" ")}\n\n[Service]\nEnvironment=${variables.join(" ")}\n`,
  };
}

/** As systemd-escape --path prints an absolute path. */
export function escapedPath(path: string): string {
  const bytes = Buffer.from(path.slice(1)).toString("latin1");
  const escaped = bytes.replaceAll(/^\.|[^\w./:]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
  return escaped.replaceAll("/", "-");
}

/** The unit that mounts cfs at this absolute path. */
export function mountUnitOf(mountpoint: string): string {
  const unit = mountUnit.replace("@", () => `@${escapedPath(mountpoint)}`);
  if (unit.length > unitNameMax) throw new CfsError("NAME_TOO_LONG", `${mountpoint} is too long for the name of a systemd unit`);
  return unit;
}

/** The reverse of `mountUnitOf`. */
export function mountpointOf(unit: string): string {
  const escaped = unit.slice(unit.indexOf("@") + 1, -".service".length).replaceAll("-", "/");
  const bytes = escaped.replaceAll(/\\x([\da-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return `/${Buffer.from(bytes, "latin1").toString()}`;
}

/** systemctl lists no instances that are not loaded, so their links are read. */
export function enabledMountUnits(): string[] {
  return [...new Set(globSync("*.{wants,requires}/cfs-mount@?*.service", { cwd: ownFolder }).map((link) => basename(link)))].toSorted();
}

export async function isEnabled(unit: string, signal: AbortSignal): Promise<boolean> {
  return hasSystemd() && (await runProgram(["systemctl", "is-enabled", "--quiet", unit], { signal })).code === 0;
}

/** Returns when the unit is ready. One that runs already is left alone. */
export async function enableAndStart(unit: string, signal: AbortSignal): Promise<void> {
  await mustRun(["systemctl", "daemon-reload"], signal);
  await mustRun(["systemctl", "enable", unit], signal);
  const { code, err } = await runProgram(["systemctl", "start", unit], { signal });
  if (code === 0) return;
  const { out } = await runProgram(["journalctl", "--unit", unit, "--lines=30", "--output=cat"], { signal });
  const why = out.split("\n").findLast((line) => line.startsWith("cfs: ")) ?? err.trim().split("\n")[0];
  throw new CfsError("IO", `${unit} did not start: ${why}`, {
    details: { next: `see: journalctl -u ${shellWord(unit)}; then repeat this command` },
  });
}
