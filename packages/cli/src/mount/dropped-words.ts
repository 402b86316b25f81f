/**
 * `suid` and `dev` as the user gave them to mount(8). It takes both for the default, and so leaves
 * them out of the options of its helper. It passes `nosuid` and `nodev` on.
 */
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { listMounts, type MountEntry, placeOf, splitSource } from "@cfs/core";

const droppedWords = ["suid", "dev"] as const;
export type DroppedWord = (typeof droppedWords)[number];

type Mount = Pick<MountEntry, "source" | "subdir" | "mountpoint">;

function droppedAmong(lists: readonly unknown[]): DroppedWord[] {
  const words = lists.join(",").split(",");
  return droppedWords.filter((word) => words.lastIndexOf(word) > words.lastIndexOf(`no${word}`));
}

function optionsInFstab({ source, subdir, mountpoint }: Mount, path: string): string[] {
  const text = existsSync(path) ? readFileSync(path, "utf8") : "";
  return listMounts(text.replace(/^[ \t]+/gm, "").replace(/[ \t]+/g, " "))
    .filter((line) => line.source === source && line.subdir === subdir && placeOf(line.mountpoint).path === mountpoint)
    .map(({ options }) => options);
}

export function wordsOfFstab(mount: Mount): DroppedWord[] {
  return droppedAmong(optionsInFstab(mount, "/etc/fstab"));
}

/** If mount(8) has started this process: from its command line, and from fstab. */
export function wordsDroppedByCaller(source: string, mountpoint: string): DroppedWord[] {
  const parent = `/proc/${process.ppid}`;
  if (!existsSync(`${parent}/comm`) || readFileSync(`${parent}/comm`, "utf8") !== "mount\n") return [];
  const { values } = parseArgs({
    args: readFileSync(`${parent}/cmdline`, "utf8").split("\0"),
    options: { options: { type: "string", short: "o", multiple: true }, fstab: { type: "string", short: "T" } },
    strict: false,
  });
  const mount = { ...splitSource(source), mountpoint: placeOf(resolve(mountpoint)).path };
  const listed = optionsInFstab(mount, typeof values.fstab === "string" ? values.fstab : "/etc/fstab");
  return droppedAmong([...listed, ...(values.options ?? [])]);
}
