/**
 * Needs root, /dev/fuse and Python. Each test shows why no mount can cure an entry of "What only
 * the kernel can cure" in the manual. If a new kernel fails one, that entry may have become
 * curable.
 */
import { mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "@cfs/testkit";
import { describe, expect, onTestFinished, test } from "vitest";
import { whySkipped } from "../settings.ts";

describe.skipIf(whySkipped("the limits of the kernel") !== null)("Linux", () => {
  test.each([
    ["ends sendfile at its own size, without a request", "old_end"],
    ["lets no message lower a size, and ignores a short READ after an invalidation", "new_end"],
    ["chooses the offset of an append before any request", "offset"],
    ["does not say that an append has further parts", "split"],
    ["does not pass RWF_APPEND on", "flagged"],
    ["sends an ftruncate after a direct write from a bad address", "failed"],
    ["serves cached pages without a time limit", "unasked"],
  ])("%s", async (_what, name) => {
    const top = mkdtempSync(join(tmpdir(), "cfs-kernel-limits-"));
    onTestFinished(() => rmdirSync(top));
    const { stdout, stderr } = await run("python3", [join(import.meta.dirname, "src/kernel-limits.py"), name, top]);
    expect(stdout + stderr).toBe("right\n");
  });
});
