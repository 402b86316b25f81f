/** What a command needs to call a mount, without the code of the mount. */
export { callMount } from "./call-mount.ts";
export { encodeNewFiles } from "./new-files-format.ts";
