/** `cfs sync` with a real mount and S3 gateway; rsync is the judge. Needs root and /dev/fuse. */
import { execFile } from "node:child_process";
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
      expect(await sync("s3://bucket/p", "back", "--delete", ...endpoint)).toMatchObject(result);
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
