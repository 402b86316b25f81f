import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { jsonSchema } from "./config-schema.ts";
import { configOfText } from "./read-config.ts";

test("the example of the documentation is valid", () => {
  const page = readFileSync(new URL("../../../../docs/operating/nfs.md", import.meta.url), "utf8");
  const { shares, host } = configOfText(/```yaml(.*?)```/s.exec(page)?.[1] ?? "", "nfs.yaml", {});
  expect([host, ...shares.map(({ durability }) => durability)]).toEqual([null, "local", "memory", "local", "replicated"]);
});

test("by default only this machine gets in, and not as root", () => {
  expect(configOfText("shares: [{name: a, directory: b}]", "/etc/nfs.yaml", {})).toMatchObject({
    host: "127.0.0.1",
    shares: [{ name: "/a", source: { directory: "/etc/b" }, squash: "root", allow: ["127.0.0.1", "::1"] }],
  });
});

test.each([
  ["name: b, metadata: ram, readonly: true", '"readonly": unknown key; known are name'],
  ["name: b", '"name": this share needs'],
  ["name: /a/, metadata: ram", '"name": two shares'],
  ["name: a/b, metadata: ram", '"name": one of /a and /a/b'],
  ["name: b, metadata: constructor", '"metadata": there is no store'],
  ["name: b, metadata: ssd, content: ram, durability: local", '"durability": this share can have only memory'],
  ["name: b, metadata: ram, content: ssd, path: a", '"content": /a shows the same tree'],
  ["name: b, metadata: ram, durability: local", '"durability": this share can have only memory'],
  ["name: b, metadata: ram, allow: [10.0.0.0/33]", '"allow": "10.0.0.0/33" is not a network'],
])("the share {%s} is an error with its line", (share, message) => {
  const text = `stores: {ram: {type: memory}, ssd: {type: disk, path: x}}\nshares:\n- {name: a, metadata: ram}\n- {${share}}`;
  expect(() => configOfText(text, "nfs.yaml", {})).toThrow(`nfs.yaml:4: ${message}`);
});

test.each([
  ["disk", "memory", "memory"],
  ["cluster", "memory", "memory"],
  ["memory", "cluster", "memory"],
  ["disk", "cluster", "local"],
  ["cluster", "disk", "local"],
  ["cluster", "s3", "replicated"],
])("metadata in %s with content in %s has the level %s", (metadata, content, durability) => {
  const stores = {
    memory: { type: "memory" },
    disk: { type: "disk", path: "x" },
    s3: { type: "s3", url: "s3://b" },
    cluster: { type: "cluster" },
  };
  const { shares } = configOfText(JSON.stringify({ stores, shares: [{ name: "a", metadata, content }] }), "nfs.yaml", {});
  expect(shares).toMatchObject([{ durability, source: { path: "/a" } }]);
});

test("the JSON schema rejects unknown keys too", () => {
  expect(jsonSchema()).toMatchObject({
    additionalProperties: false,
    required: ["shares"],
    properties: { shares: { items: { additionalProperties: false } } },
  });
});

test("a file of DittoFS is translated, and a limit of access that cfs lacks is refused", () => {
  const text = `metadata: {stores: {main: {type: badger, badger: {db_path: /m}}}}
content: {stores: {main: {type: s3, s3: {bucket: b, key_prefix: p/, endpoint: ""}}}}
adapters: {nfs: {port: 12049, max_connections: 100, timeouts: {shutdown: 1m}}}
shares:
- {name: /a, metadata_store: main, content_store: main, read_only: yes, denied_clients: []}`;
  const config = configOfText(text, "nfs.yaml", {});
  expect(config).toMatchObject({
    port: 12_049,
    connectionsMax: 100,
    stopTimeoutMs: 60_000,
    shares: [{ isReadOnly: true, squash: "root" }],
  });
  expect([...config.stores.values()]).toEqual([
    { type: "disk", path: "/m" },
    { type: "s3", url: "s3://b/p" },
  ]);
  expect(() => configOfText(text.replace("[]", "[10.0.0.1]"), "nfs.yaml", {})).toThrow('nfs.yaml:5: "denied_clients": cfs lacks');
});

test("the files of dittofs init are read, with the mode of the top directory", () => {
  const text = `telemetry: {enabled: false}
gc: {enabled: false, interval: 24h0m0s}
server: {shutdown_timeout: 30s}
metadata: {stores: {default: {type: memory, memory: {}}}}
content: {stores: {default: {type: filesystem, filesystem: {path: /c}}}}
adapters: {nfs: {enabled: true, port: 2049, max_connections: 0, timeouts: {read: 5m0s, shutdown: 1m0s}, metrics_log_interval: 5m0s}, smb: {enabled: false, port: 445}}
shares:
- {name: /export, metadata_store: default, content_store: default, dump_restricted: false, dump_allowed_clients: [],
   root_directory_attributes: {mode: 0750, uid: 12, gid: 34}}`;
  const later = text.replace("content: {", "payload: {transfer: {}, ").replace("{path", "{base_path").replace("content_store", "payload");
  for (const one of [text, later, later.replace("payload: default", 'payload: ""'), text.replace("0750", "488")]) {
    const { stores, shares, ...rest } = configOfText(one, "nfs.yaml", {});
    expect(rest).toMatchObject({ connectionsMax: 16_384, stopTimeoutMs: 60_000 });
    expect(stores.get("content.default")).toEqual({ type: "disk", path: "/c" });
    expect(shares).toMatchObject([{ source: { content: "content.default", top: { mode: 0o750, uid: 12, gid: 34 } } }]);
  }
  const read = (one: string) => () => configOfText(one, "nfs.yaml", {});
  expect(read(text.replace("0750", "750"))).toThrow('nfs.yaml:9: "mode": expected a mode such as 0755');
  expect(read(text.replace("smb: {enabled: false", "smb: {enabled: true"))).toThrow("cfs gateway smb");
  expect(read("logging: {}\ncontrolplane: {port: 8080}")).toThrow('nfs.yaml:2: "controlplane": this DittoFS has its shares in a database');
});

test("an alias can be used often, and a name that looks like a number is not changed in silence", () => {
  const more = Array.from({ length: 150 }, (_, index) => `- {name: s${index}, directory: d, allow: *lan}\n`).join("");
  expect(configOfText(`shares:\n- {name: a, directory: d, allow: &lan [10.0.0.0/8]}\n${more}`, "nfs.yaml", {}).shares).toHaveLength(151);
  expect(() => configOfText("shares: [{name: 2024.10, directory: d}]", "nfs.yaml", {})).toThrow("put 2024.10 in quotes");
});
