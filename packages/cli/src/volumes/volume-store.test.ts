import { homedir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { expect, test } from "vitest";
import { withVolumeOptions } from "./volume-store.ts";

function read(...words: string[]): unknown {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => {} });
  return withVolumeOptions(command).parse(words, { from: "user" }).opts();
}

test("sockets and buckets are read like all other input", () => {
  expect(read("--api=~/api.sock")).toMatchObject({ api: { path: join(homedir(), "api.sock") } });
  expect(read("--api", " 10811 ")).toMatchObject({ api: { host: "127.0.0.1", port: 10_811 } });
  expect(read("--s3", " S3://bucket/disks// ")).toMatchObject({ s3: "s3://bucket/disks" });
  const long = `s3://bucket/${"a".repeat(200)}/b`;
  expect(read("--s3", long)).toMatchObject({ s3: long });
  expect(() => read("--api=~nobody/api.sock")).toThrow("does not expand");
  expect(() => read("--s3", "bucket/disks")).toThrow("names no bucket");
  expect(() => read("--s3-endpoint", "localhost:9000")).toThrow("an endpoint is");
});
