import { expect, test } from "vitest";
import { firstUseOf, hostedOptions, parseHostedListen } from "./hosted-options.ts";

const key = { CFS_S3_ACCESS_KEY: "admin", CFS_S3_SECRET_KEY: "very-secret" };

test("an address needs a port, so that a bucket without s3:// serves nothing", () => {
  expect(["9001", "[::1]:9002"].map(parseHostedListen)).toEqual([
    { host: "127.0.0.1", port: 9001 },
    { host: "::1", port: 9002 },
  ]);
  for (const text of ["backup", "backup/2026", "http://a:9000", ""]) expect(() => parseHostedListen(text)).toThrow("no address");
  expect(() => hostedOptions(undefined, { s3TlsKey: "/k" }, {})).toThrow("need --s3");
  expect(() => hostedOptions(parseHostedListen("1"), { s3TlsKey: "/k" }, {})).toThrow("needs both");
});

test("variables may be empty, or come from a file of Windows", () => {
  const first = firstUseOf({ ...key, CFS_S3_ACCESS_KEY: "admin\r", CFS_S3_BUCKET: "", CFS_S3_SECRET_KEY_FILE: "", CFS_S3_USER: "5:6" });
  expect(first).toEqual({ key: { accessKey: "admin", secretKey: "very-secret" }, bucket: null, uid: 5, gid: 6 });
});

test.for([
  ["CFS_S3_ACCESS_KEY", ""],
  ["CFS_S3_ACCESS_KEY", "very-secret/"],
  ["CFS_S3_ACCESS_KEY", "CFSN4QZ7RW2KD5XH3TBM"],
  ["CFS_S3_SECRET_KEY", "short"],
  ["CFS_S3_SECRET_KEY_FILE", "/both"],
  ["CFS_S3_BUCKET", "Photos"],
  ["CFS_S3_USER", "alice"],
  ["CFS_S3_USER", "1:4294967295"],
] as const)("%s=%s is refused by its name, and no secret is shown", ([name, value]) => {
  expect(() => firstUseOf({ ...key, [name]: value })).toThrow(new RegExp(`^(?!.*very-secret).*${name}`));
});
