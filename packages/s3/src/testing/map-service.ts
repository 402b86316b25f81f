/** Operations on a map, for tests of the server alone: they show what reaches an operation. */
import { checksumHeader } from "../http/checksums.ts";
import type { Interceptor, Operation, S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { S3Service } from "../operations.ts";

export class MapService implements S3Service {
  /** By `bucket/key`. */
  readonly objects: Map<string, { readonly bytes: Buffer; readonly request: S3Request }> = new Map();
  readonly operations: readonly Operation[];
  readonly interceptors: readonly Interceptor[];

  constructor(others: readonly Operation[] = [], interceptors: readonly Interceptor[] = []) {
    this.interceptors = interceptors;
    const put: Operation = {
      name: "PutObject",
      headers: ["x-amz-meta-", "x-amz-tagging", "x-amz-acl"],
      handle: async (request) => {
        const pieces: Buffer[] = [];
        const { md5, checksum } = await request.body.pour((piece) => void pieces.push(Buffer.from(piece)));
        this.objects.set(`${request.bucket}/${request.key}`, { bytes: Buffer.concat(pieces), request });
        return { headers: { etag: `"${md5}"`, ...(checksum && { [checksumHeader(checksum.algorithm)]: checksum.value }) } };
      },
    };
    const get: Operation = {
      name: "GetObject",
      headers: ["x-amz-checksum-mode"],
      handle: ({ bucket, key, query }) => {
        const found = this.objects.get(`${bucket}/${key}`);
        if (found === undefined) throw new S3Error("NoSuchKey", "The specified key does not exist.", { fields: { Key: key } });
        return { headers: { "content-disposition": query.get("response-content-disposition") }, body: found.bytes };
      },
    };
    this.operations = [...[put, get].filter(({ name }) => !others.some((other) => other.name === name)), ...others];
  }

  textOf(path: string): string | undefined {
    return this.objects.get(path)?.bytes.toString();
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}
