import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { openExisting, WriteAheadLog } from "./write-ahead-log.ts";

test("the log keeps the bytes of release 0.1.0, and tells damage from a torn end", async () => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const log = await WriteAheadLog.create({ io, random: { ...seededRandom(1), bytes: (target) => target.fill(7) } }, "/log", ["a"]);
  const syncedBytes = log.sizeBytes;
  await log.append("é", Buffer.from("data"));
  const whole = Buffer.alloc(log.sizeBytes);
  await log.read(0, whole);
  expect(whole.toString("hex")).toMatchInlineSnapshot(
    `"6366732d77616c31070707072f0000000000cf28bc1b4e54525951029d2b03000000000000000000000000002261224e545259085c978c04000000040000002f000000000022c3a92264617461"`,
  );
  const file = await io.open("/log", openExisting);
  const read = async (bytes: Uint8Array): Promise<string> => {
    await io.truncate(file, 0);
    await io.write(file, [bytes], 0);
    let text = "";
    await (await WriteAheadLog.open<string>(io, "/log", (entry) => (text += entry))).close();
    return text;
  };
  expect(await read(whole)).toBe("aé");
  for (const [at, byte] of whole.entries())
    for (const bytes of [whole.subarray(0, at), whole.with(at, byte ^ 1)])
      expect(await read(bytes).catch(String)).toMatch(at < syncedBytes ? /is damaged/ : /^a$/);
});
