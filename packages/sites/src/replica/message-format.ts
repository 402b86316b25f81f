/**
 * The requests between sites, and their replies.
 *
 * Invariant: a request names an item of the round on offer, a path below the shared directory, or
 * an inode that the sender finds there. So a site can read nothing else.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { FileSpan } from "@cfs/namespace";
import { inoShape, nameShape, nodeShape, offsetShape, pageItemsMax, spansShape } from "./item-format.ts";
import type { Node } from "./item-format.ts";
import type { Role } from "./ports.ts";
import { bytes, checked, choice, count, flag, latin1, listOf, orNull, record, signed, union, upTo, utf8 } from "./shape-format.ts";
import type { Shape } from "./shape-format.ts";

export interface Failure {
  readonly errno: number;
  readonly text: string;
}

export interface RoundId {
  /** Grows when the sites must begin again without a common past. */
  readonly era: number;
  readonly round: number;
}

export interface Offer {
  /** All drops come behind all other items. */
  readonly putPages: number;
  readonly dropPages: number;
  readonly dataBytes: number;
}

export interface Hello extends RoundId {
  readonly role: Role;
  readonly isFirst: boolean;
  /** Null unless this site has made the round. */
  readonly offer: Offer | null;
  readonly wantsTurn: boolean;
  /** It applies the round, or has to answer it. */
  readonly isWorking: boolean;
  readonly lagBytes: number;
  readonly timeMs: number;
  readonly problem: Failure | null;
}

export interface ItemRef {
  readonly type: "item";
  readonly page: number;
  readonly index: number;
}

export type FileRef = ItemRef | { readonly type: "path"; readonly names: readonly Name[] };

export interface Piece {
  readonly file: FileRef;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export type Question =
  | { readonly type: "hello"; readonly hasNews: boolean; readonly mustLook: boolean }
  | { readonly type: "page"; readonly page: number }
  | { readonly type: "read"; readonly pieces: readonly Piece[] }
  | { readonly type: "spans"; readonly file: FileRef }
  | { readonly type: "digest"; readonly file: FileRef; readonly offsetBytes: number }
  | { readonly type: "list"; readonly names: readonly Name[]; readonly after: number }
  | { readonly type: "uses"; readonly inos: readonly InodeNumber[] };

export interface Request extends RoundId {
  readonly question: Question;
}

export interface Digest {
  readonly hash: string;
  /** Up to here, the file has nothing more but holes. */
  readonly nextBytes: number;
}

export interface Listed {
  readonly name: Name;
  readonly node: Node;
  /** Only of a small file. */
  readonly hash: string | null;
}

/** Of a live file of the sender. */
export interface FileUse {
  readonly isOpen: boolean;
  /** Its `contentTagOf`. */
  readonly tag: string;
}

export type Result<Value> = { readonly type: "value"; readonly value: Value } | ({ readonly type: "failure" } & Failure);

export interface Replies {
  readonly hello: Hello;
  readonly page: Uint8Array;
  /** One damaged file must not hold up the others. */
  readonly read: readonly Result<Uint8Array>[];
  readonly spans: readonly FileSpan[];
  readonly digest: Digest;
  readonly list: { readonly entries: readonly Listed[]; readonly next: number | null };
  /** Null for a file that is gone, or not inside. */
  readonly uses: readonly (FileUse | null)[];
}

/** Of all pieces of a request. */
export const readBytesMax: number = 1 << 20;
export const piecesMax = 512;
const textMax = 2_000;

export function failureOf(reason: unknown): Failure {
  const { errno, text } = CfsError.from(reason);
  return { errno, text: text.slice(0, textMax) };
}

export function valueOf<Value>(result: Result<Value>): Value {
  if (result.type === "value") return result.value;
  throw CfsError.fromErrno(result.errno, `the other site says: ${result.text}`);
}

const failure = { errno: count, text: checked(utf8, ({ length }) => length <= textMax, "too long a text") };
const roundId = { era: upTo(2 ** 32), round: upTo(2 ** 44) };
const page = upTo(2 ** 27);
const names = listOf(nameShape, 32_768);
const file = union<FileRef>({ item: { page, index: upTo(pageItemsMax) }, path: { names } });
const pieces = checked(
  listOf(record<Piece>({ file, offsetBytes: offsetShape, lengthBytes: count }), piecesMax),
  (all) => all.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0) <= readBytesMax,
  "too large a read",
);

export const failureShape: Shape<Failure> = record<Failure>(failure);
export const offerShape: Shape<Offer> = record<Offer>({ putPages: page, dropPages: page, dataBytes: count });

export const requestShape: Shape<Request> = record<Request>({
  ...roundId,
  question: union<Question>({
    hello: { hasNews: flag, mustLook: flag },
    page: { page },
    read: { pieces },
    spans: { file },
    digest: { file, offsetBytes: offsetShape },
    list: { names, after: count },
    uses: { inos: listOf(inoShape, pageItemsMax) },
  }),
});

function resultOf<Value>(value: Shape<Value>): Shape<Result<Value>> {
  return union<Result<unknown>>({ value: { value }, failure }) as Shape<Result<Value>>;
}

export const replyShapes: { readonly [Type in keyof Replies]: Shape<Result<Replies[Type]>> } = {
  hello: resultOf(
    record<Hello>({
      ...roundId,
      role: choice(["both", "source", "copy"]),
      isFirst: flag,
      offer: orNull(offerShape),
      wantsTurn: flag,
      isWorking: flag,
      lagBytes: count,
      timeMs: signed,
      problem: orNull(failureShape),
    }),
  ),
  page: resultOf(bytes),
  read: resultOf(listOf(resultOf(bytes), piecesMax)),
  spans: resultOf(spansShape),
  digest: resultOf(record<Digest>({ hash: latin1, nextBytes: offsetShape })),
  list: resultOf(
    record<Replies["list"]>({
      entries: listOf(record<Listed>({ name: nameShape, node: nodeShape, hash: orNull(latin1) }), pageItemsMax),
      next: orNull(count),
    }),
  ),
  uses: resultOf(listOf(orNull(record<FileUse>({ isOpen: flag, tag: latin1 })), pageItemsMax)),
};
