"""Installs Ottla as docs/operating/installation.md says, then produces and consumes: install.py tarball FILE | deb FILE | cargo

/etc, /usr and /var are overlays that only this program sees, so the machine stays as it is.
"""

import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from machine import ROOT, isolate, produce_and_consume, run, status, until

NOBODY = 65534
# Seeding the random generator by CPU jitter takes about 60 ms (.cargo/config.toml).
SEEDING_SECONDS_MAX = 0.02


def cover_system(scratch):
    run("mount", "-t", "tmpfs", "tmpfs", scratch)
    for name in ("etc", "usr", "var"):
        upper, work = scratch / name, scratch / f"{name}-work"
        upper.mkdir()
        work.mkdir()
        run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir=/{name},upperdir={upper},workdir={work}", f"/{name}")
    # The machine may have an installation of its own.
    for folder in ("/etc/ottla", "/var/lib/ottla"):
        shutil.rmtree(folder, ignore_errors=True)
    # Slim images of Debian are set up to drop man pages and documentation.
    shutil.rmtree("/etc/dpkg/dpkg.cfg.d", ignore_errors=True)


def tarball(scratch, file):
    cover_system(scratch)
    run("tar", "-xzf", file, "-C", "/usr/local", "--strip-components=1", "--no-overwrite-dir")
    run("install", "-D", "-m", "644", "/usr/local/share/doc/ottla/server.properties", "/etc/ottla/server.properties")
    check_service(Path("/usr/local"), Path("/usr/local/lib/systemd/system/ottla.service"), "site-functions")


def deb(scratch, file):
    cover_system(scratch)
    run("dpkg", "--install", file)
    check_service(Path("/usr"), Path("/usr/lib/systemd/system/ottla.service"), "vendor-completions")
    config = Path("/etc/ottla/server.properties")
    config.write_text("node.id=7\n")
    run("dpkg", "--install", file)
    assert config.read_text() == "node.id=7\n"
    run("dpkg", "--purge", "ottla")
    assert not config.exists() and not Path("/usr/bin/ottla").exists()
    assert Path("/var/lib/ottla/meta.properties").exists()


def cargo(scratch):
    """Builds the last commit, in a directory where Cargo finds no configuration of the checkout."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_LC_", "OTTLA_", "CARGO_PROFILE_"))}
    install = ["cargo", "install", "--locked", "--git", ROOT.as_uri(), "--root", scratch, "ottla-cli", "ottla-sql"]
    # As docs/operating/installation.md recommends.
    environment.update(AWS_LC_SYS_NO_JITTER_ENTROPY="1", CARGO_TARGET_DIR=str(scratch / "target"))
    subprocess.run(install, cwd=scratch, env=environment, check=True)
    # Only the build needs the network.
    subprocess.run([sys.executable, "-B", __file__, "binary", scratch / "bin/ottla"], check=True)


def binary(scratch, file):
    check_node(file, [file, "dev"], cwd=scratch)
    check_seeding(file, scratch)
    assert re.search(r"commit [0-9a-f]{12}, .* release build", run(file, "--version"))


def check_service(prefix, unit, zsh):
    program = prefix / "bin/ottla"
    for page in ("ottla", "ottla-topic-create"):
        assert "--log" in run("man", "-M", prefix / "share/man", page)
    complete = f". {prefix}/share/bash-completion/completions/ottla; COMP_WORDS=(ottla topic cr); COMP_CWORD=2"
    assert run("bash", "-c", complete + "; _ottla ottla cr topic; echo ${COMPREPLY[@]}") == "create\n"
    for file in (f"zsh/{zsh}/_ottla", "fish/vendor_completions.d/ottla.fish"):
        assert "bootstrap-server" in (prefix / "share" / file).read_text()
    run("systemd-analyze", "verify", unit)
    run(program, "config", "check", "/etc/ottla/server.properties")

    # What systemd does for the unit, without its sandbox.
    settings = dict(re.findall(r"^(\w+)=(.*)", unit.read_text(), re.M))
    command, state = settings["ExecStart"].split(), Path("/var/lib") / settings["StateDirectory"]
    assert command[0] == str(program)
    state.mkdir(0o700)
    os.chown(state, NOBODY, NOBODY)
    check_node(program, command, cwd=settings["WorkingDirectory"], user=NOBODY, group=NOBODY, env={})
    check_seeding(program, Path("/run"))


def check_node(program, command, **options):
    with tempfile.TemporaryFile("w+") as log:
        node = subprocess.Popen(command, stdout=log, stderr=log, **options)
        until("the node is ready", lambda: node.poll() is not None or status("http://127.0.0.1:8080/health/ready") == 200)
        assert node.poll() is None, (log.seek(0), log.read())
        produce_and_consume(lambda *arguments, **options: run(program, *arguments, **options), "127.0.0.1:9092")
        run(program, "produce", "numbers", input='{"n":1}\n{"n":2}\n')
        assert run(program, "sql", "SELECT SUM(n) AS total FROM numbers") == "total\n3\n"
        run(program, "sql", "--wait", "CREATE TABLE doubled AS SELECT 2 * n AS n FROM numbers")
        assert sorted(run(program, "consume", "doubled", "--read-committed", "-n", "2").split()) == ['{"n":2}', '{"n":4}']
        node.terminate()
        assert node.wait(40) == 0


def check_seeding(program, folder):
    def used():
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    def processor_seconds(*arguments):
        before = used()
        run(program, *arguments)
        return used() - before

    key = min(processor_seconds("secure", "key", folder / f"{n}.key") for n in range(5))
    seeding = key - min(processor_seconds("--version") for _ in range(5))
    print(f"a random key takes {seeding * 1000:.1f} ms longer than --version")
    assert seeding < SEEDING_SECONDS_MAX


way, *files = sys.argv[1:]
if way != "cargo":
    isolate()
with tempfile.TemporaryDirectory(prefix="ottla-install-") as scratch:
    try:
        {"tarball": tarball, "deb": deb, "cargo": cargo, "binary": binary}[way](Path(scratch), *files)
    finally:
        if os.path.ismount(scratch):
            run("umount", "--lazy", scratch)
print(f"{way}: produced and consumed")
