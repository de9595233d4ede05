/** The versions that the program reports. */
import { PACKAGE_VERSION } from "../api/package-files.js";
import { API_VERSION } from "../api/version.js";

/** The output of `quorate etcd --version`. Scripts read the version from the first line. */
export function etcdVersionText(): string {
  return [
    `etcd Version: ${API_VERSION}`,
    `Quorate Version: ${PACKAGE_VERSION}`,
    `Node.js Version: ${process.version}`,
    `OS/Arch: ${process.platform}/${process.arch}`,
    "",
  ].join("\n");
}
