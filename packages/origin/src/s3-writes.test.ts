/** The SDK repeats requests by itself, and write-back must hear of that. */
import { systemClock } from "@cfs/core";
import { MockBucket } from "@cfs/object-store/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { newCounts } from "./bucket.ts";
import { S3Bucket } from "./s3-bucket.ts";

test.for([false, true])("a change reports whether it was sent twice: %s", async (isMute) => {
  using mock = await MockBucket.start();
  for (const [name, value] of Object.entries(MockBucket.env)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  const bucket = new S3Bucket(systemClock(), { url: "s3://bucket", endpoint: mock.endpoint, region: "", profile: "" }, newCounts(), true);
  onTestFinished(() => bucket.close());
  mock.isWritable = true;
  const repeated = [];
  const next = async (what) => {
    const oldEtag = (await bucket.head("k"))?.etag ?? "";
    const faults = isMute ? ["mute"] : [];
    mock.faultOf = () => faults.pop() ?? null;
    return { key: "k", oldEtag, token: "t", onRepeat: () => repeated.push(what) };
  };
  await bucket.writes.put(await next("put"), Buffer.from("a"));
  const upload = await bucket.writes.begin({ key: "k", oldEtag: "", token: "t" });
  const part = await bucket.writes.putPart(upload, 1, Buffer.from("b"));
  await bucket.writes.complete({ ...upload, ...(await next("complete")) }, [part]);
  expect(mock.objects["k"].toString()).toBe("b");
  await bucket.writes.delete(await next("delete"));
  expect([mock.objects, repeated]).toEqual([{}, isMute ? ["put", "complete", "delete"] : []]);
});
