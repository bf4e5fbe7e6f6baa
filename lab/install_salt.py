"""Install Salt into the environment of the Python that runs this: ``install_salt.py salt==X [PACKAGE …]``.

pip silently takes an older Salt if it cannot meet a requirement of the newest. So Salt comes alone, and what
it requires comes after it. The lab's root runs a copy of this file, which therefore imports nothing of ours.
"""

import importlib.metadata
import subprocess
import sys

#: Salt needs it for times such as "tomorrow" only, and it would have to be built with a compiler.
LEFT_OUT = "timelib"
#: Salt asks for a newer release of this one than an index may have.
ANY_VERSION = "certifi"


def install(salt: str, *packages: str) -> None:
    """Install Salt, what it requires, and these packages. Python compiles later what is imported."""
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]
    subprocess.run([*pip, "--no-deps", salt], check=True)
    required = importlib.metadata.requires("salt") or []
    needs = [line for line in required if not line.startswith((LEFT_OUT, ANY_VERSION))]
    subprocess.run([*pip, "--no-warn-conflicts", *needs, ANY_VERSION, *packages], check=True)


if __name__ == "__main__":
    install(*sys.argv[1:])
