import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeNodeDisks, diskOf, encodeNodeDisks } from "./disk-records.ts";
import { parseSmartctl } from "./smartctl-output.ts";

const parse = (output: unknown) => parseSmartctl(JSON.stringify(output), 7);
const of = (protocol: string, passed: boolean) => ({
  smartctl: {},
  device: { protocol },
  smart_status: { passed },
  temperature: { current: 41 },
});
const nvme = (bits: number, errorCount = 2) => ({
  ...of("NVMe", bits === 0),
  nvme_smart_health_information_log: { critical_warning: bits, percentage_used: 103, media_errors: errorCount },
});
const ata = (passed: boolean, ...table: object[]) => ({ ...of("ATA", passed), ata_smart_attributes: { table } });
const crossed = (name: string, prefailure: boolean, when = "now") => ({ name, when_failed: when, flags: { prefailure } });
const wd = (value: number, raw: number) => ({ id: 230, name: "Media_Wearout_Indicator", value, raw: { value: raw } });
const sas = (asc: number, ascq: number) => ({
  ...of("SCSI", false),
  smart_status: { passed: false, scsi: { asc, ascq, ie_string: "FAILURE PREDICTED" } },
  scsi_grown_defect_list: 9,
  scsi_percentage_used_endurance_indicator: 4,
  scsi_error_counter_log: { read: { total_uncorrected_errors: 1 }, verify: { total_uncorrected_errors: 2 } },
});

const cases: [string, object, object][] = [
  ["sound NVMe", nvme(0), { failure: "", isHot: false, wearPercent: 103, mediaErrors: 2, temperatureCelsius: 41, measuredMs: 7 }],
  ["hot NVMe", nvme(2), { failure: "", isHot: true }],
  ["hot and failing NVMe", nvme(3), { failure: "its spare blocks run out", isHot: true }],
  ["NVMe with an unknown bit", nvme(64), { failure: "its own health check has failed" }],
  ["SATA at a threshold", ata(true, crossed("Spin_Retry_Count", true)), { failure: "Spin_Retry_Count has reached its threshold" }],
  ["old SATA", ata(true, crossed("Load_Cycle_Count", false), crossed("Seek_Error_Rate", true, "past")), { failure: "" }],
  ["hot SATA", ata(false, crossed("Temperature_Celsius", true)), { failure: "", isHot: true }],
  ["hot and failing SATA", ata(false, crossed("Airflow_Temperature_Cel", false)), { failure: "its own health check has failed" }],
  ["packed counters", ata(true, { name: "Reallocated_Sector_Ct", raw: { value: 131_080, string: "8 (0 2)" } }), { reallocatedSectors: 8 }],
  ["SATA flash", ata(true, { name: "Wear_Leveling_Count", value: 93 }), { wearPercent: 7 }],
  ["failing SAS", sas(0x5d, 1), { failure: "FAILURE PREDICTED", isHot: false, mediaErrors: 3, reallocatedSectors: 9, wearPercent: 4 }],
  ["hot SAS", sas(0x0b, 1), { failure: "", isHot: true }],
  ["SAS with a failed self-test", sas(0x0b, 3), { failure: "", isHot: false, warning: "its self-test has failed" }],
  ["SAS with an unknown warning", sas(0x0b, 0x14), { failure: "", warning: "sense code 0x0b, qualifier 0x14" }],
  ["worn NVMe", nvme(4, 0), { failure: "", wearPercent: 103 }],
  ["worn NVMe with errors", nvme(4), { failure: "its reliability is degraded" }],
  ["worn NVMe without spare blocks", nvme(5, 0), { failure: "its spare blocks run out" }],
  ["WD that counts upwards", ata(true, wd(1, 0x01_2f_00_14_01_2f)), { wearPercent: 1 }],
  ["WD that stays at 100", ata(true, wd(100, 0x0b_4d_05_50_0b_4d)), { wearPercent: 11 }],
  ["Intel with the same name", ata(true, { id: 233, name: "Media_Wearout_Indicator", value: 99 }), { wearPercent: 1 }],
];

test.each(cases)("%s", (_, output, health) => expect(parse(output).health).toMatchObject(health));

test.each([
  [{ smartctl: { exit_status: 3 } }, "sleeps"],
  [{ smartctl: { messages: [{ severity: "error", string: "Unknown USB bridge" }] } }, "Unknown USB bridge"],
  [{ smartctl: {}, smart_support: { enabled: false } }, "switched off"],
  ["UNRECOGNIZED OPTION", "smartmontools 7"],
])("%j has no health, and says why", (output, why) => {
  expect(parse(output)).toMatchObject({ health: null, whyUnread: expect.stringContaining(why) as string });
});

/** Any part of it may become any other value. */
function damaged(value: unknown): fc.Arbitrary<unknown> {
  const parts =
    typeof value === "object" && value !== null ? Object.entries(value).map(([name, part]) => [name, damaged(part)] as const) : null;
  const same =
    parts === null
      ? fc.constant(value)
      : Array.isArray(value)
        ? fc.tuple(...parts.map(([, part]) => part))
        : fc.record(Object.fromEntries(parts));
  return fc.oneof({ arbitrary: same, weight: 8 }, fc.jsonValue({ maxDepth: 1 }));
}

const fileOf = (disk: unknown) => [
  { node: 1, version: 1, host: "h", drives: [{ driveId: "a", path: "/é", leftMs: 0, disks: [diskOf(disk)] }] },
];

test("damaged output gives short plain texts, which a file keeps as they are", () => {
  const label = { model_name: "\u001B[2J\u202E; x\r\nBcc: y".repeat(30), serial_number: "\0 S1" };
  fc.assert(
    fc.property(fc.oneof(...cases.map(([, output]) => damaged({ ...output, ...label }))), (output) => {
      const facts = parse(output);
      expect(facts.model + facts.serial).toMatch(/^[ -:<-~]{0,128}$/);
      expect(decodeNodeDisks(encodeNodeDisks(fileOf(facts)))[0]?.drives[0]?.disks).toMatchObject([facts]);
    }),
    { numRuns: 300 },
  );
});

test("what is read from a damaged file can be written again", () => {
  fc.assert(
    fc.property(damaged({ format: 1, nodes: fileOf(parse(nvme(1))) }), (file) => {
      const nodes = decodeNodeDisks(JSON.stringify(file));
      expect(decodeNodeDisks(encodeNodeDisks(nodes))).toEqual(nodes);
    }),
  );
});
