/**
 * Each socket and file that cfs opens, and what a second user of the machine gets there. Root runs
 * all programs with their defaults (other-users.test.ts). Paths without a slash in front begin at
 * the directory of the machine.
 */
import { cfs } from "./shared-machine.ts";

/** The name and the content of a file in a directory with the mode 700. */
export const secret = "only-for-its-owner";

export interface Socket {
  readonly what: string;
  /** As `ss` shows it: the kind and the address. */
  readonly address: RegExp;
  /** What the second user runs. */
  readonly attempt: readonly string[];
  /** A refusal names the option that would admit that user, where there is one. */
  readonly answer: RegExp;
}

export interface Place {
  readonly what: string;
  readonly path: string;
  /** The files in it that all users may read. */
  readonly open?: RegExp;
}

const node = (program: string): string[] => [process.execPath, "-e", program];
const get = (url: string): string[] => node(`fetch("${url}").then(async (got) => console.log(got.status, await got.text()))`);
/** Prints all that the socket sends, or why it cannot be reached. "@" begins an abstract name. */
const listenTo = (path: string, request = ""): string[] =>
  node(`const socket = require("net").connect("${path}".replace("@", "\\0"), () => "${request}" && socket.write("${request}"));
    socket.on("error", ({ code }) => console.log(code)).pipe(process.stdout)`);
const closed = (what: string, address: RegExp, path: string): Socket => ({ what, address, attempt: listenTo(path), answer: /^EACCES\n$/ });
const allowUser = /--allow-user/;
const nothing = /^$/;

/** Prints the id of the key that seals the gossip for a port, if the id of the cluster gives it. */
const overhear = `fetch("http://127.0.0.1:9401/metrics").then((got) => got.text()).then((text) => {
  const known = require("crypto").hash("sha512", "cfs membership of " + /cluster_id="(\\w+)"/.exec(text)[1], "buffer");
  require("dgram").createSocket("udp4").bind(9402, "127.0.0.1").on("message", (packet) => {
    console.log(packet.readUInt32LE(1) === known.readUInt32LE(32) ? "known key" : "secret key");
    process.exit();
  });
})`;

/** The second server has ended before this attempt, so that the user can have its port. */
export const gossip: Socket = {
  what: "the gossip of servers",
  address: /^udp 127.0.0.1:940[02]$/,
  attempt: node(overhear),
  answer: /^secret key\n$/,
};

export const sockets: readonly Socket[] = [
  { what: "a server, by a command", address: /^tcp 127.0.0.1:940[02]$/, attempt: cfs("admin", "ls", "/private"), answer: allowUser },
  {
    what: "a server, by a session",
    address: /^u_str @cfs-stream:127.0.0.1:940[02]$/,
    attempt: cfs("gateway", "nfs", "--listen", "12049"),
    answer: allowUser,
  },
  {
    what: "a server, by another server",
    address: /^tcp 127.0.0.1:940[02]$/,
    attempt: cfs("server", "join", "--seed", "127.0.0.1:9400", "--listen", "127.0.0.1:9403", "--data", "drive-of-user"),
    answer: allowUser,
  },
  {
    what: "the lineage of a server",
    address: /^u_str @cfs-stream:127.0.0.1:\d+\/lineage$/,
    attempt: listenTo("@cfs-stream:127.0.0.1:9400/lineage"),
    answer: nothing,
  },
  {
    what: "the dashboard",
    address: /^tcp 127.0.0.1:9401$/,
    attempt: get("http://127.0.0.1:9401/dashboard/"),
    answer: /^403 .*--allow-user/,
  },
  {
    what: "the metrics of a server",
    address: /^tcp 127.0.0.1:9401$/,
    attempt: get("http://127.0.0.1:9401/metrics"),
    answer: /^200 [^]*path="hidden-/,
  },
  { what: "the probe of a server", address: /^tcp 127.0.0.1:9401$/, attempt: get("http://127.0.0.1:9401/healthz"), answer: /^200 / },
  { what: "the S3 API of a server", address: /^tcp 127.0.0.1:9000$/, attempt: get("http://127.0.0.1:9000/"), answer: /^403 / },
  {
    what: "a cluster with certificates",
    address: /^tcp 0.0.0.0:9410$/,
    attempt: cfs("admin", "ls", "/", "--server", "127.0.0.1:9410"),
    answer: /certificate.*--token/,
  },
  {
    what: "a cluster with certificates, by a session",
    address: /^u_str @cfs-stream:127.0.0.1:9410$/,
    attempt: listenTo("@cfs-stream:127.0.0.1:9410", String.raw`cfs-stream/2 Session\n`),
    answer: /with a certificate only/,
  },
  { what: "the metrics of a mount", address: /^tcp 127.0.0.1:9420$/, attempt: get("http://127.0.0.1:9420/metrics"), answer: /^200 / },
  closed("the status and the supervisor of a mount", /^u_str \/run\/cfs\/\w+(\.held)?\.sock$/, "/run/cfs/any.sock"),
  {
    what: "the calls of a mount",
    address: /^u_str \/run\/cfs-calls\/\w+\.calls$/,
    attempt: cfs("clone", "mnt/private", "mnt/shared/copy"),
    answer: /ACCESS_DENIED/,
  },
  { what: "an S3 gateway", address: /^tcp 127.0.0.1:9001$/, attempt: get("http://127.0.0.1:9001/"), answer: /^403 / },
  {
    what: "an NFS gateway and its portmapper, whose log names the option",
    address: /^(tcp|udp) \S+:(2049|111)$/,
    attempt: ["nfs-ls", "nfs://127.0.0.1/cfs/private?nfsport=2049&mountport=2049&uid=0&gid=0"],
    answer: /ACCES/,
  },
  closed("the control of an NFS gateway", /^u_str \S+\/control-2049$/, "home-0/.local/state/cfs/nfs/control-2049"),
  { what: "an NBD gateway", address: /^tcp 127.0.0.1:10809$/, attempt: ["qemu-nbd", "--list", "-b", "127.0.0.1"], answer: allowUser },
  {
    what: "the API of volumes",
    address: /^tcp 127.0.0.1:10810$/,
    attempt: get("http://127.0.0.1:10810/v1/volumes"),
    answer: /^403 .*--allow-user/,
  },
  {
    what: "an SMB gateway",
    address: /^tcp 127.0.0.1:445$/,
    attempt: ["smbclient", "--user=nobody%guess", "//127.0.0.1/cfs", "--command", "ls private/*"],
    answer: /NT_STATUS_(ACCESS_DENIED|LOGON_FAILURE)/,
  },
  closed("the sockets of Samba and of its module", /^u_\w+ smb\//, "smb/run/127.0.0.1-445/changes"),
  {
    what: "a conduit, which has no data",
    address: /^tcp 127.0.0.1:9443$/,
    attempt: node(`require("net").connect(9443, "127.0.0.1").on("error", () => {}).end().pipe(process.stdout)`),
    answer: nothing,
  },
  {
    what: "the agent of Python",
    address: /^u_str agent.sock$/,
    attempt: listenTo("agent.sock", String.raw`\x02${String.raw`\x00`.repeat(11)}{}`),
    answer: /runs with another user/,
  },
  closed("the controller of CSI", /^u_str csi\/controller.sock$/, "csi/controller.sock"),
  closed("the node of CSI", /^u_str csi\/node.sock$/, "csi/node.sock"),
  closed("the keeper of CSI", /^u_str csi\/node\/keeper.sock$/, "csi/node/keeper.sock"),
  closed("the control of a pool", /^u_str \S+\.ctrl$/, "pool/d1/cfs.content.ctrl"),
];

export const places: readonly Place[] = [
  { what: "the drives of servers", path: "drives" },
  { what: "certificates, keys, the index and the state of gateways", path: "home-0" },
  { what: "the cache of a mount", path: "cache" },
  { what: "the logs of mounts and pools", path: "logs" },
  { what: "kept changes", path: "/dev/shm/cfs-0" },
  { what: "the sockets of mounts", path: "/run/cfs" },
  { what: "the sockets for calls", path: "/run/cfs-calls" },
  { what: "the passwords, the mount and the files of an SMB gateway", path: "smb" },
  { what: "the state of CSI", path: "csi" },
  { what: "the drives and the configuration of a pool", path: "pool", open: /\/pool\.conf$/ },
];
