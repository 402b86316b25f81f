/**
 * A message of the .proto files as a codec between plain records and bytes.
 *
 * 64-bit integers become numbers (all of ours are safe integers), enums their names, and a Struct
 * its JSON. Missing fields get their proto3 defaults.
 * Invariant: bytes that are not a valid message are CORRUPT, a record that does not fit is INVALID;
 * protobufjs errors do not get out.
 */
import { CfsError } from "@cfs/core";
import { jsonOf, structOf } from "@cfs/rpc";
import type { JsonObject, MessageCodec, WireStruct } from "@cfs/rpc";
import type protobuf from "protobufjs";
import { mustBeInLimits } from "./field-limits.ts";
import { structName } from "./proto-files.ts";

export type Message = Record<string, unknown>;

const toPlain: protobuf.IConversionOptions = { longs: Number, enums: String, defaults: true, arrays: true, objects: true };

/** A Struct may be a field of this message, but not of one inside it. */
export function messageCodec(type: protobuf.Type): MessageCodec<Message> {
  const name = type.fullName.slice(1);
  const structs = type.fieldsArray.filter(({ resolvedType }) => resolvedType?.fullName === structName).map((field) => field.name);
  return {
    encode(message) {
      try {
        const wire = { ...message };
        for (const field of structs) wire[field] = structOf(message[field] as JsonObject);
        return type.encode(type.fromObject(wire)).finish();
      } catch (error) {
        throw new CfsError("INVALID", `the record does not fit ${name}: ${reasonText(error)}`, { cause: error });
      }
    },
    decode(bytes) {
      try {
        const message: Message = type.toObject(type.decode(bytes), toPlain);
        for (const field of structs) message[field] = jsonOf(message[field] as WireStruct | null);
        return message;
      } catch (error) {
        throw new CfsError("CORRUPT", `${bytes.length} bytes are not a ${name}: ${reasonText(error)}`, { cause: error });
      }
    },
  };
}

/**
 * A server decodes a request before all else, so no audit log or handler sees one that is too
 * large.
 */
export function requestCodec(type: protobuf.Type): MessageCodec<Message> {
  const codec = messageCodec(type);
  return {
    encode: codec.encode,
    decode(bytes) {
      const request = codec.decode(bytes);
      mustBeInLimits(type, request);
      return request;
    },
  };
}

function reasonText(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
