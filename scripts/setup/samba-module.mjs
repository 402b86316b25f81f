/** Builds and installs the module of samba-vfs/ for the system tests, as its README says. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SetupProblem, contentStamp, isStamped, probe, root, run, say, writeStamp } from "./step.mjs";

const cure = "samba-vfs/README.md has the steps to do this by hand.";

/** apt gets lists of its own, so that the sources of the machine stay as they are. */
async function fetchSource(version, cwd) {
  const offers = execFileSync("apt-cache", ["madison", "samba"], { encoding: "utf8" }).split("\n");
  const origin = offers.find((line) => line.includes(` ${version} `))?.match(/\| (\S+) (\S+)\/(\S+) \S+ Packages/);
  if (!origin) throw new SetupProblem(`apt no longer offers Samba ${version}`, "Run: apt-get update && apt-get install samba");
  writeFileSync(join(cwd, "sources.list"), `deb-src ${origin.slice(1).join(" ")}\n`);
  mkdirSync(join(cwd, "lists/partial"), { recursive: true });
  const places = [`Etc::SourceList=${cwd}/sources.list`, "Etc::SourceParts=-", `State::Lists=${cwd}/lists`, `Cache=${cwd}`];
  const flags = ["-qq", ...places.flatMap((place) => ["-o", `Dir::${place}`])];
  await run("apt-get", [...flags, "update"], { cwd, cure });
  await run("apt-get", [...flags, "source", `samba=${version}`], { cwd, cure });
  return readdirSync(cwd).find((name) => name.startsWith("samba-"));
}

export async function installSambaModule() {
  const versionOf = (name) => probe("dpkg-query", ["--show", "--showformat=${Version}", name]) ?? "";
  const version = versionOf("samba");
  // The module is written for this Samba. Elsewhere its tests say that they are skipped.
  if (process.getuid() !== 0 || !version.startsWith("2:4.17.")) return;
  const build = join(root, "samba-vfs/build.sh");
  const stamp = contentStamp([build, join(root, "samba-vfs/cfs-samba-vfs.c")], version);
  if (isStamped("samba-module", stamp) && versionOf("cfs-samba-vfs") !== "") return;
  say("building and installing the package cfs-samba-vfs for the tests");
  const cwd = mkdtempSync(join(tmpdir(), "cfs-samba-"));
  try {
    await run(build, [await fetchSource(version, cwd), "out"], { cwd, cure });
    await run("dpkg", ["--install", "--recursive", "out"], { cwd, cure });
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
  writeStamp("samba-module", stamp);
}
