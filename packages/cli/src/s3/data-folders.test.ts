import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import { expect, onTestFinished, test } from "vitest";
import { makeDataFolders, noteDataFolders } from "./data-folders.ts";

function bed() {
  const base = realpathSync(mkdtempSync(join(tmpdir(), "cfs-folders-")));
  onTestFinished(() => rmSync(base, { recursive: true }));
  const at = (name: string): string => join(base, name);
  const machine = { home: at("home"), fstab: at("fstab"), mounts: at("mounts"), diskPlaces: [at("mnt")] };
  const make = (...names: string[]): string => {
    try {
      return `made ${makeDataFolders(machine, names.map(at)).length}`;
    } catch (reason) {
      const { text, details } = CfsError.from(reason);
      return `${text}; ${details["next"]}`;
    }
  };
  const list = (file: string, ...names: string[]): void =>
    writeFileSync(file, names.map((name) => `/dev/sdb ${at(name).replaceAll(" ", "\\040")} xfs defaults 0 0\n`).join(""));
  const serve = (name: string): void => {
    writeFileSync(join(at(name), "identity.json"), "{}");
    expect(noteDataFolders(machine, [at(name)])).toBeNull();
  };
  return { at, machine, make, list, serve };
}

test("new folders are made for their owner alone, but none beside a drive with data", () => {
  const { at, make, serve } = bed();
  expect([make("a/b/d1", "d2"), statSync(at("a/b/d1")).mode & 0o777]).toEqual(["made 2", 0o700]);
  serve("d2");
  expect([make("d2", "d3"), existsSync(at("d3"))]).toEqual(["made 0", false]);
});

test("a folder that a server has used is not made again", () => {
  const { at, make, serve } = bed();
  make("d1");
  serve("d1");
  rmSync(at("d1"), { recursive: true });
  expect([make("new", "d1"), existsSync(at("new"))]).toEqual([expect.stringMatching(/has had its data there.*mkdir -p/), false]);
  mkdirSync(at("d1"));
  expect(make("d1")).toBe("made 0");
});

test("the place of a disk in fstab is taken only while that disk is mounted", () => {
  const { at, machine, make, list } = bed();
  list(machine.fstab, "my disk");
  mkdirSync(at("my disk"));
  symlinkSync(at("my disk"), at("link"));
  for (const name of ["my disk", "my disk/cfs", "link/cfs"]) expect(make(name)).toContain("my disk, which is not mounted");
  expect(make("my disk2")).toBe("made 1");
  list(machine.mounts, "my disk");
  expect(make("link/cfs")).toBe("made 1");
});

test("the empty mount point of a disk that was mounted by hand is no new drive", () => {
  const { at, machine, make, list, serve } = bed();
  list(machine.mounts, "my disk");
  make("my disk");
  serve("my disk");
  rmSync(at("my disk/identity.json"));
  list(machine.mounts);
  // A server may run without this drive meanwhile.
  noteDataFolders(machine, [at("my disk")]);
  rmSync(/which is not mounted.*: rm (\S+)$/.exec(make("my disk"))?.[1] ?? "no refusal");
  expect(make("my disk")).toBe("made 0");
});

test("no folder is made behind a dead link, or among mount points without a disk", () => {
  const { at, make } = bed();
  symlinkSync(at("gone"), at("link"));
  mkdirSync(at("mnt/usb"), { recursive: true });
  expect(make("link/cfs")).toContain("leads nowhere");
  expect(make("mnt/usb/cfs")).toContain("no disk is mounted");
});
