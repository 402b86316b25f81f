/** Uploads by a browser's form, and their policies. */
import { createHmac } from "node:crypto";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { timestampOf } from "../auth/signer.ts";
import { MapService } from "../testing/map-service.ts";
import { type RawResponse, sdkSigner } from "../testing/signed-requests.ts";
import { TestGateway } from "../testing/test-gateway.ts";

const service = new MapService();
let gateway: TestGateway;
beforeAll(async () => void (gateway = await TestGateway.start({ service: () => service })));
beforeEach(() => service.objects.clear());
afterAll(() => gateway[Symbol.asyncDispose]());

type Fields = Readonly<Record<string, string>>;

async function signedFields(conditions: readonly unknown[] = [], expiration = "2999-01-01T00:00:00.000Z"): Promise<Fields> {
  const signingDate = new Date();
  const date = timestampOf(signingDate.getTime());
  const credential = `${gateway.credentials.accessKeyId}/${date.slice(0, 8)}/us-east-1/s3/aws4_request`;
  const own = { "X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Credential": credential, "X-Amz-Date": date };
  const fixed = [{ bucket: "b" }, ["starts-with", "$key", "up/"], ...Object.entries(own).map(([name, value]) => ({ [name]: value }))];
  const Policy = Buffer.from(JSON.stringify({ expiration, conditions: [...fixed, ...conditions] })).toString("base64");
  return { key: "up/${filename}", ...own, Policy, "X-Amz-Signature": await sdkSigner(gateway.credentials).sign(Policy, { signingDate }) };
}

function formOf(fields: Fields, content: string | null = "content"): string {
  const parts = Object.entries(fields).map(([name, value]) => `name="${name}"\r\n\r\n${value}`);
  if (content !== null)
    parts.push(`name="file"; filename="ä$&.txt"\r\nContent-Type: text/plain\r\n\r\n${content}`, 'name="submit"\r\n\r\nGo');
  return `${parts.map((part) => `--edge\r\nContent-Disposition: form-data; ${part}\r\n`).join("")}--edge--\r\n`;
}

function post(body: string, url = "/b"): Promise<RawResponse> {
  const headers = { "content-type": "multipart/form-data; boundary=edge", "x-amz-acl": "public-read" };
  return gateway.sendWire({ method: "POST", url, headers, body });
}

test("a form stores its file with its fields as headers", async () => {
  const tagging = "<Tagging><TagSet><Tag><Key>a b</Key><Value>c</Value></Tag></TagSet></Tagging>";
  const fields = await signedFields([["starts-with", "$Content-Type", "image/"], { "x-amz-meta-a": "1" }, { tagging }]);
  const content = "line\r\n--edg".repeat(100_000);
  const answer = await post(formOf({ ...fields, "Content-Type": "image/png", "x-amz-meta-a": "1", tagging, "x-ignore-a": "" }, content));
  expect(answer).toMatchObject({ status: 204, headers: { location: `${gateway.endpoint}/b/up/%C3%A4%24%26.txt` } });
  expect(service.textOf("b/up/ä$&.txt") === content).toBe(true);
  const headers = Object.fromEntries(service.objects.get("b/up/ä$&.txt")?.request.headers ?? []);
  expect(headers).toMatchObject({ "content-type": "image/png", "x-amz-meta-a": "1", "x-amz-tagging": "a%20b=c" });
  expect(headers).not.toHaveProperty("x-amz-acl");
});

test("a form chooses its answer", async () => {
  const postWith = async (field: Fields): Promise<RawResponse> =>
    post(formOf({ ...(await signedFields([field])), ...field, key: "up/k" }, ""));
  const created = await postWith({ success_action_status: "201" });
  expect([created.status, created.text]).toEqual([201, expect.stringContaining("<Bucket>b</Bucket><Key>up/k</Key><ETag>&quot;d41d8")]);
  const moved = await postWith({ success_action_redirect: "https://app.test/done?a=1" });
  const location = "https://app.test/done?a=1&bucket=b&key=up%2Fk&etag=%22d41d8cd98f00b204e9800998ecf8427e%22";
  expect(moved).toMatchObject({ status: 303, headers: { location } });
});

test("a form can do nothing but what its policy allows", async () => {
  const fields = await signedFields();
  const image = await signedFields([["starts-with", "$content-type", "image/"]]);
  const cases: [string, string][] = [
    ["AccessDenied", formOf({ ...fields, key: "other" })],
    ["AccessDenied", formOf({ ...fields, acl: "public-read" })],
    ["AccessDenied", formOf({ ...image, "content-type": "image/png, text/html" })],
    ["AccessDenied", formOf(await signedFields([], "2020-01-01T00:00:00Z"))],
    ["AccessDenied", formOf({ key: "unsigned" })],
    ["SignatureDoesNotMatch", formOf({ ...fields, Policy: image["Policy"] ?? "" })],
    ["EntityTooLarge", formOf(await signedFields([["content-length-range", 0, 6]]))],
    ["EntityTooSmall", formOf(await signedFields([["content-length-range", 8, 9]]))],
    ["InvalidPolicyDocument", formOf(await signedFields([["matches", "$key", ""]]))],
    ["InvalidPolicyDocument", formOf(await signedFields([{}]))],
    ["InvalidPolicyDocument", formOf(await signedFields([], "soon"))],
    ["BadDigest", formOf({ ...(await signedFields([{ "x-amz-checksum-crc32": "AAAAAA==" }])), "x-amz-checksum-crc32": "AAAAAA==" })],
    ["InvalidArgument", formOf({ ...fields, KEY: "up/second" })],
    ["InvalidArgument", formOf(fields, null)],
    ["MaxPostPreDataLengthExceededError", formOf({ ...fields, "x-ignore-a": "a".repeat(100_000) })],
    ["MalformedPOSTRequest", formOf(fields).replace(/(?<=content)\r\n[^]*/, "")],
  ];
  for (const [at, [code, body]] of cases.entries()) expect([at, (await post(body)).code]).toEqual([at, code]);
  expect((await post(formOf(fields), "/other")).code).toBe("AccessDenied");
  expect(service.objects.size).toBe(0);
});

test("a form of signature version 2 obeys its policy too", async () => {
  const { accessKeyId, secretAccessKey } = gateway.credentials;
  const conditions = [{ bucket: "b" }, { key: "k" }];
  const policy = Buffer.from(JSON.stringify({ expiration: "2999-01-01T00:00:00Z", conditions })).toString("base64");
  const signature = createHmac("sha1", secretAccessKey).update(policy).digest("base64");
  const fields = { key: "k", AWSAccessKeyId: accessKeyId, policy, signature };
  const changes: Fields[] = [{ key: "other" }, { acl: "public-read" }, { policy: `${policy} ` }, { signature: "" }];
  const codes = await Promise.all(changes.map(async (change) => (await post(formOf({ ...fields, ...change }))).code));
  expect(codes).toEqual(["AccessDenied", "AccessDenied", "SignatureDoesNotMatch", "InvalidArgument"]);
  expect(service.objects.size).toBe(0);
  expect((await post(formOf(fields))).status).toBe(204);
  expect(service.textOf("b/k")).toBe("content");
});
