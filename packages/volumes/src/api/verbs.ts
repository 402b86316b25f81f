/**
 * The verbs that the command line, HTTP and NATS share. Each takes one JSON object and returns one.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { AttachmentInfo, VolumeInfo, Volumes } from "../volumes.ts";

export interface VerbResults {
  list: { volumes: VolumeInfo[] };
  describe: VolumeInfo;
  create: VolumeInfo;
  clone: VolumeInfo;
  snapshot: VolumeInfo;
  rollback: VolumeInfo;
  resize: VolumeInfo;
  delete: { deleted: string };
  attach: AttachmentInfo;
  detach: VolumeInfo;
  mount: AttachmentInfo & { uri: string };
  unmount: VolumeInfo;
  locate: { uri: string };
  "begin-import": { exportName: string; importedBytes: number };
  "advance-import": VolumeInfo;
}

export type Verb = keyof VerbResults;
export type VerbRequest = Readonly<Record<string, string | number | boolean | undefined>>;
export type CallVerb = <V extends Verb>(verb: V, request: VerbRequest) => Promise<VerbResults[V]>;

export interface Failure {
  readonly error: { readonly code: ErrorCode; readonly message: string; readonly next?: string };
}

export function failureOf(reason: unknown): Failure {
  const { code, text, details } = CfsError.from(reason);
  return { error: { code, message: text, ...(details["next"] === undefined ? {} : { next: String(details["next"]) }) } };
}

export function parseRequest(text: string): VerbRequest {
  try {
    const value: unknown = text === "" ? {} : JSON.parse(text);
    if (typeof value !== "object" || value === null || Array.isArray(value)) throw new TypeError("it is another value");
    return value as VerbRequest;
  } catch (cause) {
    throw new CfsError("INVALID", `the request is not a JSON object: ${(cause as Error).message}`, { cause });
  }
}

interface FieldTypes {
  string: string;
  number: number;
  "string?": string | undefined;
  "boolean?": boolean | undefined;
}
type Fields = Record<string, keyof FieldTypes>;
type Handler<Result> = (request: VerbRequest) => Promise<Result>;

/** An unknown field is an error, so that a misspelled `isReadOnly` makes no writer. */
function taking<F extends Fields, Result>(
  fields: F,
  run: (request: { [K in keyof F]: FieldTypes[F[K]] }) => Promise<Result>,
): Handler<Result> {
  return (request) => {
    const unknown = Object.keys(request).find((key) => !Object.hasOwn(fields, key));
    if (unknown !== undefined)
      throw new CfsError("INVALID", `the field "${unknown}" is unknown; expected: ${Object.keys(fields).join(", ") || "none"}`);
    for (const [key, type] of Object.entries(fields)) {
      const value = request[key];
      if (value === undefined ? !type.endsWith("?") : !type.startsWith(typeof value))
        throw new CfsError("INVALID", `the field "${key}" must be a ${type.replace("?", "")}`);
      if (typeof value === "string" && value.length > 400) throw new CfsError("INVALID", `the field "${key}" is too long`);
    }
    return run(request as never);
  };
}

/** `uriOf` says how clients reach an export of this gateway. */
export function volumeVerbs(volumes: Volumes, uriOf: (exportName: string) => string): CallVerb {
  const name = "string";
  const attachment = { name, client: "string", isReadOnly: "boolean?" } as const;
  const detach = taking({ name, client: "string?", isForced: "boolean?" }, (it) => volumes.detach(it.name, it.client ?? null, it.isForced));
  const handlers: { [V in Verb]: Handler<VerbResults[V]> } = {
    list: taking({ name: "string?" }, async (it) => ({
      volumes: it.name === undefined ? await volumes.list() : [await volumes.describe(it.name)],
    })),
    describe: taking({ name }, (it) => volumes.describe(it.name)),
    create: taking({ name, sizeBytes: "number" }, (it) => volumes.create(it.name, it.sizeBytes)),
    clone: taking({ name, source: "string" }, (it) => volumes.clone(it.source, it.name)),
    snapshot: taking({ name, snapshot: "string" }, (it) => volumes.snapshot(it.name, it.snapshot)),
    rollback: taking({ name, snapshot: "string" }, (it) => volumes.rollback(it.name, it.snapshot)),
    resize: taking({ name, sizeBytes: "number" }, (it) => volumes.resize(it.name, it.sizeBytes)),
    delete: taking({ name, withSnapshots: "boolean?" }, (it) =>
      volumes.delete(it.name, it.withSnapshots).then(() => ({ deleted: it.name })),
    ),
    attach: taking(attachment, (it) => volumes.attach(it.name, it.client, { isReadOnly: it.isReadOnly === true })),
    detach,
    mount: taking(attachment, async (it) => {
      const attached = await volumes.attach(it.name, it.client, { isReadOnly: it.isReadOnly === true, mayExist: true });
      return { ...attached, uri: uriOf(attached.exportName) };
    }),
    unmount: detach,
    locate: taking({ exportName: "string" }, async (it) => ({ uri: uriOf(it.exportName) })),
    "begin-import": taking({ name, sizeBytes: "number", source: "string" }, (it) => volumes.beginImport(it.name, it.sizeBytes, it.source)),
    "advance-import": taking({ name, exportName: "string", importedBytes: "number" }, (it) =>
      volumes.advanceImport(it.name, it.exportName, it.importedBytes),
    ),
  };
  return async (verb, request) => {
    if (Object.hasOwn(handlers, verb)) return handlers[verb](request);
    throw new CfsError("NOT_FOUND", `the verb "${verb}" is unknown; expected: ${Object.keys(handlers).join(", ")}`);
  };
}
