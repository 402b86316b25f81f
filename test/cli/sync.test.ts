/** `cfs sync` with a real mount and S3 gateway; rsync is the judge. Needs root and /dev/fuse. */
import { execFile } from "node:child_process";
import { statSync } from "node:fs";
import { promisify } from "node:util";
import { freePort, programArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { S3Site, send } from "../s3/site.ts";
import { whySkipped } from "../settings.ts";

const makeTree = `mkdir -p tree/a/b tree/empty tree/many; cd tree; head -c 9M /dev/urandom >a/large; ln a/large link; echo x >'a/b/ä +%'
  for n in $(seq 20); do seq $((n * 300)) >many/$n; done; chown 7:8 many/1*; chmod 6755 many/1; touch -d 1960-01-01 many/2; : >none
  ln -s /etc out; mkfifo pipe; mknod null c 1 3; truncate -s 5M holes; echo x >>holes; setfattr -n user.a -v 0x00ff a holes
  setfattr -n trusted.b -v c link; setfacl -m u:9:rw none; setfacl -dm g:9:rx a/b; chmod 555 a`;

test.skipIf(whySkipped("cfs sync") !== null)(
  "a tree goes into a mount, to a bucket and back, and a second run copies the changes",
  async () => {
    await using site = new S3Site();
    await site.cluster();
    const http = `127.0.0.1:${await freePort()}`;
    const [mount, key] = [await site.mount("--http", http), await site.key("--user 0")];
    const gateway = await site.s3();
    expect((await send(gateway, key, { method: "PUT", path: "/bucket" })).status).toBe(200);
    const keys = { AWS_ACCESS_KEY_ID: key.accessKeyId, AWS_SECRET_ACCESS_KEY: key.secretAccessKey, AWS_EC2_METADATA_DISABLED: "true" };
    const options = { cwd: site.base, env: { ...process.env, ...keys, HOME: site.base } };
    const sh = async (script: string) => (await promisify(execFile)("bash", ["-ec", script], options)).stdout;
    const sync = async (...words: string[]): Promise<unknown> =>
      JSON.parse((await promisify(execFile)(process.execPath, programArguments(["sync", "--json", ...words]), options)).stdout);
    const endpoint = ["--s3-endpoint", `http://127.0.0.1:${gateway.port}`];
    const expectRound = async (result: object) => {
      expect(await sync("tree", `${mount}/copy`, "--delete", "--check")).toMatchObject(result);
      expect(await sync(`${mount}/copy`, "s3://bucket/p", "--delete", ...endpoint)).toMatchObject(result);
      expect(await sync("s3://bucket/p", "back", "--delete", "--trust-bucket", ...endpoint)).toMatchObject(result);
      for (const copy of [`${mount}/copy`, "back"]) expect(await sh(`rsync -aHAXcin --modify-window=-1 --delete tree/ '${copy}'`)).toBe("");
    };
    await sh(makeTree);
    await expectRound({ copiedCount: 33 });
    // The plain small files went to the process of the mount.
    expect(await (await fetch(`http://${http}/metrics`)).text()).toMatch(/operation="create"} 3$/im);
    expect(await sh(`stat -c %b back/holes '${mount}/copy/holes'`)).toMatch(/^(\d\d?\n){2}$/);
    await sh("cd tree; echo new >new; mv new a/b; seq 3 >many/3; rm -r pipe empty");
    await expectRound({ copiedCount: 2, copiedBytes: 10, deletedCount: 2 });

    // Only the deletion in z makes space for a/new, and a/huge never fits.
    await sh(`mkdir -p full/{a,z} '${mount}/full/z'; head -c 6M /dev/urandom >'${mount}/full/z/old'; cp '${mount}/full/z/old' full/a/new
      head -c 30M /dev/urandom >full/a/huge; for n in $(seq 9); do seq $n >full/a/$n; done; : >full/a/x.tmp; printf '*.tmp\\r\\n' >list`);
    await promisify(execFile)(process.execPath, programArguments(["admin", "quota", "set", `${mount}/full`, "--bytes", "10M"]), options);
    const refused = await sync("full", `${mount}/full`, "--delete", "--exclude-from", "list", "--bwlimit", "1G").catch(
      (reason: unknown): unknown => JSON.parse((reason as { stdout: string }).stdout),
    );
    expect(refused).toMatchObject({ deletedCount: 1, problems: [{ path: "a/huge", code: "QUOTA" }] });
    expect(await sh(`diff -r full '${mount}/full' || true`)).toBe("Only in full/a: huge\nOnly in full/a: x.tmp\n");

    for (const slip of [["host:dir"], ["back", "--exclude", `${site.base}/tree/a`]])
      await expect(sync("tree", ...slip)).rejects.toMatchObject({ code: 2 });
    await sh("echo bad >back/a/b/new; touch -r tree/a/b/new back/a/b/new");
    await expect(sync("tree", "back", "--check", "--dry-run")).rejects.toMatchObject({ code: 3 });
  },
);

test.skipIf(whySkipped("cfs sync") !== null)("the mount lists an unchanged target, and hides no change of it", async () => {
  await using site = new S3Site();
  await site.cluster();
  const http = `127.0.0.1:${await freePort()}`;
  const copy = `${await site.mount("--http", http, "--allow-other")}/a copy`;
  const options = { cwd: site.base, env: { ...process.env, HOME: site.base, copy } };
  const command = [process.execPath, ...programArguments(["sync", "--json", "--delete", "-v", "tree", copy])];
  const sh = async (script: string) => (await promisify(execFile)("bash", ["-ec", script, "sh", ...command], options)).stdout;
  const changes = async (script = '"$@"') =>
    (JSON.parse(await sh(script)) as { changes: { path: string }[] }).changes.map(({ path }) => path).toSorted();
  const listxattrCount = async () =>
    Number(/operation="listxattr"} (\d+)$/im.exec(await (await fetch(`http://${http}/metrics`)).text())?.[1]);
  await sh(`${makeTree}; mkdir -p $'\\xff'/{1..40}; touch $'\\xff'/{1..40}/{1..110}`);
  await changes();
  const before = await listxattrCount();
  expect(await changes()).toEqual([]);
  expect((await listxattrCount()) - before).toBeLessThan(30);

  await sh(`cd "$copy/many"; chmod 600 3; chown 5 4; chgrp 5 5; touch 6; setfattr -n user.new -v 1 7; setfacl -m u:9:r 8; rm 9; : >extra
    echo more >>20; touch -r "$OLDPWD/tree/many/20" 20; cd ..; ln -sfn /usr out; setfattr -n user.a -v 1 holes; chmod 700 empty`);
  const inMany = ["", 20, 3, 4, 5, 6, 7, 8, 9, "extra"].map((name) => `many/${name}`);
  expect(await changes()).toEqual(["./", "empty/", "holes", ...inMany, "out"]);
  expect(await sh('rsync -aHAXcin --modify-window=-1 --delete tree/ "$copy"')).toBe("");
  await sh("ln tree/many/3 tree/many/twin");
  await changes();
  expect(await changes()).toEqual([]);
  const covered = `unshare --mount sh -ec 'mount -t tmpfs none "$copy/empty"; : >"$copy/empty/x"; "$@"' sh "$@"`;
  expect(await changes(covered)).toEqual(["empty/", "empty/x"]);

  // Another user learns nothing of a directory that the kernel would not let them read.
  await sh('chmod 755 . "$copy/.."; chmod 711 "$copy/many"');
  const request = { method: "listTrees", args: { path: "a copy", inode: statSync(copy).ino } };
  const listedTo = async (uid: number, names: string): Promise<string> => {
    const script = `const { callMount } = await import("@cfs/mount/calls");
      const mount = (await import("@cfs/core")).placeOf(process.env.copy).mount;
      (await import("@cfs/native")).descriptorCalls();
      process.setuid(${uid});
      const request = ${JSON.stringify({ ...request, args: { ...request.args, names } })};
      console.log(JSON.stringify(await callMount(mount, request, new AbortController()).catch(({ code }) => code)));`;
    return (await promisify(execFile)(process.execPath, ["--conditions=cfs-source", "-e", script], { env: options.env })).stdout;
  };
  expect(await listedTo(0, "a/many")).toContain("twin");
  for (const names of ["", "many/a", "a/many"]) expect((await listedTo(1234, names)).match(/large|twin/g)).toEqual(["large"]);
  expect(await listedTo(1234, "..")).toContain("INVALID");
});
