/** Needs root and FUSE. A server without certificates: what commands say must lead somewhere. */
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { relative } from "node:path";
import type { StatusReply } from "@cfs/api";
import { expect, onTestFinished, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { cfs, cfsJson, Place } from "./cfs-process.ts";

const patiently = { timeout: 90_000, interval: 1_000 };

test.skipIf(whySkipped("next steps") !== null)("the audit log, a deleted file, and two lost drives", { timeout: 400_000 }, async () => {
  const place = new Place();
  const [drives, mount] = [place.directories("d1", "d2", "d3"), place.directories("mnt").join()];
  onTestFinished(async () => {
    cfs(["umount", "--lazy", mount]);
    await place.dispose();
  });
  const { address } = await place.serve(drives);
  const say = (line: string): string => Object.values(cfs(line.split(" "), address)).join("\n");
  for (const line of ["audit", "token list", "authority list", "person list"])
    expect.soft(say(`admin ${line}`), line).toMatch(/has no certificates.*\n.*cfs server init/);
  expect(cfs(["admin", "client", "list"], address).code).toBe(0);

  expect(cfs(["mount", mount], address).code).toBe(0);
  const [content, file] = [randomBytes(8 << 20), `${mount}/docs/file`];
  mkdirSync(`${mount}/docs`);
  writeFileSync(file, content, { flush: true });
  let said = say("admin snapshot create /docs@one");
  const follow = (pattern: RegExp, more = ""): string => (said = say(`${pattern.exec(said)?.[0] ?? said}${more}`));
  expect(follow(/admin snapshot create .*/)).toContain("made the snapshot one");
  rmSync(file);
  said = say(`trash restore ${file}`);
  follow(/admin versions [^;]*/);
  expect(follow(/admin snapshot restore .*/, " --yes")).toContain("restored /docs/file");
  expect(content.equals(readFileSync(file))).toBe(true);

  const lost = drives.slice(1);
  const status = (): StatusReply => cfsJson(["admin", "status"], address);
  for (const drive of lost) renameSync(drive, `${drive}.away`);
  await expect.poll(() => status().warnings.join(), patiently).toContain("cannot be read");
  const [old, fresh] = [lost[0] ?? "", place.directories("d4").join()].map((path) => relative(".", path));
  expect(say(`admin drive replace ${old} ${fresh}`)).toMatch(/^3\n.*cannot get all data.*\nKEEP the old disk.*\n.*bring it back/);
  for (const drive of lost) renameSync(`${drive}.away`, drive);
  await expect.poll(() => status().drives.map(({ path }) => path.slice(-2)), patiently).toEqual(["d1", "d3", "d4"]);
  expect(say(`admin drive add ${old}`)).toContain("\n  empty the directory");
  expect(content.equals(readFileSync(file))).toBe(true);
});
