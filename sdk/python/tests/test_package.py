"""The package: its requirements and its documentation. tests/clients runs the examples of its README."""

import inspect
import re
import subprocess
import sys
import zipfile
from importlib import metadata, resources
from pathlib import Path

import pytest

import raftlock

HERE = Path(__file__).parents[1]


def lower_bounds():
    text = (HERE / "pyproject.toml").read_text()
    return re.findall(r'"([a-z0-9-]+)>=([\d.]+)([^"]*)"', text.split("[tool.")[0])


def test_the_oldest_that_is_claimed_is_what_is_tested():
    pinned = (HERE / "requirements/oldest.txt").read_text().splitlines()
    claimed = lower_bounds()
    names = {name for name, _, _ in claimed}
    assert names == {"hatchling", "protobuf", "googleapis-common-protos", "hpack", "opentelemetry-api"}
    for name, version, marker in claimed:
        want = version if version.count(".") == 2 else version + ".0"
        assert f"{name}=={want}{marker}" in pinned


def test_generated_code_is_no_newer_than_the_oldest_protobuf():
    """Code from a newer protoc refuses to work with an older protobuf."""
    for path in (HERE / "src/raftlock/_proto").glob("*_pb2.py"):
        assert "runtime_version" not in path.read_text()


def test_it_is_typed():
    assert resources.files("raftlock").joinpath("py.typed").is_file()
    assert f'version = "{metadata.version("raftlock")}"' in (HERE / "pyproject.toml").read_text()


def test_sdist_and_wheel(tmp_path):
    """The wheel that is built from the source distribution has every file, and the licence."""

    def build(directory, kind):
        command = [sys.executable, "-m", "hatchling", "build", "--target", kind, "--directory", tmp_path]
        subprocess.run(command, cwd=directory, check=True, capture_output=True)

    build(HERE, "sdist")
    [sdist] = tmp_path.glob("*.tar.gz")
    subprocess.run([sys.executable, "-m", "tarfile", "--extract", sdist, tmp_path], check=True)
    build(tmp_path / sdist.name.removesuffix(".tar.gz"), "wheel")
    [wheel] = tmp_path.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        files = set(archive.namelist())
        licences = [archive.read(name) for name in files if name.endswith("/LICENSE")]
    source = HERE / "src"
    wanted = [path for path in source.rglob("*") if path.suffix in {".py", ".pyi", ".typed"}]
    assert files >= {str(path.relative_to(source)) for path in wanted}
    assert licences == [(HERE.parents[1] / "LICENSE").read_bytes()]


def test_every_name_is_documented():
    for name in raftlock.__all__:
        it = getattr(raftlock, name)
        if isinstance(it, type):
            assert it.__doc__, name
            ours = [cls for cls in it.__mro__ if cls.__module__.startswith("raftlock")]
            for member, value in (item for cls in ours for item in vars(cls).items()):
                if not member.startswith("_") and (callable(value) or isinstance(value, property)):
                    assert value.__doc__, f"{name}.{member}"


@pytest.mark.parametrize("path", [HERE / "README.md", HERE / "src/raftlock/__init__.py"])
def test_lines_are_of_readable_length(path):
    assert all(len(line) <= 140 for line in path.read_text().splitlines())


def test_all_lists_all():
    """Other tests import the adapters, which are modules of their own."""
    there = {
        n for n, it in inspect.getmembers(raftlock) if not n.startswith("_") and not inspect.ismodule(it)
    }
    assert sorted(there) == sorted(raftlock.__all__)
