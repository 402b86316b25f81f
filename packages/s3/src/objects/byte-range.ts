/** The Range header (RFC 9110, section 14). */
import { S3Error } from "../http/s3-error.ts";

export interface ByteRange {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

/** Null means the whole object. As at AWS, a malformed header and a list of ranges are ignored. */
export function rangeOf(header: string | undefined, sizeBytes: number): ByteRange | null {
  const [, first = "", last = ""] = /^bytes=(\d*)-(\d*)$/.exec(header?.trim() ?? "") ?? [];
  if (first === "" ? last === "" : last !== "" && Number(last) < Number(first)) return null;
  const offsetBytes = first === "" ? Math.max(0, sizeBytes - Number(last)) : Number(first);
  const endBytes = first === "" || last === "" ? sizeBytes : Math.min(sizeBytes, Number(last) + 1);
  if (offsetBytes < endBytes) return { offsetBytes, lengthBytes: endBytes - offsetBytes };
  throw new S3Error("InvalidRange", "The requested range is not satisfiable.", {
    fields: { RangeRequested: header ?? "", ActualObjectSize: sizeBytes },
    headers: { "content-range": `bytes */${sizeBytes}` },
  });
}
