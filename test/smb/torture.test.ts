/**
 * Needs root, FUSE and Samba. The gateway passes each case of smbtorture that Samba
 * passes on the local disk. It uses its module if that is installed.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SmbSite, whyNoSamba } from "./site.ts";

const why = whyNoSamba();
const groups = `connect read rw create mkdir getinfo setinfo dir fileid timestamps dosmode openattr winattr streams ea ioctl
  delete-on-close-perms lock sharemode deny acls sdread maximum_allowed rename`.split(/\s+/);

describe.skipIf(why !== null)("smbtorture", () => {
  let site: SmbSite;
  beforeAll(async () => {
    site = new SmbSite();
    await site.open();
    await site.smb();
    await site.reference();
  });
  afterAll(() => site[Symbol.asyncDispose]());

  test.for(groups)("smb2.%s", { timeout: 1_000_000 }, async (group) => {
    const [cfs, disk] = await Promise.all([site.torture(`smb2.${group}`, "127.0.0.1"), site.torture(`smb2.${group}`, "127.0.0.9")]);
    const names = Object.keys(disk.results);
    const passed = names.filter((name) => disk.results[name] === "success");
    const failed = passed.filter((name) => cfs.results[name] !== "success");
    process.stdout.write(`smb2.${group}: ${names.length} cases, the disk passes ${passed.length}, cfs fails ${failed.length} of these\n`);
    expect(names, `${disk.output}`).not.toEqual([]);
    expect(failed, `${cfs.output.match(/^(?:failure|error): [^]*?^\]/gm)?.join("\n")}`).toEqual([]);
  });
});
