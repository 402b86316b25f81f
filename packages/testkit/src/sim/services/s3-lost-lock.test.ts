/** A gateway is silent in the middle of a change, while another one puts a hold on that version. */
import { systemRandom } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { Crowd } from "../mount/crowd.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { PathShell } from "../mount/path-shell.ts";
import { S3Door } from "./s3-door.ts";

function doorOf(mounted: Mounted): S3Door {
  mounted.vfs.conflicts.isRepeated = () => true;
  return new S3Door({ mounted, clock: new ManualClock(), random: systemRandom(), tenant: null, bucket: "box" });
}

/** The first call that changes something in each request. */
const steps = { "deletes an old version": "unlink", "deletes the latest version": "swap", "ends a retention": "setXattr" } as const;
const cases = Object.entries(steps).flatMap(([what, step]) => ["before", "after"].map((when) => [what, when, step] as const));

test.each(cases)("a gateway that %s, and is cut off %s its change, keeps a new hold", async (_what, when, step) => {
  const crowd = new Crowd(1, false, [1]);
  crowd.wires.delayMeanUs = 300;
  await crowd.start();
  const [mount, other] = crowd.mounted as [Mounted, Mounted];
  const [far, near] = [doorOf(mount), doorOf(other)];
  const call = (...args: Parameters<S3Door["call"]>) => crowd.finish(near.call(...args));
  const put = async (text: string) => (await call("PUT", "PutObject", { key: "k", body: Buffer.from(text) })).headers["x-amz-version-id"];
  await call("PUT", "CreateBucket", { headers: { "x-amz-bucket-object-lock-enabled": "true" } });
  const version = { key: "k", query: { versionId: String(await put("held")) } };
  const hold = (status: string) =>
    call("PUT", "PutObjectLegalHold", { ...version, body: Buffer.from(`<LegalHold><Status>${status}</Status></LegalHold>`) });
  await hold("OFF");
  if (step === "unlink") await put("newer");

  const [isCutOff, isBack] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const owner = (step === "swap" ? mount.vfs.swaps : mount.vfs) as unknown as Record<typeof step, (...args: unknown[]) => unknown>;
  const change = owner[step].bind(owner);
  // With the leases of all files, the change needs no server, and so becomes a late one.
  const shell = new PathShell(mount.vfs);
  const paths = await crowd.finish(shell.tree());
  for (const path of Object.keys(paths)) await crowd.finish(shell.change(path.replace(/\/$/, ""), { uid: 0 }));
  await crowd.finish(mount.vfs.syncAll());
  vi.spyOn(owner, step).mockImplementationOnce(async (...args) => {
    crowd.cutOff(mount);
    isCutOff.resolve();
    if (when === "before") await isBack.promise;
    return change(...args);
  });
  const request =
    step === "setXattr"
      ? far.call("PUT", "PutObjectRetention", { ...version, body: Buffer.from("<Retention></Retention>") })
      : far.call("DELETE", "DeleteObject", version);
  const outcome = request.catch((reason: unknown) => reason);
  await crowd.finish(isCutOff.promise);
  await hold("ON");
  crowd.cutOff(null);
  await crowd.finish(mount.vfs.statistics());
  isBack.resolve();

  const answer = await crowd.finish(outcome);
  expect((await call("GET", "GetObject", version)).body.toString()).toBe("held");
  expect((await call("GET", "GetObjectLegalHold", version)).body.toString()).toContain("ON");
  expect(answer).toMatchObject({ code: "AGAIN" });
  await expect(crowd.finish(far.call("DELETE", "DeleteObject", version))).rejects.toMatchObject({ code: "NOT_PERMITTED" });
  await crowd.finish(far.call("PUT", "PutObject", { key: "k", body: Buffer.from("later") }));
});
