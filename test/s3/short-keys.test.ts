/** AssumeRoleWithWebIdentity with the SDK of AWS, on real gateways. Needs root and /dev/fuse. */
import { chmodSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { GetObjectCommand, S3 } from "@aws-sdk/client-s3";
import { STS } from "@aws-sdk/client-sts";
import type { AssumeRoleWithWebIdentityRequest } from "@aws-sdk/client-sts";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";
import { adminService } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, callUnary, clusterSecurity } from "@cfs/rpc";
import { CredentialStore } from "@cfs/trust";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { TestProvider } from "../dashboard/provider.ts";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";
import { S3Site } from "./site.ts";

type Key = Record<"accessKeyId" | "secretAccessKey" | "sessionToken", string>;

const owner = new AsyncDisposableStack();
const ann = { sub: "id-ann", preferred_username: "ann", groups: ["analysts"] };
const arnOf = (rule: string): string => `arn:aws:iam::000000000000:role/${rule}`;
const urlOf = ({ port }: Service): string => `http://127.0.0.1:${port}`;
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "ok",
    (error: unknown) => (error as { Code?: string }).Code ?? String(error),
  );
let site: S3Site;
let provider: TestProvider;
let shared: Service;
let ofTenant: Service;
let mountpoint: string;

function s3(gateway: Service, credentials: Key): S3 {
  const client = new S3({ endpoint: urlOf(gateway), region: "us-east-1", forcePathStyle: true, maxAttempts: 1, credentials });
  return owner.adopt(client, () => client.destroy());
}

async function assume(
  rule: string,
  claims: object = {},
  more: Partial<AssumeRoleWithWebIdentityRequest> = {},
  gateway: Service = shared,
): Promise<Key> {
  const client = new STS({
    endpoint: urlOf(gateway),
    region: "us-east-1",
    maxAttempts: 1,
    credentials: { accessKeyId: "none", secretAccessKey: "none" },
  });
  const request = { RoleArn: arnOf(rule), RoleSessionName: "job", WebIdentityToken: provider.token({ ...ann, ...claims }), ...more };
  const { Credentials: got } = await client.assumeRoleWithWebIdentity(request).finally(() => client.destroy());
  return { accessKeyId: got?.AccessKeyId ?? "", secretAccessKey: got?.SecretAccessKey ?? "", sessionToken: got?.SessionToken ?? "" };
}

const listing = (key: Key, gateway: Service = shared): Promise<string> => codeOf(s3(gateway, key).listBuckets());
const expectEnd = (key: Key): Promise<void> => expect.poll(() => listing(key), patiently).toBe("InvalidAccessKeyId");

describe.skipIf(whySkipped("short keys") !== null)("short keys", () => {
  beforeAll(async () => {
    site = owner.use(new S3Site());
    provider = owner.use(await TestProvider.start({ accounts: {}, dashboards: ["http://127.0.0.1:1"] }));
    await site.cluster(["--shards", "1"]);
    mountpoint = await site.mount();
    chmodSync(site.directory("mnt/a/s3/data"), 0o777);
    await site.admin("tenant create a --path /a");
    await site.admin(`login-provider set ${provider.flags.join(" ")} --map admins=admin`);
    const { token } = await site.admin<{ token: string }>("token create --client --grant root --tenant a");
    [shared, ofTenant] = await Promise.all([
      site.s3(["--root", "/s3"]),
      site.s3(["--root", "/s3", "--token", token], site.directory("tenant")),
    ]);
    await site.admin("key rule set read --for-group analysts --user 0 --read-only");
    await site.admin("key rule set team --for-group analysts --user 2000 --group 3000 --tenant a");
  });
  afterAll(() => owner.disposeAsync());

  test("act as the user of their rule, at once on another gateway, also presigned", async () => {
    const key = await assume("team");
    const object = { Bucket: "data", Key: "one" };
    await s3(ofTenant, key).putObject({ ...object, Body: "text" });
    expect(statSync(join(mountpoint, "a/s3/data/one"))).toMatchObject({ uid: 2000, gid: 3000 });
    expect(await (await fetch(await getSignedUrl(s3(shared, key), new GetObjectCommand(object)))).text()).toBe("text");
    expect(await listing({ ...key, sessionToken: "" })).toBe("InvalidAccessKeyId");
    const audit = readFileSync(join(site.base, "drive/audit.log"), "utf8");
    expect(audit).toMatch(new RegExp(`ann \\[subject id-ann\\].*get short key.*${key.accessKeyId}`));
    expect(audit + shared.log).not.toContain(key.secretAccessKey);
  });

  test("obey --read-only, and the gateway of a tenant has only its own rules", async () => {
    const key = await assume("read");
    expect(await listing(key)).toBe("ok");
    expect(await codeOf(s3(shared, key).createBucket({ Bucket: "new" }))).toBe("AccessDenied");
    expect(await listing(key, ofTenant)).toBe("InvalidAccessKeyId");
    expect(await codeOf(assume("read", {}, {}, ofTenant))).toBe("AccessDenied");
    expect(await listing(await assume("team", {}, {}, ofTenant))).toBe("ok");
  });

  test.each([
    ["a role without a rule", { groups: ["admins"] }, {}, "AccessDenied"],
    ["another audience", { aud: "other" }, {}, "InvalidIdentityToken"],
    ["another issuer", { iss: "other" }, {}, "InvalidIdentityToken"],
    ["an old token", { exp: 1_000 }, {}, "ExpiredTokenException"],
    ["a broken token", {}, { WebIdentityToken: "a.b.c" }, "InvalidIdentityToken"],
    ["a policy", {}, { Policy: "{}" }, "ValidationError"],
    ["a managed policy", {}, { PolicyArns: [{ arn: "x" }] }, "ValidationError"],
    ["more than 12 hours", {}, { DurationSeconds: 43_201 }, "ValidationError"],
  ])("are refused for %s", async (_what, claims, more, code) => {
    expect(await codeOf(assume("read", claims, more))).toBe(code);
  });

  test("come by a query, and by the token file of an SDK", async () => {
    const query = new URLSearchParams({ Action: "AssumeRoleWithWebIdentity", RoleArn: "team", WebIdentityToken: provider.token(ann) });
    for (const method of ["GET", "POST"])
      expect(await (await fetch(`${urlOf(shared)}/?${query}`, { method })).text()).toContain("<SessionToken>");
    const file = join(site.base, "token");
    writeFileSync(file, `${provider.token(ann)}\n`);
    const place = [`HOME=${site.base}`, `AWS_ENDPOINT_URL=${urlOf(shared)}`, "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true"];
    const role = [`AWS_ROLE_ARN=${arnOf("team")}`, `AWS_WEB_IDENTITY_TOKEN_FILE=${file}`];
    const script = 'new (require("@aws-sdk/client-s3").S3)().listBuckets().then(({ Buckets }) => console.log(Buckets[0].Name))';
    expect(await site.must("-i", ...place, ...role, process.execPath, "-e", script)).toBe("data\n");
  });

  test("are unknown to a gateway that asks as 0.2.0 does", async () => {
    const clock = systemClock();
    const own = new CredentialStore(site.base).all()[0] ?? expect.unreachable();
    const parts = { clock, security: clusterSecurity(clock, own.clusterId, own) };
    expect((await callUnary(parts, addressOf(site.address), adminService.keyFetch, { version: "" }, { timeoutMs: 60_000 })).keys).toEqual(
      [],
    );
  });

  test("go to the subjects of an issuer, and end with it", async () => {
    await site.admin(`issuer set k8s --url ${provider.issuer} --audience pods`);
    await site.admin("key rule set ci --issuer k8s --for-subject ci:* --user 0");
    const key = await assume("ci", { aud: "pods", sub: "ci:build" });
    expect(await listing(key)).toBe("ok");
    expect(await codeOf(assume("ci", { aud: "pods", sub: "web:front" }))).toBe("AccessDenied");
    await site.admin("issuer remove k8s");
    await expectEnd(key);
  });

  test("end with their person, their rule and their tenant", async () => {
    const bob = { sub: "id-bob", iat: 1_000 };
    const [ofBob, read, team] = await Promise.all([assume("read", bob), assume("read"), assume("team")]);
    await site.admin("person revoke --subject id-bob");
    await expectEnd(ofBob);
    expect(await codeOf(assume("read", bob))).toBe("AccessDenied");
    expect(await listing(read)).toBe("ok");
    await site.admin("key rule remove read");
    await expectEnd(read);
    await ofTenant.stop();
    await site.admin("tenant remove a");
    await expectEnd(team);
  });
});
