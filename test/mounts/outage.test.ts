/**
 * A mount loses its network while another one goes on (docs/internals/outages.md). Needs root,
 * /dev/fuse, Python and libfaketime.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { globSync } from "node:fs";
import { chmod, mkdir, readdir, readFile, rename, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { cacheFlagsOf, Cable, freePort, programArguments, workerOf } from "@cfs/testkit";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFailed, test } from "vitest";
import { Site } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { hasProgram, whySkipped } from "../settings.ts";
import { Python } from "./python.ts";

interface Mount {
  readonly path: string;
  readonly pid: number;
  readonly log: () => Promise<string>;
}

interface Client {
  readonly clientId: string;
  readonly mountpoint: string;
  readonly isSuspended: boolean;
}

const patiently = { timeout: 60_000, interval: 200 };
const owner = new AsyncDisposableStack();
let site: Site;
let cable: Cable;
let server: Service;
let near: Mount;
let far: Mount;

function startServer(verb: string, ...flags: string[]): Promise<Service> {
  const place = ["--data", site.directory("drive"), "--listen", `127.0.0.1:${cable.serverPort}`, "--advertise", cable.address];
  return site.start(["server", verb, ...place, ...flags], cable.serverPort);
}

function admin(...args: string[]): Promise<string> {
  return site.cfs("admin", ...args, "--server", `127.0.0.1:${server.port}`);
}

async function mount(name: string, home: string, ...flags: string[]): Promise<Mount> {
  const [path, log] = [site.directory(name), join(site.base, `${name}.log`)];
  const words = programArguments(["mount", "--json", "--allow-other", "--log", log, ...cacheFlagsOf(path, true), ...flags, path]);
  const { pid } = JSON.parse(await site.must(`HOME=${home}`, process.execPath, ...words)) as { pid: number };
  return { path, pid, log: () => readFile(log, "utf8") };
}

/** A mount of another machine, which knows only the address of the cable. */
async function mountFar(name: string, ...grants: string[]): Promise<Mount> {
  const { token } = JSON.parse(await admin("token", "create", "--client", "--json", ...grants)) as { token: string };
  return mount(name, site.directory(`${name}-home`), "--token", token);
}

async function clientOf({ path }: Mount): Promise<Client | undefined> {
  const { clients } = JSON.parse(await admin("client", "list", "--json")) as { clients: Client[] };
  return clients.find(({ mountpoint }) => mountpoint === path);
}

/** A program in a new directory, whose lease and names its mount has. */
async function programIn(name: string, { path } = far): Promise<Python> {
  onTestFailed(async () => console.error(server.log.slice(-3_000), (await far.log()).slice(-3_000)));
  await mkdir(join(near.path, name));
  await chmod(join(near.path, name), 0o777);
  const program = new Python(join(path, name), site.env);
  await program.must('put("first", ""); os.listdir(); os.fsync(os.open(".", 0))');
  return program;
}

const text = (...names: string[]): Promise<string> => readFile(join(near.path, ...names), "utf8");

/** The path below lost+found that the log of the mount names for a file. */
async function keptAt(name: string, { log } = far): Promise<string> {
  return new RegExp(`/lost\\+found/[^/]+/${name}`).exec(await log())?.[0] ?? `the log does not name ${name}`;
}

describe.skipIf(whySkipped("outages") !== null || !hasProgram("python3"))("a mount that is silent", () => {
  beforeAll(async () => {
    site = owner.use(new Site());
    cable = owner.use(await Cable.open());
    cable.serverPort = await freePort();
    server = await startServer("init");
    near = await mount("near", site.base, "--server", `127.0.0.1:${server.port}`);
    far = await mountFar("far", "--grant", "root");
  });
  afterEach(() => cable.repair());
  afterAll(() => owner.disposeAsync());

  test("keeps all files that a job has copied, while another mount goes on", async () => {
    using job = await programIn("job");
    await job.must("for n in range(20): put(str(n), str(n) * 9000)");
    cable.cut();
    await job.must("for n in range(20, 40): put(str(n), str(n) * 9000)");
    await writeFile(join(near.path, "job/other"), "goes on");
    const rest = job.run("for n in range(40, 60): put(str(n), str(n) * 9000)");
    expect(await readdir(join(near.path, "job"))).not.toContain("20");
    cable.repair();
    expect([await rest, await job.run('os.fsync(os.open(".", 0))')]).toEqual(["ok", "ok"]);
    for (let n = 0; n < 60; n++) expect((await text("job", String(n))) === String(n).repeat(9000), `file ${n}`).toBe(true);
    expect(await readdir(near.path)).not.toContain("lost+found");
  });

  test("keeps its changes while its process is stopped, and its locks unless another mount takes them", async () => {
    using program = await programIn("locks");
    using other = new Python(join(near.path, "locks"), site.env);
    await program.must('kept, taken = [os.open(name, os.O_CREAT | os.O_RDWR) for name in ("kept", "taken")]');
    await program.must("for file in kept, taken: fcntl.flock(file, fcntl.LOCK_EX); os.fsync(file)");
    cable.cut();
    await program.must('os.write(kept, b"late")');
    process.kill(workerOf(far.pid), "SIGSTOP");
    await other.must('taken = os.open("taken", os.O_RDWR); fcntl.flock(taken, fcntl.LOCK_EX); os.write(taken, b"theirs")');
    cable.repair();
    process.kill(workerOf(far.pid), "SIGCONT");
    await program.must('os.write(kept, b" and later"); os.fsync(kept)');
    expect(await program.run("os.pread(taken, 9, 0)")).toBe("EIO");
    expect(await program.run('os.write(taken, b"mine"); os.fsync(taken)')).toBe("EIO");
    expect(await other.run('fcntl.flock(os.open("kept", 0), fcntl.LOCK_EX | fcntl.LOCK_NB)')).toBe("EAGAIN");
    expect([await text("locks/kept"), await text("locks/taken")]).toEqual(["late and later", "theirs"]);
  });

  test.each(["a cut network", "a killed worker"])("stores no dirty page over the bytes of another mount after %s", async (trouble) => {
    const name = trouble.split(" ")[2] as string;
    using program = await programIn(name);
    using other = new Python(join(near.path, name), site.env);
    const names = [`${name}-alone`, `${name}-shared`];
    await program.must(`import mmap; files = [os.open(name, os.O_CREAT | os.O_RDWR) for name in ${JSON.stringify(names)}]`);
    await program.must('for file in files: os.write(file, b"." * 5000); os.write(file, b"." * 5000); os.fsync(file)');
    await program.must("maps = [mmap.mmap(file, 10000) for file in files]");
    await program.must('for memory in maps: memory[0:4] = memory[9000:9004] = b"mine"');
    const worker = workerOf(far.pid);
    if (name === "cut") cable.cut();
    else process.kill(worker, "SIGSTOP");
    await other.must(`file = os.open("${names[1]}", os.O_RDWR); os.pwrite(file, b"theirs", 9004); os.fsync(file)`);
    if (name === "cut") cable.repair();
    else process.kill(worker, "SIGKILL");
    expect([await program.run("maps[0].flush()"), await program.run("maps[1].flush()")]).toEqual(["ok", "EIO"]);
    const paths = [...names.map((file) => join(name, file)), await keptAt(`${name}-shared`)];
    const ends = await Promise.all(paths.map(async (path) => (await text(path)).slice(9000, 9010)));
    expect(ends).toEqual(["mine......", "....theirs", "mine......"]);
    await program.must("while maps[1][9004:9010] != b'theirs': pass");
  });

  test("answers nothing from its caches when its machine wakes", async () => {
    const { env } = site;
    const options = env["NODE_OPTIONS"] ?? "";
    env["NODE_OPTIONS"] = `${options} --import=${new URL("src/suspended-clock.mjs", import.meta.url).href}`;
    const laptop = await mountFar("sleeper", "--grant", "root").finally(() => (env["NODE_OPTIONS"] = options));
    using program = await programIn("sleep", laptop);
    await program.must('put("note", "old"); os.fsync(os.open(".", 0)); open("note").read()');
    const worker = workerOf(laptop.pid);
    cable.cut();
    process.kill(worker, "SIGSTOP");
    await writeFile(join(near.path, "sleep/note"), "new");
    const read = program.run('put("seen", open("note").read()); os.fsync(os.open(".", 0))');
    process.kill(worker, "SIGCONT");
    await expect.poll(laptop.log, patiently).toContain("dropping all caches");
    cable.repair();
    expect([await read, await text("sleep/seen")]).toEqual(["ok", "new"]);
  });

  test("without the grant root keeps a change that conflicts below lost+found, and reports it", async () => {
    const guest = await mountFar("guest");
    using program = await programIn("conflict", guest);
    await program.must('os.setgid(2000); os.setuid(1000); file = os.open("report", os.O_CREAT | os.O_WRONLY, 0o640)');
    await program.must('os.write(file, b"old"); os.fsync(file)');
    cable.cut();
    await program.must('os.pwrite(file, b"mine", 0); put("name", "my name")');
    await writeFile(join(near.path, "conflict/report"), "theirs");
    await writeFile(join(near.path, "conflict/name"), "their name");
    cable.repair();
    expect([await program.run("os.fsync(file)"), await program.run("os.fsync(file)")]).toEqual(["EIO", "ok"]);
    const [report, name] = [await keptAt("report", guest), await keptAt("name", guest)];
    expect([await text("conflict/report"), await text("conflict/name")]).toEqual(["theirs", "their name"]);
    expect([await text(report), await text(name)]).toEqual(["mine", "my name"]);
    expect(await stat(join(near.path, report))).toMatchObject({ uid: 1000, gid: 2000, mode: 0o100640 });
    const status = await site.run(`HOME=${site.directory("guest-home")}`, process.execPath, ...programArguments(["status"]));
    expect(status.stdout).toContain(report);
    await expect.poll(() => admin("audit"), patiently).toMatch(/late change +\/conflict\/report/);
    await site.run("umount", "-l", guest.path);
  });

  test("and is being unmounted makes umount name the conflict and fail", async () => {
    const leaving = await mountFar("leaving", "--grant", "root");
    {
      using program = await programIn("umount", leaving);
      cable.cut();
      await program.must('put("both", "mine"); os.chdir("/")');
    }
    await writeFile(join(near.path, "umount/both"), "theirs");
    const unmounting = spawn(process.execPath, programArguments(["umount", leaving.path]), { env: site.env });
    let said = "";
    unmounting.stderr.on("data", (chunk: Buffer) => (said += String(chunk)));
    const closed = once(unmounting, "close");
    await expect.poll(() => said, patiently).toContain("waiting for it");
    cable.repair();
    expect((await closed)[0]).toBe(1);
    expect(said).toContain(`its data is in ${await keptAt("both", leaving)}`);
    expect(await clientOf(leaving)).toBeUndefined();
  });

  test("and is killed leaves its changes to the next mount of its machine", async () => {
    using program = await programIn("killed");
    cable.cut();
    await program.must('put("left", "x" * 9000); put("both", "mine")');
    process.kill(far.pid, "SIGKILL");
    await site.must("umount", "-l", far.path);
    await writeFile(join(near.path, "killed/both"), "theirs");
    expect(await clientOf(far)).toMatchObject({ isSuspended: true });
    cable.repair();
    far = await mount("far", site.directory("far-home"), "--server", cable.address);
    expect([await text("killed/left"), await text("killed/both")]).toEqual(["x".repeat(9000), "theirs"]);
    expect(await text(await keptAt("both"))).toBe("mine");
    expect(await far.log()).toContain('"/killed/both"');
  });

  /** Runs `evict` while the session is suspended with a late change. */
  async function savesItsChange(name: string, evict: () => Promise<unknown>): Promise<void> {
    using program = await programIn(name);
    await program.must(`file = os.open("${name}", os.O_WRONLY | os.O_CREAT); os.write(file, b"stored " * 999); os.fsync(file)`);
    cable.cut();
    await program.must('os.write(file, b"late")');
    const stored = "stored ".repeat(999);
    expect(await text(name, name)).toBe(stored);
    await evict();
    cable.repair();
    expect(await program.run("os.fsync(file)")).toBe("EIO");
    await program.must('put("second", "goes on")');
    expect([await text(name, name), await text(name, "second")]).toEqual([stored, "goes on"]);
    await expect.poll(async () => text(await keptAt(name)), patiently).toBe(`${stored}late`);
  }

  test("saves the whole file in lost+found when an administrator evicts it", async () => {
    await savesItsChange("evicted", async () => admin("client", "evict", (await clientOf(far))?.clientId ?? ""));
    expect(await far.log()).toContain("the session has ended");
    const status = await site.run(`HOME=${site.directory("far-home")}`, process.execPath, ...programArguments(["status"]));
    expect(status.stdout).toMatch(/evicted.* changes were not applied/);
  });

  test("does the same when it stays away for longer than --evict-after", async () => {
    await server.stop();
    server = await startServer("start", "--evict-after", "1s");
    await savesItsChange("expired", () => expect.poll(() => clientOf(far), patiently).toBeUndefined());
  });

  test("for longer than its certificate lasts renews that, and keeps its changes", async () => {
    const [clock, laptopClock] = [join(site.base, "clock"), join(site.base, "laptop-clock")];
    const setClock = (file: string, offset: string): Promise<void> =>
      writeFile(`${file}.next`, offset).then(() => rename(`${file}.next`, file));
    for (const file of [clock, laptopClock]) await setClock(file, "+0");
    Object.assign(site.env, {
      LD_PRELOAD: globSync("/usr/lib{,64,/*}/faketime/libfaketimeMT.so.1")[0] ?? expect.unreachable("libfaketime is installed"),
      FAKETIME_TIMESTAMP_FILE: clock,
      FAKETIME_CACHE_DURATION: "1",
      FAKETIME_DONT_FAKE_MONOTONIC: "1",
      FAKETIME_FORCE_MONOTONIC_FIX: "0",
    });
    await server.stop();
    server = await startServer("start");
    Object.assign(site.env, { FAKETIME_TIMESTAMP_FILE: laptopClock });
    const laptop = await mountFar("laptop", "--grant", "root");
    Object.assign(site.env, { FAKETIME_TIMESTAMP_FILE: clock });
    using program = await programIn("night", laptop);
    await server.stop("SIGKILL");
    await program.must('put("late", "written before the night")');
    await setClock(clock, "+25h");
    server = await startServer("start");
    // The clock of the machine stays behind.
    expect(await program.run('os.fsync(os.open(".", 0)); assert open("late").read() == "written before the night"')).toBe("ok");
    expect(await laptop.log()).toContain("renewed the certificate");
  });
});
