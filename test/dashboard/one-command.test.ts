/** Needs root and Chromium. From the one command for S3 to its buckets in a browser. */
import { join } from "node:path";
import { expect, test } from "vitest";
import type { ClientListReply } from "@cfs/api";
import { isChildSession } from "@cfs/session/server";
import { freePort } from "@cfs/testkit";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { expectText, openBrowser, openTab } from "../insight/browser.ts";
import { patiently } from "../nfs/site.ts";
import { firstKey, get, HostedSite, put } from "../s3/hosted-site.ts";
import { send } from "../s3/site.ts";
import { whySkipped } from "../settings.ts";
import { inspect, visit } from "./desk.ts";
import { TransferPanel } from "./transfer-panel.ts";

test.skipIf(whySkipped("the dashboard") !== null)(
  "the printed link leads to buckets, sizes and objects",
  { timeout: 600_000 },
  async () => {
    await buildDashboard();
    await using site = new HostedSite();
    site.env["CFS_S3_USER"] = "1000";
    site.address = `127.0.0.1:${await freePort()}`;
    const port = await freePort();
    // The page must find the server again after its crash.
    const http = ["--http", `127.0.0.1:${await freePort()}`];
    const server = await site.start(
      ["server", "start", "--data", join(site.base, "new/d1"), "--listen", site.address, "--s3", `${port}`, ...http],
      port,
    );
    await expect.poll(() => server.output, patiently).toContain("signs in once");
    const { page, troubles } = await openTab(await openBrowser(), /console\) is at (\S+)/.exec(server.output)?.[1] ?? "");
    const panel = new TransferPanel(page);
    await put(server, "large", "x".repeat(3 << 20));
    await visit(page, "Buckets");
    await expectText(page, "Buckets", /box\s+3.00 MiB/);
    await expectText(page, "Connect an S3 client", new RegExp(`is at \\S+:${port}[^]*cfs admin key create`));
    await inspect(page, "bucket-sizes");

    await site.admin("bucket set box --versioning on");
    await put(server, "note", "first");
    await page.getByRole("link", { name: "box", exact: true }).click();
    await panel.choose({ note: "second" }, "text/plain");
    await panel.press("Replace note");
    await panel.finish();
    expect(await send(server, firstKey, { path: "/box/note" })).toMatchObject({
      text: "second",
      headers: { "content-type": "text/plain" },
    });
    const versions = await send(server, firstKey, { path: "/box", query: { versions: "", prefix: "note" } });
    expect(versions.text.match(/<Size>\d+/g)).toEqual(["<Size>6", "<Size>5"]);

    await site.admin("snapshot create /buckets --name monday");
    await put(server, "note", "third");
    await panel.goTo("/buckets/box", "monday");
    expect(String((await panel.download("/buckets/box/note from monday")).bytes)).toBe("second");

    // Neither ciphertext goes out as content, nor plain text in where the bucket demands a key.
    await site.admin("kms create photos");
    const rule = "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>photos</KMSMasterKeyID>";
    const body = `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>${rule}</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`;
    expect((await send(server, firstKey, { method: "PUT", path: "/box", query: { encryption: "" }, body })).status).toBe(200);
    await put(server, "secret", "text");
    await panel.goTo("/buckets/box");
    await panel.press("Download /buckets/box/secret");
    await panel.finish("This object is encrypted");
    await panel.choose({ denied: "text" });
    await panel.finish("This bucket encrypts its objects");
    await send(server, firstKey, { method: "DELETE", path: "/box", query: { encryption: "" } });

    const deny = { Effect: "Deny", Principal: "*", Action: "s3:PutObject", Resource: "arn:aws:s3:::box/*" };
    await send(server, firstKey, { method: "PUT", path: "/box", query: { policy: "" }, body: JSON.stringify({ Statement: [deny] }) });
    await panel.choose({ denied: "text" });
    await panel.finish(/1 failed[^]*(policy|Access)/);
    expect([await get(server, "denied"), troubles]).toEqual(["NoSuchKey", []]);

    await send(server, firstKey, { method: "DELETE", path: "/box", query: { policy: "" } });
    const pieces = await panel.holdPieces();
    await panel.choose({ note: "x".repeat(1 << 20) });
    await panel.press("Replace note");
    await pieces.whenHeld;
    // A snapshot makes the server have the unnamed file, for which it keeps the session.
    await site.admin("snapshot create /buckets --name tuesday");
    await server.crash();
    await pieces.release();
    await expect.poll(() => get(server, "note"), patiently).toBe("third");
    await page.getByText("1 upload did not finish").waitFor({ timeout: 60_000 });
    // The children of the server have died with it, so nobody must be asked to evict them.
    const left = (await site.admin<ClientListReply>("client list")).clients.filter(({ isConnected }) => !isConnected);
    expect(new Set(left.map(({ clientId }) => isChildSession(clientId)))).toEqual(new Set([true]));
    expect(await site.cfs("admin", "client", "evict", left[0]?.clientId ?? "", "--server", site.address)).toMatch(
      /^the mount \S.* was evicted/,
    );
    expect(await server.stop()).toBe(0);
  },
);
