import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { type NoticeFlags, noticeRequest } from "./notice-flags.ts";

const request = (flags: NoticeFlags): Promise<unknown> => noticeRequest("ops", flags, new AbortController().signal);

test("secrets come from files as PowerShell writes them, and recipients from lists", async () => {
  const folder = mkdtempSync(`${tmpdir()}/cfs-notify-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = `${folder}/secret`;
  writeFileSync(file, "\ufeffa sécret \r\n", "utf16le");
  expect(await request({ heartbeatFile: file })).toMatchObject({ kind: "heartbeat", key: { url: "a sécret" } });
  const mail = await request({ mail: ["a,b;", "c"], smtp: "s", passwordFile: file });
  expect(mail).toMatchObject({ kind: "mail", to: ["a", "b", "c"], key: { password: "a sécret" } });
});

test.each<[NoticeFlags, string]>([
  [{}, "give one of"],
  [{ webhook: "w", heartbeat: "h" }, "give one of"],
  [{ mail: ["a"] }, "need each other"],
  [{ heartbeat: "h", format: "slack" }, "only for a webhook"],
  [{ webhookFile: "-", passwordFile: "-" }, "only one secret"],
  [{ webhookFile: "/dev/null" }, "has no URL"],
])("%j is refused", async (flags, cause) => {
  await expect(request(flags)).rejects.toThrow(cause);
});
