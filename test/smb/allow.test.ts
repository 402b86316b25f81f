/** Samba itself judges which addresses `--allow` lets in. Needs testparm. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { configText, gatewaySections } from "../../packages/smb/src/samba-config.ts";

const share = { name: "team", isReadOnly: false, mustEncrypt: false, hasOplocks: false, mountpoint: "/" };
const served = { ...share, listen: { host: "::", port: 445 }, guest: null, kerberos: null, module: null, isVerbose: false };

test.for<[string, string[], string[]]>([
  ["2001:db8::7/128", ["2001:db8::7", "::1", "127.0.0.1"], ["2001:db8::6", "fd00::7", "192.0.2.7"]],
  ["2001:db8::/100", ["2001:db8::fff:ffff"], ["2001:db8::1000:0", "fd00::"]],
  ["2001:DB8:0:0::0007", ["2001:db8::7"], ["2001:db8::70"]],
  ["2001:db8:1::9/048", ["2001:db8:1:2::3"], ["2001:db8:2::"]],
  ["::/0", ["fd00::1"], ["192.0.2.7"]],
  ["192.0.2.9/024", ["192.0.2.200"], ["192.0.3.9", "10.0.0.0", "fd00::1"]],
  ["10.0.0.0/08", ["10.9.9.9"], ["11.0.0.1"]],
  ["192.0.2.7", ["192.0.2.7"], ["192.0.2.70"]],
  ["::ffff:192.0.2.0/120", ["192.0.2.7", "::ffff:192.0.2.7"], ["192.0.3.7", "fd00::1"]],
  ["0.0.0.0/0", ["192.0.2.7"], ["fd00::1"]],
])("--allow %s", async ([network, inside, outside]) => {
  const directory = mkdtempSync(join(tmpdir(), "cfs-allow-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "smb.conf");
  writeFileSync(path, configText(gatewaySections({}, { ...served, allow: [network] })));
  const allowed = [];
  for (const address of [...inside, ...outside]) {
    const { stdout, stderr } = await run("testparm", ["-s", path, "client", address], { timeoutMs: 60_000 });
    if (/^Allow connection .* to team$/m.test(stdout + stderr)) allowed.push(address);
  }
  expect(allowed).toEqual(inside);
});
