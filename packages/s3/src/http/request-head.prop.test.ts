/** Any head of a request is understood or refused with an error of S3. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { claimOf } from "../auth/request-signature.ts";
import { bodyClaimsOf } from "./body-claims.ts";
import { parseHead, uriEncoded, uriEncodedPath } from "./request-head.ts";
import { headersOf } from "./request-headers.ts";
import { operationOf } from "./routes.ts";
import { S3Error } from "./s3-error.ts";

const runs = { seed: 35, numRuns: 4000 };
const key = { secretKey: "secret", caller: () => Promise.reject(new Error("not needed")) };

test("any key and parameter come back from their escapes", () => {
  const text = fc.string({
    unit: fc.oneof(fc.string({ minLength: 1, maxLength: 1 }), fc.constantFrom("\0", "\n", "ä", "名", "😀", "%41")),
  });
  fc.assert(
    fc.property(text, text, (name, value) => {
      const head = parseHead("GET", `/b/${uriEncodedPath(name)}?p=${uriEncoded(value)}`, [], []);
      expect([head.bucket, head.key, head.query.get("p")]).toEqual(["b", name, value]);
    }),
    { ...runs, numRuns: 300 },
  );
});

test("damaged heads never cause a defect", () => {
  const credential = "K/20231114/r/s3/aws4_request";
  const common = "host:b.s3.test\nx-amz-content-sha256:STREAMING-UNSIGNED-PAYLOAD-TRAILER";
  const authorization = `authorization:AWS4-HMAC-SHA256 Credential=${credential},SignedHeaders=host;x-amz-date;x-amz-trailer,Signature=00`;
  const heads = [
    `/k%C3%A4?uploadId=1&partNumber=2\n${common}\n${authorization}\nx-amz-date:20231114T221320Z\nx-amz-trailer:x-amz-checksum-crc32`,
    `/k\n${common}\n${authorization}\ndate:Tue, 14 Nov 2023 22:13:20 GMT\ncontent-md5:${"A".repeat(22)}==\ncontent-encoding:aws-chunked`,
    `/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=${credential}&X-Amz-Date=20231114T221320Z&X-Amz-Expires=9` +
      `&X-Amz-SignedHeaders=host&X-Amz-Signature=00&x-amz-checksum-crc32c=AAAAAA%3D%3D\n${common}`,
    `/k?AWSAccessKeyId=K&Expires=1700000009&Signature=${"A".repeat(27)}%3D&content-type=a%2Fb&x-amz-acl=private&uploadId=a%26b\nhost:b.s3.test`,
    `/b/k?acl&versionId=%C3%A4\nauthorization:AWS K:${"A".repeat(27)}=\nx-amz-date:Tue, 14 Nov 2023 22:13:20 +0000\nx-amz-meta-a:1`,
  ];
  const inserted = fc.constantFrom("", "%", "%00", "%ff", "%F0%9F", "\u00ff", "/", "&", "=", ";", ",", " ", "9", "99999999", "__proto__");
  const edits = fc.array(fc.tuple(fc.noBias(fc.nat(330)), fc.nat(3), inserted), { maxLength: 3 });
  const codes = new Set<string>();
  fc.assert(
    fc.property(fc.constantFrom(...heads), edits, (whole, changes) => {
      const damaged = changes.reduce((text, [at, count, added]) => text.slice(0, at) + added + text.slice(at + count), whole);
      const [url = "", ...lines] = damaged.split("\n");
      const raw = lines.flatMap((line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 1)]);
      try {
        const sent = parseHead("PUT", url, raw, ["s3.test"]);
        const claim = claimOf(sent);
        const head = claim?.head ?? sent;
        const headers = headersOf(head);
        bodyClaimsOf(operationOf("PUT", head.level, head.query, false), headers, null);
        if (claim !== null) expect(claim.verify(key, 1_700_000_000_000)).toBe("not reached");
      } catch (reason) {
        if (!(reason instanceof S3Error)) throw reason;
        codes.add(reason.code);
      }
    }),
    runs,
  );
  expect([...codes]).toEqual(expect.arrayContaining(["InvalidURI", "AuthorizationHeaderMalformed", "SignatureDoesNotMatch"]));
});
