// The package has the programs of all platforms, so that one lock file serves a whole team.
const { existsSync } = require("node:fs");
const { join } = require("node:path");

const directory = join(__dirname, `${process.platform}_${process.arch === "x64" ? "amd64" : process.arch}`);
if (!existsSync(directory)) {
  throw new Error(
    `raftlock-bin has no programs for ${process.platform} on ${process.arch}: use Linux or macOS on x64 or arm64, or WSL 2 on Windows`,
  );
}

exports.sidecar = join(directory, "raftlock-sidecar");
exports.cli = join(directory, "raftlock");
