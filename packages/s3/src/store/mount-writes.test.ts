/** What S3 clients get of a file that a program on a mount edits, touches or appends to. */
import { MemoryServer } from "@cfs/testkit";
import { describe, expect, test, vi } from "vitest";
import { DirectGateway } from "../testing/direct-gateway.ts";
import { Bucket, FeatureBed } from "../testing/feature-bed.ts";
import { superuser } from "./walk.ts";

describe("a growing file", () => {
  const text = "0123456789abcdef".repeat(400_000);

  async function start(origin: string): Promise<DirectGateway> {
    const gateway = await new DirectGateway(new MemoryServer()).prepare();
    if (origin === "uploaded") await gateway.put("log", text);
    else await gateway.make("box/log").then(() => gateway.write("box/log", text));
    return gateway;
  }

  async function append(gateway: DirectGateway): Promise<void> {
    await gateway.write("box/log", "more", (await gateway.stat("box/log")).sizeBytes);
  }

  test.for(["uploaded", "written"])("that was %s is downloaded as it was, also in a range", async (origin) => {
    for (const [range, expected] of [
      ["bytes=0-", text],
      ["bytes=7-3000006", text.slice(7, 3_000_007)],
    ] as const) {
      const gateway = await start(origin);
      const reply = await gateway.get("log", { headers: { range }, onPiece: () => append(gateway) });
      expect([reply.code, reply.text === expected]).toEqual([null, true]);
      expect([gateway.store.heldBytes, gateway.vfs.holdings.openFiles]).toEqual([0, 0]);
    }
  });

  test.for(["uploaded", "written"])("that was %s is never downloaded as a mix with a longer one", async (origin) => {
    const gateway = await start(origin);
    let rewriting: Promise<void> | undefined;
    const onPiece = (): Promise<void> => (rewriting ??= gateway.write("box/log", "x".repeat(text.length + 1)));
    expect([(await gateway.get("log", { onPiece })).status, gateway.store.heldBytes]).toEqual([503, 0]);
  });

  test.for(["uploaded", "written"])("that was %s is copied, unless the copied bytes change too", async (origin) => {
    for (const isEdited of [false, true]) {
      const gateway = await start(origin);
      const copyRange = gateway.vfs.copyRange.bind(gateway.vfs);
      vi.spyOn(gateway.vfs, "copyRange").mockImplementation(async (...values) => {
        const count = await copyRange(...values);
        if (isEdited) await gateway.write("box/log", "!");
        await append(gateway);
        return count;
      });
      const { status } = await gateway.call("CopyObject", { key: "copy", headers: { "x-amz-copy-source": "box/log" } });
      expect([status, (await gateway.get("copy")).text === text]).toEqual(isEdited ? [503, false] : [200, true]);
    }
  });
});

describe("what an uploader has said of its bytes", () => {
  const Key = "k";
  const labels = { ContentType: "text/x", ContentEncoding: "br", Metadata: { mtime: "1" } };

  async function touch(bed: FeatureBed, sec: number): Promise<void> {
    await bed.gateway.vfs.setAttributes((await bed.find(Key))!, { mtime: { sec, nsec: 0 }, mode: 0o600 }, superuser);
  }

  async function said(bed: FeatureBed, key: string = Key): Promise<unknown[]> {
    const { ContentType, ContentEncoding, Metadata } = await bed.s3.headObject({ Bucket, Key: key });
    return [ContentType, ContentEncoding, Metadata];
  }

  test.for(["new", "longer"])("goes when the file becomes '%s', also from a copy", async (edited) => {
    await using bed = await FeatureBed.start("versions");
    const { VersionId } = await bed.s3.putObject({ Bucket, Key, Body: "old", ...labels });
    await bed.writeFile(Key, edited);
    await bed.s3.copyObject({ Bucket, Key: "copy", CopySource: "box/k" });
    for (const key of [Key, "copy"]) expect(await said(bed, key)).toEqual(["text/x", undefined, {}]);
    expect([await bed.get(Key, VersionId), await bed.get(Key, "null")]).toEqual(["NoSuchVersion", edited]);
  });

  test.for(["whole", "in parts"])("outlives touch and chmod of an object that came %s, as its version id does", async (how) => {
    await using bed = await FeatureBed.start("versions");
    const { s3 } = bed;
    const Body = "x".repeat(5 << 20);
    const inParts = async () => {
      const { UploadId } = await s3.createMultipartUpload({ Bucket, Key, ...labels });
      const part = async (PartNumber: number) => ({
        PartNumber,
        ETag: (await s3.uploadPart({ Bucket, Key, UploadId, PartNumber, Body })).ETag,
      });
      return s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts: [await part(1), await part(2)] } });
    };
    const { VersionId } = await (how === "whole" ? s3.putObject({ Bucket, Key, Body, ...labels }) : inParts());
    await touch(bed, 1);
    const [listed] = (await s3.listObjectVersions({ Bucket })).Versions ?? [];
    const reads = vi.spyOn(bed.gateway.vfs, "read");
    expect([listed?.VersionId, await said(bed), reads.mock.calls.length]).toEqual([VersionId, Object.values(labels), 0]);
    await touch(bed, 2);
    expect(await s3.headObject({ Bucket, Key, VersionId })).toMatchObject({ VersionId, ...labels });
    await touch(bed, 3);
    await bed.put(Key, "next");
    expect((await bed.get(Key, VersionId)).slice(0, 3)).toBe("xxx");
  });
});
