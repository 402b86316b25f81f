import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readServerFile } from "../input/server-file.ts";
import { configuredServers, replaceFile, withServers, withSettings } from "./config-files.ts";

function newFile(): string {
  const folder = mkdtempSync(join(tmpdir(), "cfs-setup-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, "server.yaml");
}

const byHand = "# my drives\ndata: [/srv/d2, /srv/d1]\nhttp: 127.0.0.1:9401\n";

test("a server reads what is written, whatever YAML would make of the words", async () => {
  const data = ["/a: b", "/c #d", "/e, 'f'", "/é"];
  const path = newFile();
  for (const old of ["", "# nothing yet\n", "data: /old\n"]) {
    writeFileSync(path, await withSettings(old, { data, listen: "[::]:9400", shards: "3", labels: ["rack=*"], http: undefined }, true));
    expect(readServerFile(path)).toEqual({ data, listen: { host: "::", port: 9400 }, shards: 3, labels: ["rack=*"] });
  }
});

test("a file that agrees stays as it is, and another one changes only by force", async () => {
  expect(await withSettings(byHand, { data: ["/srv/d1", "/srv/d2"], http: undefined }, false)).toBe(byHand);
  await expect(withSettings(byHand, { data: ["/srv/d1"] }, false)).rejects.toThrow("has data: /srv/d1, /srv/d2, and this command asks");
  const forced = await withSettings(byHand, { data: ["/srv/d3"] }, true);
  expect(forced).toMatch(/^# my drives\ndata:\s+- \/srv\/d3\nhttp: 127.0.0.1:9401\n$/);
});

test("a file keeps its mode when it is replaced", () => {
  const path = newFile();
  writeFileSync(path, "old", { mode: 0o600 });
  expect([replaceFile(path, "new"), replaceFile(path, "new")]).toEqual([true, false]);
  expect([readFileSync(path, "utf8"), statSync(path).mode & 0o777]).toEqual(["new", 0o600]);
});

test("mount.env is read as systemd reads it, and keeps its other lines", () => {
  const text = '#CFS_SERVER=no:1\nCFS_SERVER=old:1\nOTHER=1\nCFS_SERVER="n1:9400,n2:9400"\n';
  expect(configuredServers(text)).toEqual({ host: "n1", port: 9400, others: [{ host: "n2", port: 9400 }] });
  expect(configuredServers("OTHER=1\n")).toBeNull();
  expect(withServers(text, "n3:9400")).toBe("#CFS_SERVER=no:1\n\nOTHER=1\nCFS_SERVER=n3:9400\n");
  expect(withServers("", "n3:9400")).toBe("CFS_SERVER=n3:9400\n");
});

test("directories keep their devices, in whatever order a command names them", async () => {
  const text = await withSettings("", { data: ["/a", "/b"], devices: ["/dev/a", "/dev/b"] }, false);
  await expect(withSettings(text, { data: ["/a", "/b"], devices: ["/dev/b", "/dev/a"] }, false)).rejects.toThrow("has devices");
  const forced = await withSettings(text, { data: ["/b", "/a"], devices: ["/dev/b", "/dev/c"] }, true);
  expect(forced.match(/(?<=- ).*/g)).toEqual(["/b", "/a", "/dev/b", "/dev/c"]);
});
