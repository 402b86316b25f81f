/** The mails of a pool that loses a disk. Needs root and /dev/fuse. */
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { MailServer } from "@cfs/notices/testing";
import { programArguments, run } from "@cfs/testkit";
import { expect, test } from "vitest";
import { PoolBed } from "../pool/pool-bed.ts";
import { whySkipped } from "../settings.ts";
import { mailFlags, patiently } from "./mail-flags.ts";

test.skipIf(whySkipped("notices") !== null)(
  "a pool reports a lost disk once, and its replacement after a new mount",
  { timeout: 600_000 },
  async () => {
    await using mail = await MailServer.listen();
    const bed = await PoolBed.mounted({ dataCount: 2, parityCount: 1 });
    const notify = (...words: string[]): ReturnType<typeof run> =>
      run(process.execPath, programArguments(["pool", "notify", ...words, "-c", bed.configPath]), { timeoutMs: 90_000 });
    for (const name of ["a", "b"]) bed.put(name, 100_000);
    expect(await notify("add", "ops", ...mailFlags(mail, dirname(bed.configPath)))).toMatchObject({ code: 0, stderr: "" });
    bed.unplug("d2");
    await expect.poll(() => mail.subjects, patiently).toEqual(["test of ops", expect.stringMatching(/^warning: d2 is missing/)]);
    expect(mail.mails[1]?.text).toContain("cfs pool rebuild d2");
    await bed.unmount();
    await bed.mount();
    await bed.run({ command: "replace", drive: "d2", path: bed.newDisk("new") });
    await expect.poll(() => mail.subjects.slice(2), patiently).toEqual(["all is well"]);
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
