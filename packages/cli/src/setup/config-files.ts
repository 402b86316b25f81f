/**
 * The files in /etc/cfs that the units read. A file is replaced in one step, and a value that it
 * has already changes only with --force.
 */
import { chmodSync, chownSync, existsSync, mkdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { CfsError, readConfigText } from "@cfs/core";
import { type Address, parseServers, type ServerAddress } from "../input/parse.ts";
import { fromNodeError } from "../node-error.ts";

export const serverConfigPath = "/etc/cfs/server.yaml";
export const mountConfigPath = "/etc/cfs/mount.env";

export const hostNodesMax = 16;

/** The file and the unit of one server of this host. */
export interface Instance {
  readonly config: string;
  readonly unit: string;
}

export const onlyInstance: Instance = { config: serverConfigPath, unit: "cfs-server.service" };

/** Of a host with several servers. `index` counts from 0. */
export function instanceAt(index: number): Instance {
  return { config: `/etc/cfs/server-${index + 1}.yaml`, unit: `cfs-server@${index + 1}.service` };
}

/** The servers that have a file. */
export function configuredInstances(): Instance[] {
  if (existsSync(serverConfigPath)) return [onlyInstance];
  return Array.from({ length: hostNodesMax }, (_, index) => instanceAt(index)).filter(({ config }) => existsSync(config));
}

/** Values as they stand in the file, by their keys. */
export type Settings = Readonly<Record<string, string | readonly string[] | undefined>>;

const serverLine = /^[ \t]*CFS_SERVER=["']?([^"'\s]*)["']?[ \t]*$/gm;

/** Empty for a file that is not there. */
export function textOf(path: string): string {
  try {
    return existsSync(path) ? readConfigText(path) : "";
  } catch (reason) {
    throw fromNodeError(reason, path);
  }
}

/** False if the file has this text already. A new file is readable for all, whatever the umask. */
export function replaceFile(path: string, text: string): boolean {
  if (textOf(path) === text) return false;
  try {
    if (mkdirSync(dirname(path), { recursive: true }) !== undefined) chmodSync(dirname(path), 0o755);
    const old = statSync(path, { throwIfNoEntry: false });
    writeFileSync(`${path}.tmp`, text, { flush: true, mode: 0o600 });
    if (old !== undefined) chownSync(`${path}.tmp`, old.uid, old.gid);
    chmodSync(`${path}.tmp`, old?.mode ?? 0o644);
    renameSync(`${path}.tmp`, path);
    return true;
  } catch (reason) {
    throw fromNodeError(reason, path);
  }
}

export function differentValue(path: string, has: string, wanted: string): CfsError {
  return new CfsError("EXISTS", `${path} has ${has}, and this command asks for ${wanted}`, {
    details: { next: "edit the file, or add --force to replace this value" },
  });
}

/** `text` with these settings. Its comments and its other keys stay. */
export async function withSettings(
  text: string,
  settings: Settings,
  isForced: boolean,
  { config, unit }: Instance = onlyInstance,
): Promise<string> {
  const { parseYaml } = await import("../input/config-file.ts");
  const start =
    text.trim() === "" ? `# The options of \`cfs server start\`. After a change: systemctl restart ${basename(unit, ".service")}\n` : text;
  const { document, value } = parseYaml(start, config, "repair the file, or remove it", { schema: "failsafe" });
  const old = (typeof value === "object" ? (value ?? {}) : {}) as Settings;
  // Their order pairs directories and devices.
  const paired = settings["devices"] === undefined ? [] : ["data", "devices"];
  const shown = (key: string, values: Settings[string]): string => {
    const words = [values].flat().map(String);
    return (paired.includes(key) ? words : words.toSorted()).join(", ");
  };
  const changed = Object.entries(settings).filter(([key, wanted]) => wanted !== undefined && shown(key, old[key]) !== shown(key, wanted));
  if (changed.length === 0) return text;
  // A file with nothing but comments has an empty value, which takes no keys.
  if (Object.keys(old).length === 0) {
    const { stringify } = await import("yaml");
    return `${start.trimEnd()}\n${stringify(Object.fromEntries(changed), { lineWidth: 0 })}`;
  }
  for (const [key, wanted] of changed) {
    const has = old[key] === undefined ? `no ${key}` : `${key}: ${shown(key, old[key])}`;
    if (!isForced) throw differentValue(config, has, shown(key, wanted));
    document.set(key, wanted);
  }
  return document.toString({ lineWidth: 0 });
}

/** The servers that the mount unit uses; null if none are named. */
export function configuredServers(text: string = textOf(mountConfigPath)): ServerAddress | null {
  const value = [...text.matchAll(serverLine)].at(-1)?.[1] ?? "";
  return value === "" ? null : parseServers(value);
}

/** The text of mount.env with these servers. Its other lines stay. */
export function withServers(text: string, servers: string): string {
  return `${text.replaceAll(serverLine, "").trim()}\nCFS_SERVER=${servers}\n`.trimStart();
}

/** Where programs on this machine reach a server that listens there. */
export function localAddress({ host, port }: Address): ServerAddress {
  return { host: host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host, port, others: [] };
}
