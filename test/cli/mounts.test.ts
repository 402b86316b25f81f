/**
 * Mounts as a user meets them when things are not as usual: links to the mount point, a mount in use, one whose process died, one of another user, and
 * a drive inside a mount. Needs root and /dev/fuse.
 */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { mkdir, open, readdir, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { listCfsMounts } from "@cfs/core";
import { queryMount } from "@cfs/mount";
import { Cluster, programArguments } from "@cfs/testkit";
import { buildC, runCases } from "@cfs/testkit/posix";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { whySkipped } from "../settings.ts";

const isSkipped = whySkipped("cfs mount and umount in trouble") !== null;
let cluster: Cluster;

beforeAll(async () => {
  // With several shards a mount may have to ask for numbers before it makes a directory.
  if (!isSkipped) cluster = await Cluster.start({ drives: 1, shards: 1 });
});
afterAll(() => cluster?.destroy());

interface Reported {
  readonly mountpoint: string;
  readonly answer: string;
  readonly status: { readonly state: string } | null;
  readonly ownerUid: number | null;
  readonly readOnly: boolean;
}

async function reported(mountpoint: string, run = (args: string[]) => cluster.cfs(args)): Promise<Reported | undefined> {
  const { stdout } = await run(["status", "--json", "--server", cluster.address]);
  const { mounts } = JSON.parse(stdout) as { readonly mounts: readonly Reported[] };
  return mounts.find((mount) => mount.mountpoint === mountpoint);
}

test.skipIf(isSkipped)("a mount point may be named by a link, with blanks, line ends and letters of all kinds in its name", async () => {
  const path = join(cluster.base, "my mount\n\\ü'\"$");
  const link = join(cluster.base, "link");
  mkdirSync(path);
  symlinkSync(path, link);
  // Its log is on a full disk, which must not end it.
  expect(await cluster.cfs(["mount", "--server", cluster.address, "--log", "/dev/full", link])).toMatchObject({ code: 0, stderr: "" });
  expect(await reported(path)).toMatchObject({ answer: "answers" });
  expect((await cluster.cfs(["mount", "--server", cluster.address, path])).stderr).toMatch(
    /^cfs: BUSY: .*my mount\\n\\ü'"\$ is already mounted from 127.*\n.*\n$/,
  );
  writeFileSync(join(link, "file"), "content");
  mkdirSync(join(link, "dir"));
  const inside = await cluster.cfs(["umount", join(link, "dir")]);
  expect([inside.code, inside.stderr]).toEqual([1, expect.stringMatching(/INVALID: .*dir is inside the mount at .*\n.*cfs umount/s)]);
  expect(await cluster.cfs(["umount", link])).toMatchObject({ code: 0, stderr: "" });
  expect(readdirSync(path)).toEqual([]);
});

test.skipIf(isSkipped)("what a mount would hide or could not write is told before anything is mounted", async () => {
  const path = join(cluster.base, "plain");
  mkdirSync(path);
  const cases: [string[], RegExp][] = [
    [[cluster.base], /INVALID: .* contains the drive .*d1 of this server/],
    [["/"], /INVALID: \/ contains the cfs program itself/],
    [["--log", join(path, "log"), path], /INVALID: the log file .* is inside the mount/],
    [["--log", cluster.base, path], /IS_DIRECTORY: the log file .* cannot be opened/],
    [["--log", join(cluster.base, "none/log"), path], /NOT_FOUND: the log file .* cannot be opened/],
  ];
  for (const [args, pattern] of cases) {
    const { code, stderr } = await cluster.cfs(["mount", "--server", cluster.address, ...args]);
    expect([code, stderr]).toEqual([1, expect.stringMatching(pattern)]);
    expect(stderr.trimEnd().split("\n").length).toBeLessThanOrEqual(2);
  }
  expect(readFileSync("/proc/self/mounts", "utf8")).not.toContain(`${cluster.base} `);
  expect(readdirSync(path)).toEqual([]);
});

test.skipIf(isSkipped)(
  "after a fall of server and mount, as of a machine that holds both, a new mount waits for the place of the old one",
  async () => {
    const mount = await cluster.mount({ name: "fallen" });
    await mount.kill9();
    await cluster.kill9Server();
    await mount.detach();
    await cluster.startServer();
    expect(await cluster.cfs(["mount", "--server", cluster.address, mount.path])).toMatchObject({ code: 0, stderr: "" });
    await cluster.cfsMust(["umount", mount.path]);
  },
);

test.skipIf(isSkipped)("the mount helper: ro stays ro, and what is rw goes to ro and back; status says what holds now", async () => {
  const path = join(cluster.base, "helper");
  mkdirSync(path);
  const helper = (options: string) => cluster.cfs(["mount-helper", cluster.address, path, "-o", options]);
  expect(await helper("ro,noatime")).toMatchObject({ code: 0, stdout: "", stderr: "" });
  expect(await reported(path)).toMatchObject({ readOnly: true });
  const refused = await helper("remount,rw");
  expect([refused.code, refused.stderr]).toEqual([
    1,
    expect.stringMatching(/^cfs: READ_ONLY: .* cannot be remounted for writing\n {2}.*umount/),
  ]);
  expect((await cluster.cfs(["umount", path])).code).toBe(0);
  expect((await helper("uid=1000,gid=1001")).code).toBe(0);
  writeFileSync(join(path, "mapped"), "");
  expect(statSync(join(path, "mapped"))).toMatchObject({ uid: 1000, gid: 1001 });
  expect((await helper("remount,ro")).code).toBe(0);
  expect(await reported(path)).toMatchObject({ readOnly: true });
  expect(() => writeFileSync(join(path, "mapped"), "x")).toThrow(/EROFS/);
  expect((await helper("remount,rw")).code).toBe(0);
  writeFileSync(join(path, "mapped"), "x");
  expect((await cluster.cfs(["umount", path])).code).toBe(0);
});

test.skipIf(isSkipped)("with -o sync a call returns when its change is durable; what only a new mount can have is refused", async () => {
  const path = join(cluster.base, "synchronous");
  mkdirSync(path);
  const helper = (options: string) => cluster.cfs(["mount-helper", cluster.address, path, "-o", options]);
  // Without the page cache no FSYNC follows a write(2), so its own answer has to wait.
  expect(await helper("sync,noatime,cache_mode=none")).toMatchObject({ code: 0, stderr: "" });
  // The mount knows all names of a directory that it made, and needs no server to look for one.
  const own = join(path, "synchronous");
  await mkdir(own);
  const file = await open(join(own, "file"), "w");
  // Asked without the server, which stands still.
  const undurableCommands = async (): Promise<number> => {
    const answer = await queryMount({ mountpoint: path, options: "" });
    return answer.kind === "answers" ? answer.status.undurableCommands : 0;
  };
  for (const change of [() => mkdir(join(own, "dir")), () => file.write("text")]) {
    process.kill(cluster.serverPid, "SIGSTOP");
    let isDone = false;
    const changing = change().finally(() => (isDone = true));
    try {
      await expect.poll(undurableCommands, { timeout: 20_000 }).toBeGreaterThan(0);
      expect(isDone).toBe(false);
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    await changing;
    expect(await undurableCommands()).toBe(0);
  }
  await file.close();
  const refused = await helper("remount,ro,strictatime");
  expect([refused.code, refused.stderr]).toEqual([
    1,
    expect.stringMatching(/^cfs: NOT_SUPPORTED: .* cannot be remounted with strictatime: .*\n {2}unmount it, then/),
  ]);
  expect(await helper("remount,ro,noatime,sync")).toMatchObject({ code: 0, stderr: "" });
  await cluster.cfsMust(["umount", path]);
});

test.skipIf(isSkipped)("umount of a mount in use names who uses it, and the mount goes on", async () => {
  const mount = await cluster.mount({ name: "busy" });
  const file = await open(join(mount.path, "held open"), "w");
  const busy = await cluster.cfs(["umount", mount.path]);
  expect(busy.code).toBe(1);
  expect(busy.stderr).toMatch(
    /^cfs: BUSY: .*busy cannot be unmounted: it is in use by \S.* \(process \d+, open file .*\/held open\)\n {2}.*umount --lazy/,
  );
  expect(busy.stderr).toContain(`(process ${process.pid},`);
  expect(await reported(mount.path)).toMatchObject({ answer: "answers" });
  await file.close();
  await mount.umount();
});

test.skipIf(isSkipped)(
  "a mount whose process died is told as dead, refuses another mount with the cure, and leaves no socket behind",
  async () => {
    const mount = await cluster.mount({ name: "dead" });
    // As control-socket.ts names it.
    const socket = `/run/cfs/${createHash("sha256").update(mount.path).digest("hex").slice(0, 24)}.sock`;
    expect(existsSync(socket)).toBe(true);
    await mount.kill9();
    expect(await reported(mount.path)).toMatchObject({ answer: "dead" });
    expect((await cluster.cfs(["status", "--server", cluster.address])).stdout).toContain(`cfs umount --lazy ${mount.path}`);
    const again = await cluster.cfs(["mount", "--server", cluster.address, mount.path]);
    expect([again.code, again.stderr]).toEqual([
      1,
      expect.stringMatching(/^cfs: BUSY: .*dead has a mount of .* whose process has ended\n {2}unmount it.*: cfs umount --lazy/),
    ]);
    expect(await cluster.cfs(["umount", "--lazy", mount.path])).toMatchObject({ code: 0, stderr: "" });
    const other = await cluster.mount({ name: "after" });
    expect(existsSync(socket)).toBe(false);
    await other.umount();
  },
);

test.skipIf(isSkipped)("a mount process that ends as soon as it is ready is an error, and leaves no mount", async () => {
  const path = join(cluster.base, "short");
  mkdirSync(path);
  const ending = `const send = process.send?.bind(process);
    if (send) process.send = (message) => send(message, () => process.kill(process.pid, "SIGKILL"));`;
  const options = `NODE_OPTIONS=--import=data:text/javascript,${encodeURIComponent(ending)}`;
  const ran = await cluster.run(
    "env",
    [options, process.execPath, ...programArguments(["mount", "--server", cluster.address, path])],
    30_000,
  );
  expect([ran.code, ran.stderr]).toEqual([1, expect.stringMatching(/^cfs: IO: the mount process ended at once \(SIGKILL\)/)]);
  expect(await reported(path)).toBeUndefined();
});

test.skipIf(isSkipped)("status of another user does not call a mount dead that it may not see", async () => {
  const asNobody = (args: string[]) =>
    cluster.run("setpriv", ["--reuid=65534", "--regid=65534", "--clear-groups", process.execPath, ...programArguments(args)]);
  if ((await asNobody(["version"])).code !== 0) return console.warn("not tested: nobody may not read this checkout");
  const mount = await cluster.mount({ name: "others" });
  expect(await reported(mount.path, asNobody)).toMatchObject({ answer: "hidden", ownerUid: 0 });
  expect((await asNobody(["status", "--server", cluster.address])).stdout).toContain(`mount ${mount.path}  not visible`);
  await mount.umount();
});

test.skipIf(isSkipped)(
  "a mount in a process namespace of its own: signals interrupt no call of others, and umount sees its end",
  async () => {
    const path = join(cluster.base, "contained");
    mkdirSync(path);
    const mount = programArguments(["mount", "--foreground", "--server", cluster.address, path]);
    const container = spawn("unshare", ["--pid", "--fork", "--kill-child", process.execPath, ...mount], {
      stdio: ["ignore", "pipe", "ignore"],
      env: cluster.environment,
    });
    const ended = once(container, "exit");
    onTestFinished(async () => {
      if (container.exitCode !== null) return;
      container.kill("SIGKILL");
      await cluster.run("umount", ["-l", path]);
    });
    await Promise.race([once(container.stdout, "data"), ended]);
    const cases = ["harness.h", "harness.c", "files.c", "signals.c"].map((name) =>
      fileURLToPath(new URL(`../posix/cases/${name}`, import.meta.url)),
    );
    const results = await runCases(buildC({ name: "signal-cases", sources: cases }), path, ["signals/"]);
    expect([...results.values()].map(({ status, detail }) => [status, detail])).toEqual([["pass", ""]]);
    expect(await cluster.cfs(["umount", path])).toMatchObject({ code: 0, stderr: "" });
    expect(await ended).toEqual([0, null]);
  },
);

test.skipIf(isSkipped)(
  "a mount that a program shuts down fails every call until it is mounted again, and has what it was to write",
  async () => {
    const program = buildC({ name: "shut-down", sources: [fileURLToPath(new URL("./src/shut-down.c", import.meta.url))] });
    const mount = await cluster.mount({ name: "down" });
    const file = join(mount.path, "file");
    const held = await open(file, "w+");
    await held.write("written");
    const asPlainRoot = await cluster.run("setpriv", ["--bounding-set=-sys_admin", "--inh-caps=-sys_admin", program, mount.path, "0"]);
    expect([asPlainRoot.code, asPlainRoot.stderr]).toEqual([1, "Operation not permitted\n"]);
    expect(await cluster.run(program, [mount.path, "0"])).toMatchObject({ code: 0, stderr: "" });
    const calls = [
      stat(file),
      readFile(file),
      readdir(mount.path),
      writeFile(join(mount.path, "new"), ""),
      held.read({ position: 0 }),
      held.write("x"),
      held.sync(),
    ];
    const outcomes = await Promise.allSettled(calls);
    expect(outcomes.map((outcome) => (outcome.status === "rejected" ? (outcome.reason as NodeJS.ErrnoException).code : "fine"))).toEqual(
      calls.map(() => "EIO"),
    );
    expect((await cluster.cfs(["status", "--server", cluster.address])).stdout).toMatch(/closing.*\n.*has shut it down/);
    await held.close().catch(() => undefined);
    await mount.umount();
    const again = await cluster.mount({ name: "down" });
    expect(await readFile(file, "utf8")).toBe("written");
    await again.umount();
  },
);

test.skipIf(isSkipped)("a drive inside a mount is refused, also while the server of that mount is away", async () => {
  const mount = await cluster.mount({ name: "home" });
  const drive = join(mount.path, "drive");
  await mkdir(drive);
  const added = await cluster.cfs(["admin", "drive", "add", drive, "--server", cluster.address]);
  expect([added.code, added.stderr]).toEqual([1, expect.stringMatching(/INVALID: .*drive is inside the cfs mount at .*home;/)]);
  expect(await cluster.stopServer()).toBe(0);
  const link = join(cluster.base, "link to drive");
  symlinkSync(drive, link);
  // Otherwise the mount answers from its cache, until its leases end.
  process.kill(mount.workerPid, "SIGSTOP");
  try {
    for (const words of [
      ["start", "--data", drive],
      ["init", "--data", link],
    ]) {
      const started = await cluster.cfs(["server", ...words], 60_000);
      expect([started.code, started.stderr]).toEqual([1, expect.stringMatching(/^cfs: INVALID: .* is inside the cfs mount at .*home;/)]);
    }
  } finally {
    process.kill(mount.workerPid, "SIGCONT");
  }
  rmSync(link);
  await cluster.startServer();
  await mount.umount();
});

test.skipIf(isSkipped)("umount while the server is away says so, can be given up, and goes on when the server is back", async () => {
  const mount = await cluster.mount({ name: "away" });
  await writeFile(join(mount.path, "file"), "content");
  expect(await cluster.stopServer()).toBe(0);
  await expect.poll(async () => (await reported(mount.path))?.status?.state, { timeout: 20_000 }).toBe("waiting");
  const late = await cluster.cfs(["umount", "--timeout", "1s", mount.path]);
  expect([late.code, late.stderr]).toEqual([
    1,
    expect.stringMatching(/has been away for .* waiting for it.*\ncfs: TIMED_OUT: .*\n {2}start the server/),
  ]);
  const given = spawn(process.execPath, programArguments(["umount", mount.path]), {
    stdio: ["ignore", "ignore", "pipe"],
    env: cluster.environment,
  });
  await once(given.stderr, "data");
  given.kill("SIGINT");
  expect(await once(given, "exit")).toEqual([130, null]);
  expect(mount.isMounted).toBe(true);
  const going = cluster.cfs(["umount", mount.path]);
  await cluster.startServer();
  expect((await going).code).toBe(0);
  expect(mount.isMounted).toBe(false);
});

test.skipIf(isSkipped)("a mount that waits for the session of one that was killed is starting, not dead", async () => {
  const killed = await cluster.mount({ name: "killed" });
  await killed.kill9();
  await killed.detach();
  const next = cluster.mount({ name: "next" });
  const seen = new Set<string>();
  let isSettled = false;
  const settle = (): void => void (isSettled = true);
  next.then(settle, settle);
  // The test asks as `cfs status` does. On a busy machine that command starts too slowly.
  while (!isSettled) {
    const listed = listCfsMounts().find(({ mountpoint }) => mountpoint === join(cluster.base, "next"));
    const answer = listed && (await queryMount(listed));
    if (answer !== undefined) seen.add(answer.kind === "answers" ? answer.status.state : answer.kind);
    await delay(10);
  }
  await (await next).umount();
  expect([...seen].filter((state) => state !== "connected")).toEqual(["starting"]);
});

test.skipIf(isSkipped)("admin shutdown returns when port and drives are free", async () => {
  const pid = cluster.serverPid;
  expect(await cluster.cfs(["admin", "shutdown", "--server", cluster.address])).toMatchObject({
    code: 0,
    stdout: `${cluster.address} has stopped\n`,
  });
  const isGone = !existsSync(`/proc/${pid}`) || /\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  expect(isGone).toBe(true);
  const start = cluster.cfs(["admin", "shutdown", "--server", cluster.address]);
  expect((await start).stderr).toMatch(/^cfs: UNREACHABLE/);
});
