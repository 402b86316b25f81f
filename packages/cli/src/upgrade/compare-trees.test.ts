import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { compareTrees } from "./compare-trees.ts";

const makeTree = String.raw`mkdir d; echo one > d/a; echo one > d/b; ln d/a c; ln d/b e; ln -s x link; echo name > $'\xe9'
truncate -s 1T sparse; echo data | dd of=sparse bs=1G seek=5 conv=notrunc status=none`;
const sameTimes = "find . -exec touch -h -d @1 {} +";

test.each([
  ["true", []],
  [String.raw`echo Name > $'\xe9'`, ["/\uFFFD: different content"]],
  ["echo x | dd of=sparse bs=1G seek=900 conv=notrunc status=none", ["/sparse: different content"]],
  ["rm sparse; truncate -s 1T sparse", ["/sparse: different content"]],
  ["truncate -s 1 sparse", ["/sparse: different size"]],
  ["mv link d", ["/d/link: only in the copy", "/link: missing in the copy"]],
  ["ln -sfn y link", ["/link: different target"]],
  ["ln -f d/a x; ln -f d/b c; mv x e", ["/d/a: different hard links", "/d/b: different hard links"]],
  ["chmod +t d", ["/d: different type or mode"]],
  ["setfattr -n user.a -v b .", ["/.: different extended attributes or ACL"]],
  ["setfacl -d -m u:5:r d", ["/d: different extended attributes or ACL"]],
  [`${sameTimes}; touch -d @1.000000001 d; exit`, ["/d: different modification time"]],
])("after `%s` the differences are %j", async (change, expected) => {
  const base = mkdtempSync(join(tmpdir(), "cfs-compare-"));
  onTestFinished(() => rmSync(base, { recursive: true }));
  const text = `mkdir old new; cd old; ${makeTree}; ${sameTimes}; cd ../new; ${makeTree}; ${change}; ${sameTimes}`;
  execFileSync("bash", ["-ec", text], { cwd: base, timeout: 60_000 });
  let doneBytes = 0;
  const options = { signal: new AbortController().signal, onProgress: (bytes: number) => (doneBytes = bytes) };
  const { differences, differenceCount, entryCount } = await compareTrees(join(base, "old"), join(base, "new"), options);
  expect([differences.toSorted(), differenceCount, entryCount]).toEqual([expected, expected.length, 8]);
  expect(doneBytes).toBeGreaterThan(2 ** 40);
});
