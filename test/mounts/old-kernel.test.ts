/**
 * Mounts on Linux 6.1, which cannot expire names and cannot map files that were opened for direct
 * access. Needs root, QEMU, a C compiler and Python. CFS_LONG=1 runs all POSIX cases.
 */
import { copyFileSync, readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { Guest, programArguments, whyNoGuests } from "@cfs/testkit";
import { buildC, judge, listCases, parseResult } from "@cfs/testkit/posix";
import type { CaseResult } from "@cfs/testkit/posix";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { heavy } from "../posix/heavy-cases.ts";
import { isLong } from "../settings.ts";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`mounts on an old kernel are not tested: ${whyNot}`);

const longMs = 3_600_000;
const needsWritableRoot = "rmdir/mount-point-is-busy-or-root";
const scale = isLong ? 10 : 1;
let site: Site;
let guest: Guest;

async function start(): Promise<void> {
  site = new Site();
  await site.isolate();
  guest = await Guest.boot({ modules: ["fuse", "loop"], memoryMiB: 2048, namespace: basename(site.base) });
  // Only the mounts need the old kernel, and the server is much faster on the host.
  const address = `${guest.hostAddress}:9400`;
  await site.start(["server", "init", "--data", site.directory("drive"), "--advertise", address, "--json"], 9400);
  const created = await site.cfs("admin", "token", "create", "--client", "--grant", "root", "--json", "--server", address);
  const { token } = JSON.parse(created) as { token: string };
  const mount = [process.execPath, ...programArguments(["mount", "--suid", "--dev", "--write-behind", "--server", address])].join(" ");
  const script = `export NODE_COMPILE_CACHE=/tmp/cache
    mkdir -p /dev/shm drive /mnt/{a,b,uncached}; mount -t tmpfs shm /dev/shm
    truncate -s 8G disk; mkfs.ext4 -q -O ^has_journal disk; mount -o loop disk drive
    ${mount} --token ${token} --log $SHARED/uncached.log --cache-mode none /mnt/uncached
    for name in a b; do ${mount} --json --log $SHARED/$name.log /mnt/$name >/tmp/$name.json; done`;
  await guest.must(script, 300_000);
}

/** Builds a program of another test, and returns its path in the guest. */
function program(name: string, folder: string, files: readonly string[], flags: readonly string[] = []): string {
  const built = buildC({ name, flags, sources: files.map((file) => join(import.meta.dirname, "..", folder, file)) });
  const path = join(guest.directory, basename(built));
  copyFileSync(built, path);
  return path;
}

function python(script: string, args: string): Promise<string> {
  return guest.must(`python3 ${join(import.meta.dirname, "src", script)} ${args}`, longMs);
}

async function failedCases(): Promise<string[]> {
  const files = readdirSync(join(import.meta.dirname, "../posix/cases")).sort();
  const cases = program("posix-cases", "posix/cases", files, isLong ? ["-DCASE_SECONDS_MAX=400"] : []);
  const isInShortRun = (name: string, at: number): boolean => name.startsWith("mmap/") || (at % 8 === 0 && !heavy.test(name));
  const names = listCases(cases).filter((name, at) => name !== needsWritableRoot && (isLong || isInShortRun(name, at)));
  const results = new Map<string, CaseResult>();
  const failed = (): string[] => names.filter((name) => judge(results.get(name), "cfs", name).type === "fail");
  // Some cases give another process 100 ms, which a guest on a busy machine can miss.
  for (let attempt = 0; attempt < 3 && failed().length > 0; attempt++) {
    const { stdout } = await guest.run(`mkdir /mnt/a/${attempt}; ${cases} /mnt/a/${attempt} ${failed().join(" ")}`, longMs);
    for (const result of stdout.trim().split("\n").map(parseResult)) results.set(result.name, result);
  }
  console.log(`Linux 6.1: ${names.filter((name) => results.get(name)?.status === "pass").length} of ${names.length} cases pass`);
  return failed().map((name) => `${name}: ${results.get(name)?.detail}`);
}

describe.skipIf(whyNot !== null)("on Linux 6.1", { timeout: longMs }, () => {
  beforeAll(start, 400_000);
  // A starved guest can be suspended, and other mounts then miss its last changes. Its log says so.
  beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(readFileSync(join(guest.directory, "a.log"), "utf8").slice(-8_000))));
  afterAll(async () => {
    await guest?.close();
    await site[Symbol.asyncDispose]();
  });

  test.each(["a", "uncached"])("shared maps and SQLite's WAL work on mount %s", async (name) => {
    expect(await python("content.py", `maps /mnt/{${name},b}/maps-${name} 1`)).toBe("right\n");
  });

  test.each(["grow", "resize", "append"])("a descriptor sees what another mount does: %s", async (name) => {
    expect(await python("content.py", `${name} /mnt/{a,b}/${name} ${20 * scale}`)).toBe("right\n");
  });

  test.each(["locked", "tail", "setfl", "rows"])("the page cache shows no wrong byte: %s", async (name) => {
    expect(await python("pages.py", `${name} /mnt/{a,b}/${name} ${(name === "rows" ? 2 : 40) * scale}`)).toBe("right\n");
  });

  test.each(["stay", "follow"])("names %s", async (name) => {
    expect(await python("names.py", `${name} /mnt/{a,b}/${name}`)).toBe("right\n");
  });

  test("all mounts append to one file, and change one SQLite database", async () => {
    expect(await python("append.py", `${30 * scale} /mnt/{a,b,uncached}/lines`)).toContain("all lines are there");
    expect(await python("sqlite.py", `${3 * scale} /mnt/{a,b,uncached}/base.db`)).toContain("all rows are there");
  });

  test("two mounts hold one file as a model holds it", async () => {
    const exerciser = program("exerciser", "differential/src", ["story.h", "story.c", "exerciser.c"]);
    expect(await guest.must(`${exerciser} /mnt/a/file 7 ${150 * scale} also /mnt/b/file`, longMs)).toContain("right after");
  });

  test("two mounts and a local file system answer alike", async () => {
    const differential = program("differential", "differential/src", ["story.h", "tree.h", "story.c", "tree.c", "differential.c"]);
    const script = `mkdir drive/steps /mnt/a/steps; ${differential} /tmp/drive/steps /mnt/a/steps:/mnt/b/steps 7 3000`;
    expect(await guest.must(script, longMs)).toContain("equal after");
  });

  test("two mounts deliver to one Maildir that is read meanwhile", async () => {
    expect(await python("maildir.py", "25 /mnt/{a,b,b,a,uncached}/Maildir")).toContain("all messages are there");
  });

  test("the POSIX cases pass", async () => {
    expect(await failedCases()).toEqual([]);
  });

  test("programs outlive the worker, although this kernel sends no request again", async () => {
    const pid = `$(sed -n 's/.*"pid": //p' /tmp/a.json)`;
    expect(await python("restarts.py", `load ${pid} /mnt/{a,b}/restarts 2 1`)).toBe("right\n");
  });
});
