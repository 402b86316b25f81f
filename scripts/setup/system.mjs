/**
 * What must be on the machine before anything is built: Linux with FUSE, a C compiler, a Rust
 * toolchain, the system libraries.
 *
 * Each need is probed by what is really used (a program or a file), so a machine without dpkg works
 * as well. What is missing is installed by apt-get or dnf when this runs as root; otherwise the
 * exact command is printed and the set-up stops.
 */
import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { SetupProblem, ownRust, pinnedEnvironment, probe, root, run, say } from "./step.mjs";

function onPath(program) {
  return pinnedEnvironment()
    .PATH.split(delimiter)
    .concat("/usr/sbin", "/sbin")
    .some((folder) => {
      try {
        accessSync(join(folder, program), constants.X_OK);
        return true;
      } catch {
        return false;
      }
    });
}

/** A shared library that the linker can find, in the folders of the common distributions. */
function hasLibrary(file) {
  const folders = ["/usr/lib", "/usr/lib64", "/usr/local/lib", "/usr/local/lib64", "/lib"];
  const nested = existsSync("/usr/lib")
    ? readdirSync("/usr/lib")
        .filter((name) => name.includes("-linux-"))
        .map((name) => join("/usr/lib", name))
    : [];
  return [...folders, ...nested].some((folder) => existsSync(join(folder, file)));
}

/** Each level has the needs of those before it: to build and mount, to make packages, to test. */
const levels = ["run", "package", "test", "test:system"];
const needs = [
  { apt: "gcc", dnf: "gcc", for: "run", found: () => onPath("cc") || onPath("gcc") },
  { apt: "g++", dnf: "gcc-c++", for: "run", found: () => onPath("c++") },
  { apt: "libc6-dev", dnf: "glibc-devel", for: "run", found: () => existsSync("/usr/include/stdio.h") },
  { apt: "make", dnf: "make", for: "run", found: () => onPath("make") },
  { apt: "librocksdb-dev", dnf: "rocksdb-devel", for: "run", found: () => hasLibrary("librocksdb.so") },
  { apt: "libisal-dev", dnf: "isa-l-devel", for: "run", found: () => hasLibrary("libisal.so") },
  { apt: "libfabric-dev", dnf: "libfabric-devel", for: "run", found: () => hasLibrary("libfabric.so") },
  // The pinned Node is linked with it.
  { apt: "libatomic1", dnf: "libatomic", for: "run", found: () => hasLibrary("libatomic.so.1") },
  { apt: "fuse3", dnf: "fuse3", for: "run", found: () => onPath("fusermount3") },
  { apt: "dpkg", dnf: "dpkg", for: "package", found: () => onPath("dpkg-deb") },
  { apt: "rpm", dnf: "rpm-build", for: "package", found: () => onPath("rpmbuild") },
  // Only the image needs it. Without apt, the other formats can still be built.
  { apt: "mmdebstrap", for: "package", found: () => onPath("mmdebstrap") || !onPath("apt-get") },
  { apt: "containerd", for: "test:system", isService: true, found: () => onPath("containerd") },
  { apt: "runc", for: "test:system", found: () => onPath("runc") },
  { apt: "containernetworking-plugins", for: "test:system", found: () => existsSync("/usr/lib/cni/bridge") },
  { apt: "dnsmasq-base", for: "test:system", found: () => onPath("dnsmasq") },
  { apt: "skopeo", for: "test:system", found: () => onPath("skopeo") },
  { apt: "debootstrap", for: "test:system", found: () => onPath("debootstrap") },
  { apt: "lintian", for: "test:system", found: () => onPath("lintian") },
  { apt: "attr", for: "test", found: () => onPath("setfattr") },
  { apt: "acl", for: "test", found: () => onPath("setfacl") },
  { apt: "git", for: "test", found: () => onPath("git") },
  { apt: "rsync", for: "test", found: () => onPath("rsync") },
  { apt: "openssl", for: "test", found: () => onPath("openssl") },
  { apt: "python3-venv", for: "test", found: () => probe("python3", ["-c", "import ensurepip; print(1)"])?.trim() === "1" },
  { apt: "sqlite3", for: "test", found: () => onPath("sqlite3") },
  { apt: "postgresql", for: "test:system", isService: true, found: () => onPath("pg_ctlcluster") },
  { apt: "qemu-utils", for: "test", found: () => onPath("qemu-img") },
  { apt: "libnbd-bin", for: "test", found: () => onPath("nbdinfo") },
  { apt: "nbd-client", for: "test", found: () => onPath("nbd-client") },
  { apt: "nats-server", for: "test:system", isService: true, found: () => onPath("nats-server") },
  { apt: "prometheus", for: "test:system", isService: true, found: () => onPath("prometheus") && onPath("promtool") },
  { apt: "rclone", for: "test:system", found: () => onPath("rclone") },
  { apt: "restic", for: "test:system", found: () => onPath("restic") },
  { apt: "s3cmd", for: "test:system", found: () => onPath("s3cmd") },
  { apt: "docker-registry", for: "test:system", isService: true, found: () => onPath("docker-registry") },
  { apt: "e2fsprogs", for: "test", found: () => onPath("e2fsck") },
  { apt: "xfsprogs", for: "test", found: () => onPath("mkfs.xfs") },
  { apt: "fio", for: "test", found: () => onPath("fio") },
  { apt: "iproute2", for: "test", found: () => onPath("ip") },
  { apt: "nftables", for: "test", found: () => onPath("nft") },
  { apt: "systemd", for: "test", found: () => onPath("systemctl") },
  { apt: "libfaketime", for: "test", found: () => hasLibrary("faketime/libfaketimeMT.so.1") },
  { apt: "chromium", for: "test:system", found: () => onPath("chromium") },
  { apt: "strace", for: "test", found: () => onPath("strace") },
  { apt: "lsof", for: "test:system", found: () => onPath("lsof") },
  { apt: "qemu-system-x86", for: "test:system", found: () => process.arch !== "x64" || onPath("qemu-system-x86_64") },
  { apt: "nfs-common", for: "test", found: () => onPath("mount.nfs") },
  { apt: "krb5-kdc", for: "test", isService: true, found: () => onPath("krb5kdc") },
  { apt: "krb5-admin-server", for: "test", isService: true, found: () => onPath("kadmin.local") },
  { apt: "krb5-user", for: "test", found: () => onPath("kinit") },
  { apt: "libnfs-dev", for: "test", found: () => hasLibrary("libnfs.so") },
  { apt: "libnfs-utils", for: "test", found: () => onPath("nfs-cat") },
  { apt: "samba", for: "test", isService: true, units: ["smbd", "nmbd", "samba-ad-dc"], found: () => onPath("smbd") },
  { apt: "samba-vfs-modules", for: "test", found: () => hasLibrary("samba/vfs/acl_xattr.so") },
  { apt: "samba-testsuite", for: "test", found: () => onPath("smbtorture") },
  { apt: "smbclient", for: "test", found: () => onPath("smbclient") },
  { apt: "winbind", for: "test:system", isService: true, found: () => onPath("winbindd") },
  { apt: "libnss-winbind", for: "test:system", found: () => hasLibrary("libnss_winbind.so.2") },
  { apt: "samba-ad-dc", for: "test:system", isService: true, found: () => onPath("samba") && hasLibrary("samba/ldb/samldb.so") },
  { apt: "samba-ad-provision", for: "test:system", found: () => existsSync("/usr/share/samba/setup/provision.ldif") },
  { apt: "kmod", for: "test", found: () => onPath("modprobe") },
  { apt: "dpkg-dev", for: "test:system", found: () => onPath("dpkg-source") },
  { apt: "samba-dev", for: "test:system", found: () => existsSync("/usr/include/samba-4.0/gen_ndr") },
  { apt: "libparse-yapp-perl", for: "test:system", found: () => onPath("yapp") },
  { apt: "libacl1-dev", for: "test:system", found: () => existsSync("/usr/include/sys/acl.h") },
  { apt: "libgnutls28-dev", for: "test:system", found: () => existsSync("/usr/include/gnutls/gnutls.h") },
];

function checkPlatform() {
  if (process.platform !== "linux") {
    throw new SetupProblem(
      `cfs runs on Linux, this is ${process.platform}`,
      "Use a Linux machine or virtual machine with kernel 5.10 or later.",
    );
  }
  if (process.arch !== "x64" && process.arch !== "arm64")
    throw new SetupProblem(`cfs is built for x64 and arm64, this machine is ${process.arch}`);
  const major = Number(process.versions.node.split(".")[0]);
  if (major < 20)
    throw new SetupProblem(
      `the set-up needs Node 20 or later, this is ${process.version}`,
      "Install a current Node and run the same command again.",
    );
  if (!existsSync("/dev/fuse")) {
    say("warning: there is no /dev/fuse, so mounting will fail (load it with: modprobe fuse; in a container: --device /dev/fuse)");
  }
}

/**
 * The Rust of Debian and Ubuntu. Stable releases of Debian have a newer one under the second name.
 */
const rustPackages = [
  { run: ["rustc", "cargo"], test: ["rustfmt", "rust-clippy"] },
  { run: ["rustc-web", "cargo-web"], test: ["rustfmt-web", "rust-web-clippy"] },
];

/** The version that apt would install; undefined when it has none. */
function aptVersion(name) {
  const { stdout } = spawnSync("apt-cache", ["policy", name], { encoding: "utf8", env: { ...process.env, LC_ALL: "C" } });
  return stdout?.match(/Candidate: (\d+\.\d+)/)?.[1];
}

/** The packages of this distribution that have a Rust which is new enough, or undefined. */
function rustOffer(level, isEnough) {
  if (!onPath("apt-get")) return onPath("dnf") ? ["cargo", ...(level.startsWith("test") ? ["clippy", "rustfmt"] : [])] : undefined;
  const offered = () => rustPackages.find((names) => isEnough(aptVersion(names.run[0])));
  // A new machine has no package lists.
  if (isRoot() && offered() === undefined) probe("apt-get", ["update"]);
  const offer = offered();
  return offer && [...offer.run, ...(level.startsWith("test") ? offer.test : [])];
}

/**
 * Gets Rust where there is none: from the distribution as root, or else from conda-forge into
 * .toolchain/. A toolchain that is there never changes.
 */
async function ensureRust(level) {
  const [, wanted] = readFileSync(join(root, "native", "Cargo.toml"), "utf8").match(/rust-version = "(\d+\.\d+)"/);
  const isEnough = (version) => version !== undefined && version.localeCompare(wanted, "en", { numeric: true }) >= 0;
  const found = () => probe("rustc", ["--version"])?.match(/^rustc (\d+\.\d+)/)?.[1];
  const isReady = () => isEnough(found()) && probe("cargo", ["--version"]) !== null;
  if (isReady()) return;
  const offer = onPath("rustup") ? undefined : rustOffer(level, isEnough);
  if (offer !== undefined && isRoot() && found() === undefined) await install(offer);
  const conda = ["micromamba", "mamba", "conda"].find(onPath);
  if (!isReady() && conda !== undefined) {
    say("installing Rust from conda-forge into .toolchain/");
    rmSync(ownRust, { recursive: true, force: true });
    await run(conda, ["create", "--quiet", "--yes", "--prefix", ownRust, "--override-channels", "-c", "conda-forge", `rust>=${wanted}`], {
      cure: "Install Rust as https://rustup.rs says, then run the same command again.",
    });
  }
  if (isReady()) return;
  const problem = `cfs needs rustc and cargo ${wanted} or later, and found ${found() === undefined ? "none" : `only rustc ${found()}`}`;
  if (onPath("rustup")) throw new SetupProblem(problem, "Run: rustup update stable && rustup default stable");
  if (offer !== undefined && !isRoot()) throw new SetupProblem(problem, `Run: sudo ${installCommand(offer)}`);
  throw new SetupProblem(problem, "Install it as https://rustup.rs says, then run the same command again.");
}

function isRoot() {
  return process.getuid() === 0;
}

function installCommand(packages) {
  return `${onPath("apt-get") ? "apt-get install --no-install-recommends" : "dnf install"} ${packages.join(" ")}`;
}

const nameSwitchPath = "/etc/nsswitch.conf";
const epel = "RHEL has some of these packages in EPEL and CRB.";

async function install(packages) {
  say(`installing ${packages.join(" ")}`);
  if (!onPath("apt-get")) return run("dnf", ["install", "--assumeyes", ...packages], { cure: epel });
  const apt = (...args) =>
    run("apt-get", args, {
      env: { ...pinnedEnvironment(), DEBIAN_FRONTEND: "noninteractive" },
      cure: "Install them by hand, then run the same command again.",
    });
  const args = ["install", "--yes", "--no-install-recommends", ...packages];
  try {
    await apt(...args);
  } catch (reason) {
    if (!(reason instanceof SetupProblem) || reason.exitCode === 130) throw reason;
    say("the package lists may be old; refreshing them");
    await apt("update");
    await apt(...args);
  }
}

/** `level` is one of `levels`. */
export async function checkSystem(level) {
  checkPlatform();
  const unmet = needs.filter((need) => levels.indexOf(need.for) <= levels.indexOf(level) && !need.found());
  const hasDnf = !onPath("apt-get") && onPath("dnf");
  const [forApt, forDnf] = [unmet.map((need) => need.apt), unmet.flatMap((need) => need.dnf ?? [])];
  const missing = hasDnf && forDnf.length > 0 ? forDnf : forApt;
  if (missing.length > 0) {
    if (missing === forApt && !onPath("apt-get")) {
      const names = `${forApt.join(" ")} (Debian's names)${forDnf.length > 0 ? `; ${forDnf.join(" ")} (Fedora's and RHEL's)` : ""}`;
      throw new SetupProblem(`these are missing: ${names}`, "Install them with your package manager, then run the same command again.");
    }
    const cure = `Run: sudo ${installCommand(missing)}${hasDnf ? `\n  ${epel}` : ""}`;
    if (!isRoot()) throw new SetupProblem(`system packages are missing: ${missing.join(" ")}`, cure);
    // This package enters itself into the name service. The tests have a file of their own.
    const nameSwitch = missing.includes("libnss-winbind") && existsSync(nameSwitchPath) ? readFileSync(nameSwitchPath) : null;
    await install(missing);
    if (nameSwitch !== null) writeFileSync(nameSwitchPath, nameSwitch);
    // Debian starts a server when it is installed. The tests start their own.
    const services = unmet.filter((need) => need.isService && missing.includes(need.apt)).flatMap((need) => need.units ?? need.apt);
    if (services.length > 0) probe("systemctl", ["disable", ...(existsSync("/run/systemd/system") ? ["--now"] : []), ...services]);
  }
  await ensureRust(level);
}
