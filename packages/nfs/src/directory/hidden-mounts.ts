/**
 * Recognises the mounts below a shared directory that clients must not enter, without a call to
 * them.
 *
 * The server of an NFS mount can be this gateway, which would wait for itself forever. The
 * kernel's own file systems control this machine: a write to /proc/PID/mem changes a running
 * program.
 */
import { mountOf, rethrow, typeOfMount } from "./system-calls.ts";

const hiddenTypes =
  /^(nfs4?|nfsd|rpc_pipefs|proc|sysfs|devtmpfs|devpts|cgroup2?|debugfs|tracefs|securityfs|selinuxfs|configfs|efivarfs|pstore|bpf|binfmt_misc|fusectl|mqueue)$/;

export class HiddenMounts {
  readonly #own: number;
  readonly #isHidden = new Map<number, boolean>();

  constructor(directory: number) {
    this.#own = mountOf(directory);
  }

  has(fd: number): boolean {
    try {
      const mount = mountOf(fd);
      if (mount === this.#own) return false;
      if (!this.#isHidden.has(mount)) this.#isHidden.set(mount, hiddenTypes.test(typeOfMount(mount)));
      return this.#isHidden.get(mount) === true;
    } catch (reason) {
      return rethrow(reason);
    }
  }

  /** The kernel gives the id of an old mount to a new one, so answers must not get old. */
  forget(): void {
    this.#isHidden.clear();
  }
}
