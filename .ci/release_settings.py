"""Prints a Cargo configuration that gives our crates the settings of `--release` in profile dev.

The libraries have those settings already, so a build with this configuration reuses them.
"""

import json
import tomllib
from pathlib import Path

# Cargo's defaults for the release profile.
DEFAULTS = {
    "opt-level": 3,
    "codegen-units": 16,
    "debug-assertions": False,
    "overflow-checks": False,
}


def main() -> None:
    profiles = tomllib.loads(Path("Cargo.toml").read_text())["profile"]
    release = profiles["release"]
    print("profile.dev.incremental = false")
    for package, overrides in profiles["dev"]["package"].items():
        settings = {key: release.get(key, DEFAULTS[key]) for key in overrides}
        settings |= release["package"].get(package, {})
        for key, value in settings.items():
            print(f"profile.dev.package.{package}.{key} = {json.dumps(value)}")


if __name__ == "__main__":
    main()
