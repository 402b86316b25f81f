/** Needs libfaketime. A lifecycle rule while the clocks of a real gateway and its server jump. */
import { join } from "node:path";
import type { TimeReply } from "@cfs/api";
import { sendWire, wireRequest } from "@cfs/s3/testing";
import { freePort, MovableClock } from "@cfs/testkit";
import { expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import { S3Site } from "./site.ts";

const jumpSec = 10 * 86_400;
const rule = (prefix: string, end: string): string =>
  `<Rule><Status>Enabled</Status><Filter><Prefix>${prefix}</Prefix></Filter><Expiration>${end}</Expiration></Rule>`;
/** A sweep takes them in this order. */
const rules = rule("data/", "<Days>2</Days>") + rule("tmp/", "<Date>2020-01-01T00:00:00Z</Date>");

test("an object expires only when an administrator has confirmed the time", async () => {
  await using site = new S3Site();
  const [serverClock, gatewayClock] = [new MovableClock(join(site.base, "clock1")), new MovableClock(join(site.base, "clock2"))];
  const variables = ({ env }: MovableClock): string[] => ["env", ...Object.entries(env).map((pair) => pair.join("="))];
  const [serverPort, port] = [await freePort(), await freePort()];
  site.address = `127.0.0.1:${serverPort}`;
  const drives = ["one", "two"].flatMap((name) => ["--data", site.directory(name)]);
  await site.start(["server", "start", ...drives, "--listen", site.address, "--no-index"], serverPort, variables(serverClock));
  const credentials = await site.key("--user 0");
  await site.start(["gateway", "s3", "--server", site.address, "--listen", `${port}`], port, variables(gatewayClock));
  let aheadSec = 0;
  const statusOf = async (method: string, path: string, query = {}, body = ""): Promise<number> => {
    const signing = { host: `127.0.0.1:${port}`, credentials, signingDate: new Date(Date.now() + aheadSec * 1000) };
    return (await sendWire(port, await wireRequest({ method, path, query, body }, signing))).status;
  };

  gatewayClock.setAhead((aheadSec = -jumpSec));
  await expect.poll(() => statusOf("PUT", "/bucket"), patiently).toBe(200);
  for (const key of ["data/new", "tmp/mark"]) expect(await statusOf("PUT", `/bucket/${key}`)).toBe(200);
  gatewayClock.setAhead((aheadSec = jumpSec));
  serverClock.setAhead(jumpSec);
  await expect.poll(async () => (await site.admin<TimeReply>("time show")).jumpMs / 1000, patiently).toBeCloseTo(jumpSec, -2);
  const setting = `<LifecycleConfiguration>${rules}</LifecycleConfiguration>`;
  await expect.poll(() => statusOf("PUT", "/bucket", { lifecycle: "" }, setting), patiently).toBe(200);
  await expect.poll(() => statusOf("HEAD", "/bucket/tmp/mark"), patiently).toBe(404);
  expect(await statusOf("HEAD", "/bucket/data/new")).toBe(200);
  const status = (await site.cfs("admin", "status", "--server", site.address)).replaceAll(/\s+/g, " ");
  expect(status).toMatch(/^server \S+ ok .*deleting by age waits.*cfs admin time confirm/);

  expect(await site.admin<TimeReply>("time confirm")).toMatchObject({ jumpMs: 0 });
  await expect.poll(() => statusOf("HEAD", "/bucket/data/new"), patiently).toBe(404);
});
