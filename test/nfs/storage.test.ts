/**
 * What is special about shared directories and about stores on a disk. Needs root and loop devices.
 */
import { chownSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { describe, expect, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { RawClient, withMode, withSize } from "./raw-client.ts";
import { patiently, Site } from "./site.ts";

const mebibyte = "m".repeat(1 << 20);

describe.skipIf(whySkipped("NFS") !== null)("storage", () => {
  test.each([
    ["with", []],
    ["without", ["setpriv", "--bounding-set=-dac_read_search"]],
  ])("one command shares the files of a directory, %s handles of the kernel", async (_, before) => {
    await using site = new Site();
    const [path, port] = [site.directory("files"), await freePort()];
    chownSync(path, 1000, 1000);
    await site.must("mount", "-t", "tmpfs", "below", site.directory("files/below"));
    for (const name of ["deep", "below", "leaving", "doomed"]) writeFileSync(join(site.directory(`files/${name}`), "file"), name);
    const gateway = await site.start(["gateway", "nfs", path, "--listen", String(port)], port, before);
    using first = await RawClient.connect(gateway);
    const fileIn = async (name: string): Promise<string> => first.lookup(await first.mount(join(path, name)), "file");
    const [deep, below, doomed, leaving] = [
      await fileIn("deep"),
      await fileIn("below"),
      await fileIn("doomed"),
      await first.mount(`${path}/leaving`),
    ];
    await first.write(await first.create(await first.mount(path), "new", 0o666), 0, "from the client");
    expect(readFileSync(join(path, "new"), "utf8")).toBe("from the client");
    expect(statSync(join(path, "new"))).toMatchObject({ uid: 1000, mode: 0o100_666 });
    renameSync(join(path, "leaving"), join(site.base, "left"));
    expect(await first.status("LOOKUP", leaving, "..")).toBe("STALE");
    await gateway.crash();
    renameSync(join(path, "deep"), join(site.directory("files/a/b"), "c"));
    rmSync(join(path, "doomed/file"));
    writeFileSync(join(path, "doomed/file"), "another file");
    using second = await RawClient.connect(gateway);
    expect([await second.read(deep), await second.read(below), await second.status("GETATTR", doomed)]).toEqual(["deep", "below", "STALE"]);
    expect(readdirSync(path).sort()).toEqual(["a", "below", "doomed", "new"]);
  });

  test("a checked configuration starts, registers with rpcbind, and leaves it at the stop", async () => {
    await using site = new Site();
    await site.isolate();
    const file = join(site.base, "nfs.yaml");
    writeFileSync(file, "shares: [{ name: a, directory: files }]");
    await expect(site.cfs("gateway", "nfs", "check", file)).rejects.toThrow("files does not exist");
    site.directory("files");
    expect(await site.cfs("gateway", "nfs", "check", file)).toContain("is valid");
    // This rpcbind gets a /run of its own. Copies of the mounts of cfs would block their umount.
    const script = `umount -alc -t fuse.cfs,fuse.cfs-pool,fuseblk.cfs,fuseblk.cfs-pool; mount -t tmpfs run /run
      until rpcinfo -p 127.0.0.1 2>/dev/null; do sleep 0.05; done & exec rpcbind -f`;
    const rpcbind = await site.service(["unshare", "--mount", "sh", "-c", script], 111);
    const gateway = await site.start(["gateway", "nfs", "--config", file], 2049, ["nsenter", "--mount", `--target=${rpcbind.pid}`]);
    expect(await site.must("showmount", "-e", "127.0.0.1")).toContain("/a ");
    expect(await gateway.stop()).toBe(0);
    expect(await site.must("rpcinfo", "-p", "127.0.0.1")).not.toContain("2049");
  });

  test("a power cut loses nothing that was acknowledged as stable", async () => {
    await using site = new Site();
    const names = ["commit", "late", "stable", "rename", "store", "logged"];
    const textOf = (name: string): string => (name === "logged" ? mebibyte.slice(0, 9000) : mebibyte);
    const onEach = (script: string): Promise<string> =>
      site.must("bash", "-ec", `cd ${site.base}; for d in ${names.join(" ")}; do ${script}; done`);
    await onEach("mkdir $d; truncate -s 200M $d.img; mkfs.ext4 -q $d.img; mount -o loop,commit=300 $d.img $d");
    const stores = { store: { type: "disk", path: "store" }, logged: { type: "disk", path: "logged" } };
    const shares = names.map((name) => ({ name, squash: "none", ...(name in stores ? { metadata: name } : { directory: name }) }));
    const gateway = await site.gateway({ stores, shares });
    using first = await RawClient.connect(gateway);
    for (const name of names) {
      const top = await first.mount(name);
      const file = await first.create(top, name === "rename" ? "draft" : "file");
      // An earlier COMMIT of the file does not cover the next write.
      if (name === "late") await first.write(file, 0, "y").then(() => first.commit(file));
      await first.write(file, 0, textOf(name), name === "stable" ? 1 : 0);
      if (name !== "stable") await first.commit(file);
      if (name === "rename") await first.call("RENAME", top, "draft", top, "file");
    }
    await gateway.stop("SIGKILL");
    // FS_IOC_SHUTDOWN, without a flush of the journal.
    await onEach(
      `python3 -c "import fcntl, os; fcntl.ioctl(os.open('$d', 0), 0x8004587d, bytes([2, 0, 0, 0]))"; umount $d; mount -o loop $d.img $d`,
    );
    using second = await RawClient.connect(await gateway.start());
    for (const name of names)
      expect((await second.read(await second.lookup(await second.mount(name), "file"))) === textOf(name), `${name}`).toBe(true);
  });

  test("a stop syncs the writes to a directory, because it keeps their verifier", async () => {
    await using site = new Site();
    const sh = (script: string): Promise<string> => site.must("bash", "-ec", `cd ${site.base}; ${script}`);
    await sh("mkdir files; mkfs.ext4 -q files.img 16M; mount files.img files");
    const gateway = await site.gateway({ shares: [{ name: "a", directory: "files", squash: "none" }] });
    using client = await RawClient.connect(gateway);
    await client.write(await client.create(await client.mount("a"), "file"), 0, "uncommitted");
    expect(await gateway.stop()).toBe(0);
    expect(await sh(`cp files.img cut; e2fsck -fy cut >&2 || [ $? = 1 ]; debugfs -R "cat file" cut`)).toBe("uncommitted");
  });

  test("the name of a new file is on the disk before the reply, with and without a journal", async () => {
    await using site = new Site();
    const sh = (script: string): Promise<string> => site.must("bash", "-ec", `cd ${site.base}; ${script}`);
    const features = { journal: "has_journal", plain: "^has_journal" };
    for (const [name, feature] of Object.entries(features))
      await sh(`mkdir ${name}; mkfs.ext4 -q -O ${feature} -E lazy_itable_init=0 ${name}.img 16M; mount ${name}.img ${name}`);
    const gateway = await site.gateway({ shares: Object.keys(features).map((name) => ({ name, directory: name, squash: "none" })) });
    using client = await RawClient.connect(gateway);
    for (const name of Object.keys(features)) {
      await client.create(await client.mount(name), "created");
      // The copy has what a power cut would leave. e2fsck ends with 1 after a repair.
      expect(await sh(`cp ${name}.img cut; e2fsck -fy cut >&2 || [ $? = 1 ]; debugfs -R "stat created" cut`)).toContain("Type: regular");
    }
  });

  test("a disk that hangs stops only its own share, also on the same connection", async () => {
    await using site = new Site();
    const sh = (script: string): Promise<string> => site.must("bash", "-ec", `cd ${site.base}; ${script}`);
    // The shared disk is a file on another one. When that is frozen, its requests never end.
    await sh(
      "mkdir outer bad good; truncate -s 64M a; mkfs.ext4 -q a; mount a outer; truncate -s 32M outer/b; mkfs.ext4 -q outer/b; mount outer/b bad",
    );
    const gateway = await site.gateway({ shares: ["bad", "good"].map((name) => ({ name, directory: name, squash: "none" })) });
    using client = await RawClient.connect(gateway);
    const [bad, good] = [await client.mount("bad"), await client.mount("good")];
    // First the syncs hang, and then the creates themselves.
    for (const [frozen, count] of [
      ["outer", 24],
      ["bad", 40],
    ] as const) {
      await sh(`fsfreeze -f ${frozen}`);
      const waiting = Array.from({ length: count }, (_, index) => client.status("CREATE", bad, frozen + index, 1, ...withMode(0o644)));
      try {
        let text = "";
        const working = client.create(good, frozen).then(async (file) => {
          await client.write(file, 0, "goes on", 2);
          text = await client.read(file);
        });
        await Promise.all([vi.waitFor(() => expect(text).toBe("goes on"), 40_000), working]);
      } finally {
        await sh(`fsfreeze -u ${frozen}`);
      }
      expect(await Promise.all(waiting)).toEqual(waiting.map((_, index) => (index < 32 ? "OK" : "DELAY")));
    }
    expect(await gateway.stop()).toBe(0);
    await sh("umount bad");
  });

  test("a store frees space, reports damage, and does not hide files", async () => {
    await using site = new Site();
    const gateway = await site.gateway({ stores: { disk: { type: "disk", path: "store" } }, shares: [{ name: "a", metadata: "disk" }] });
    const content = join(site.base, "store/cfs-content");
    const folder = join(content, readdirSync(content)[0] ?? "");
    const packs = (): string[] => readdirSync(folder).flatMap((name) => (name === "identity" ? [] : [join(folder, name)]));
    const sizes = (): number[] => packs().map((path) => statSync(path).size);
    using client = await RawClient.connect(gateway);
    const top = await client.mount("a");
    const file = await client.create(top, "file");
    await client.write(file, 0, mebibyte, 2);
    await client.read(file);
    await client.call("SETATTR", file, ...withSize(70_000n), 0);
    await expect.poll(sizes, patiently).toEqual([80 << 10]);
    expect(await client.read(file)).toBe(mebibyte.slice(0, 70_000));
    for (const path of packs()) writeFileSync(path, "x", { flag: "r+" });
    expect(await client.status("READ", file, 0n, 1)).toBe("IO");
    await client.call("REMOVE", top, "file");
    await expect.poll(sizes, patiently).toEqual([]);
    await expect(
      site.gateway({ stores: { disk: { type: "disk", path: "." } }, shares: [{ name: "a", metadata: "disk" }] }),
    ).rejects.toThrow("would not show them");
  });

  test("a full store answers NOSPC, and deleting helps", async () => {
    await using site = new Site();
    await site.must("mount", "-t", "tmpfs", "-o", "size=86M", "small", site.directory("small"));
    const stores = { memory: { type: "memory", size: "6M" }, disk: { type: "disk", path: "small" } };
    using client = await RawClient.connect(
      await site.gateway({ stores, shares: Object.keys(stores).map((name) => ({ name, metadata: name })) }),
    );
    for (const name of Object.keys(stores)) {
      const top = await client.mount(name);
      const [large, other] = [await client.create(top, "large"), await client.create(top, "other")];
      const write = (file: string, index: bigint): Promise<string> => client.status("WRITE", file, index << 20n, 1 << 20, 0, mebibyte);
      for (let index = 0n; index < 7n; index++) expect(await write(large, index)).toBe(index < 5n ? "OK" : "NOSPC");
      await client.call("REMOVE", top, "large");
      await expect.poll(() => write(other, 0n), patiently).toBe("OK");
      expect(await client.status("MKDIR", top, "again", ...withMode(0))).toBe("OK");
    }
  });
});
