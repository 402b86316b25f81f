/** Every field of every request has a limit, and a request past one is never decoded. */
import protobuf from "protobufjs";
import { expect, test } from "vitest";
import { loadProtoFiles, optionsOf } from "./proto-files.ts";
import { adminService, maintenanceService, trustService } from "./services.ts";

function unlimited(type: protobuf.Type): string[] {
  return type.fieldsArray.flatMap((field) => {
    const { "(max)": max, "(values)": values, "(count_max)": countMax } = optionsOf(field);
    const lacksSize = ["string", "bytes"].includes(field.type) && max === undefined && values === undefined;
    const own = lacksSize || field.map || (field.repeated && countMax === undefined) ? [field.fullName] : [];
    return field.resolvedType instanceof protobuf.Type ? [...own, ...unlimited(field.resolvedType)] : own;
  });
}

test("each string, bytes and list of a request states its limit", () => {
  const definitions = loadProtoFiles();
  const methods = ["Admin", "Trust", "Maintenance"].flatMap((name) => definitions.lookupService(name).methodsArray);
  expect(methods.flatMap(({ requestType }) => unlimited(definitions.lookupType(requestType)))).toEqual([]);
});

function received({ request }: { request: { encode(message: never): Uint8Array; decode(bytes: Uint8Array): unknown } }, message: object) {
  return () => request.decode(request.encode(message as never));
}

test("a request at its limits passes, and one past them is INVALID", () => {
  expect(received(adminService.driveAdd, { path: "ä".repeat(2048) })()).toEqual({ path: "ä".repeat(2048), node: 0 });
  expect(received(adminService.driveAdd, { path: "ä".repeat(2049) })).toThrow(/INVALID: path of DriveAddRequest has 4098 bytes.* 4096/);
  expect(received(trustService.enrol, { secret: new Uint8Array(257) })).toThrow(/INVALID: secret/);
  expect(received(trustService.tokenCreate, { grants: new Array(1025).fill("root") })).toThrow(/1025 items/);
  expect(received(trustService.tokenCreate, { role: 9 })).toThrow(/none of ROLE_UNSPECIFIED/);
  expect(received(maintenanceService.report, { errors: [{ driveId: "a".repeat(257) }] })).toThrow(/driveId of DriveErrors/);
  expect(received(adminService.tierSet, { options: { mode: "fast" } })).toThrow(/none of cache, tiered/);
  expect(received(adminService.scrub, { bytesPerSecondMax: 2 ** 53 })).toThrow(/INVALID: bytesPerSecondMax/);
  expect(received(adminService.shutdown, { graceMs: 2 ** 31 })).toThrow(/INVALID: graceMs/);
});
