/** The mails of a pool that loses a disk. Needs root and /dev/fuse. */
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { MailServer } from "@cfs/notices/testing";
import { FakeDisks, programArguments, run } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { cfs } from "../cli/cfs-process.ts";
import { PoolBed } from "../pool/pool-bed.ts";
import { whySkipped } from "../settings.ts";
import { mailFlags, patiently } from "./mail-flags.ts";

test.skipIf(whySkipped("notices") !== null)(
  "a pool reports a lost disk once, and its replacement after a new mount",
  { timeout: 600_000 },
  async () => {
    await using mail = await MailServer.listen();
    using disks = new FakeDisks();
    vi.stubEnv("CFS_DISKS_ROOT", disks.root);
    const bed = new PoolBed({ dataCount: 2, parityCount: 1 });
    disks.add(bed.path("d2"), { serial: "ZL2K8Q4M" });
    await bed.mount();
    const notify = (...words: string[]): ReturnType<typeof run> =>
      run(process.execPath, programArguments(["pool", "notify", ...words, "-c", bed.configPath]), { timeoutMs: 90_000 });
    for (const name of ["a", "b"]) bed.put(name, 100_000);
    expect(await notify("add", "ops", ...mailFlags(mail, dirname(bed.configPath)))).toMatchObject({ code: 0, stderr: "" });
    bed.unplug("d2");
    disks.pull("ZL2K8Q4M");
    await expect.poll(() => mail.subjects, patiently).toEqual(["test of ops", expect.stringMatching(/^warning: d2 is missing/)]);
    expect(mail.mails[1]?.text).toMatch(/serial ZL2K8Q4M.*cfs pool rebuild d2/s);
    await bed.unmount();
    await bed.mount();
    expect(cfs(["pool", "status", "-c", bed.configPath]).out).toMatch(/^d2 +was \/dev\/sda +ACME D1 +ZL2K8Q4M +gone/m);
    await bed.run({ command: "replace", drive: "d2", path: bed.newDisk("new") });
    await expect.poll(() => mail.subjects.slice(2), patiently).toEqual(["all is well"]);
    expect(mail.mails[2]?.text).not.toMatch(/cfs pool re/);
    for (const ending of ["notices", "notices-sent"])
      expect(readFileSync(`${bed.configPath}.${ending}`, "utf8")).not.toContain(mail.password);

    const notes = async (): Promise<string> => (await bed.status()).notes.join();
    mail.password = "another";
    expect((await notify("test", "ops")).stderr).toContain("refuses the user or the password");
    await expect.poll(notes, patiently).toContain("notices do not reach ops");
    await notify("remove", "ops");
    await expect.poll(notes, patiently).not.toContain("notices do not reach");
  },
);
