"""Generates the messages from proto/: generate.py DIRECTORY

protobuf has one registry for each process, and rejects a second definition of a name. The copies therefore
get packages of their own, so that a program can also import another client of etcd.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

PROTO = Path(__file__).resolve().parents[2] / "proto"
PACKAGE = "synod_client/_proto"
FILES = [
    "authpb/auth.proto",
    "etcdserverpb/rpc.proto",
    "google/rpc/error_details.proto",
    "google/rpc/status.proto",
    "mvccpb/kv.proto",
]


def renamed(source: str) -> str:
    source = re.sub(r"^package (google\.)?", "package synod_client.", source, flags=re.MULTILINE)
    return re.sub(r'^import "(authpb|mvccpb)/', f'import "{PACKAGE}/', source, flags=re.MULTILINE)


def generate(output: Path) -> None:
    output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as root:
        folder = Path(root, PACKAGE)
        folder.mkdir(parents=True)
        copies = [folder / Path(file).name for file in FILES]
        for file, copy in zip(FILES, copies, strict=True):
            copy.write_text(renamed((PROTO / file).read_text()))
        flags = [f"--proto_path={root}", f"--python_out={output}", f"--pyi_out={output}"]
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", *flags, *copies], check=True)
    (output / PACKAGE / "__init__.py").touch()


if __name__ == "__main__":
    generate(Path(sys.argv[1]))
