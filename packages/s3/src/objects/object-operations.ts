/** The operations on single objects. */
import type { Operation } from "../http/operation.ts";
import type { Store } from "../store/store.ts";
import { copyObject } from "./copy-object.ts";
import { deleteObject } from "./delete-object.ts";
import { getObject } from "./get-object.ts";
import { objectAttributes } from "./object-attributes.ts";
import { objectTagging } from "./object-tagging.ts";
import { putObject } from "./put-object.ts";

export function objectOperations(store: Store): Operation[] {
  return [putObject, getObject, copyObject, deleteObject, objectTagging, objectAttributes].flatMap((operations) => operations(store));
}
