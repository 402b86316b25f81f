/** The container image. Needs root, FUSE, micromamba, mmdebstrap, skopeo and Debian's mirror. */
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { buildInto, must, root, timeout, unpackImage } from "./image-archive.ts";

const architecture = process.arch === "x64" ? "amd64" : "arm64";
let out = "";
let configuration: unknown;

describe.skipIf(whySkipped("the image") !== null)("the image", { timeout }, () => {
  beforeAll(async () => {
    out = mkdtempSync(join(tmpdir(), "cfs-image-"));
    await buildInto(out, "image");
    configuration = await unpackImage(out, architecture);
  }, timeout);
  afterAll(() => rmSync(out, { recursive: true, force: true }));

  test("starts cfs as its own user, and has no program that gains rights", async () => {
    expect(configuration).toMatchObject({ architecture, os: "linux", config: { User: "9400:9400", Entrypoint: ["cfs"] } });
    expect(await must(out, "chroot", architecture, "id", "cfs")).toBe("uid=9400(cfs) gid=9400(cfs) groups=9400(cfs)\n");
    expect(await must(out, "find", architecture, "-type", "f", "-perm", "/6022")).toBe("");
    expect(await must(out, "openssl", "x509", "-noout", "-subject", "-in", `${architecture}/etc/ssl/certs/ca-certificates.crt`)).toMatch(
      /^subject/,
    );
  });

  test("has no trace of the machine that built it", async () => {
    const traces = [root, out, join(homedir(), ".cargo")].flatMap((text) => ["-e", text]);
    expect(await run("grep", ["-rlF", ...traces, architecture], { cwd: out, timeoutMs: timeout })).toMatchObject({ code: 1, stdout: "" });
    expect(await must(out, "ls", `${architecture}/etc`)).not.toMatch(/^(resolv.conf|hostname|apt)$/m);
  });

  test("serves and mounts", async () => {
    mkdirSync(join(out, architecture, "media"));
    copyFileSync(join(import.meta.dirname, "image.sh"), join(out, architecture, "tmp/image.sh"));
    expect(await must(out, "bash", join(import.meta.dirname, "in-root.sh"), architecture, "/tmp/image.sh")).toContain("/mnt/file: OK");
  });
});
