import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { ContentFile, framesOf } from "./content-file.ts";

test("wherever a file is cut or damaged, it yields exactly the whole commits before that place", async () => {
  const directory = mkdtempSync(`${tmpdir()}/cfs-content-`);
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const frames = (seq: number, ...texts: string[]): Buffer[] =>
    framesOf(
      "ab".repeat(16),
      seq,
      texts.map((text) => Buffer.from(text)),
    );
  const file = new ContentFile(`${directory}/content`);
  await file.rewrite(frames(1, "a", "b"));
  const firstBytes = readFileSync(file.path).length;
  await file.append(frames(2, "c", "d"));
  const whole = readFileSync(file.path);
  const read = async (bytes: Uint8Array): Promise<string> => {
    rmSync(file.path);
    writeFileSync(file.path, bytes);
    let text = "";
    await file.scan();
    if (file.seq > 0) await file.load((chunk) => (text += Buffer.from(chunk).toString()));
    return text;
  };
  expect(await read(whole)).toBe("abcd");
  for (const [at, byte] of whole.entries())
    for (const bytes of [whole.subarray(0, at), whole.with(at, byte ^ 1)]) expect(await read(bytes)).toBe(at < firstBytes ? "" : "ab");
});

test("a commit keeps the bytes of release 0.1.0", () => {
  expect(Buffer.concat(framesOf("ab".repeat(16), 300, [Buffer.from("a"), Buffer.from("bc")])).toString("hex")).toMatchInlineSnapshot(
    `"7d38cac101000000abababababababababababababababab2c01000000000000611b20f53902000000abababababababababababababababab2c010000000001006263"`,
  );
});
