"""The tarball and the Debian package in the folder YAKT_PACKAGES.

dpkg installs the package below the root folder of each host. Its scripts see that folder as DPKG_ROOT.
systemd does not run there, so the tests start the unit's command line themselves.
"""

import gzip
import os
import re
import shlex
import unittest
from pathlib import Path

import files
from harness import Case, Host, output, run, until

PACKAGES = os.environ.get("YAKT_PACKAGES")
needs_packages = unittest.skipUnless(PACKAGES, "`.ci/release package` runs this test")
UNIT, SETTINGS = "/lib/systemd/system/yakt.service", "/etc/yakt/yakt.toml"
AS_ROOT = ["fakeroot"] if os.geteuid() else []


def built(pattern):
    (path,) = Path(PACKAGES).glob(pattern)
    return path


def dpkg(host, *arguments):
    host.path("/var/lib/dpkg/status").touch()
    # The root folder has no other package, so the program uses this machine's libraries.
    options = [f"--root={host.root}", f"--log={host.root}/dpkg.log", "--force-script-chrootless", "--force-depends"]
    output(run([*AS_ROOT, "dpkg", *options, *arguments], input=""))


def install(host):
    dpkg(host, "--install", built("*.deb"))


def contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Installation(Case):
    def assert_help(self, prefix, zsh_folder):
        """Checks the manual pages and the completions below `prefix`."""
        program, share = prefix / "bin/yakt", prefix / "share"

        def page(name):
            return output(run(["man", "--manpath", share / "man", name], env=os.environ | {"MANWIDTH": "200"}))

        commands = re.findall(r"^  ([a-z][a-z-]*) ", output(run([program, "--help"])), re.MULTILINE)
        self.assertIn("node", commands)
        overview = page("yakt")
        for command in set(commands) - {"help"}:
            self.assertIn(f"yakt-{command}(1)", overview)
            self.assertTrue(any(share.glob(f"man/man1/yakt-{command}.1*")), command)
        self.assertIn("--ensemble", page("yakt-node"))
        self.assertIn("--replication-factor", page("yakt-topics-create"))

        complete = 'source "$0"; COMP_WORDS=(yakt topics cr) COMP_CWORD=2; _yakt yakt cr topics; echo "${COMPREPLY[@]}"'
        self.assertEqual(output(run(["bash", "-c", complete, share / "bash-completion/completions/yakt"])), "create\n")
        for shell, path in (("fish", "fish/vendor_completions.d/yakt.fish"), ("zsh", f"zsh/{zsh_folder}/_yakt")):
            self.assertEqual((share / path).read_text(), output(run([program, "completions", shell])))


@needs_packages
class Debian(Installation):
    def configure(self, node):
        """Does the operator's work after an installation, and systemd's work before a start."""
        unit, settings = files.unit(node.path(UNIT)), node.path(SETTINGS)
        node.command = shlex.split(unit["ExecStart"])
        self.assertEqual(node.local(node.command[0]), str(node.path("/usr/bin/yakt")))
        node.path(f"/var/lib/{unit['StateDirectory']}").mkdir(exist_ok=True)
        settings.write_text(node.local(settings.read_text()))

    def test_five_nodes_keep_their_data_through_an_upgrade_a_removal_and_a_purge(self):
        site = self.site
        site.create_key("systemd")
        for name in files.machines():
            node = site.add_node(name, [], {})
            install(node)
            self.configure(node)
            site.copy_secrets(node)
        first, *_, last = site.nodes
        cluster = site.start()
        self.assert_secured(first)
        site.create_topic(first, "orders")
        self.assertTrue(site.has_topic(last, "orders"))

        # dpkg treats a second installation as an upgrade.
        edited = first.path(SETTINGS).read_text()
        self.assertNotEqual(edited, files.text("yakt.toml"))
        install(first)
        self.assertEqual(first.path(SETTINGS).read_text(), edited)
        site.create_topic(first, "invoices")

        for node in site.nodes:
            self.assertEqual(node.stop(), 0)
        for node in site.nodes:
            data = contents(node.path("/var/lib/yakt"))
            self.assertTrue(data)
            dpkg(node, "--remove", "yakt")
            self.assertFalse(node.path("/usr/bin/yakt").exists())
            self.assertTrue(node.path(SETTINGS).exists())
            dpkg(node, "--purge", "yakt")
            self.assertFalse(node.path(SETTINGS).exists())
            self.assertTrue(contents(node.path("/var/lib/yakt")) == data, "the purge has changed the data")
            # The user that owns the data stays, and so do the keys.
            self.assertRegex(node.path("/etc/passwd").read_text(), "(?m)^yakt:")
            install(node)
            self.configure(node)
        self.assertEqual(site.start(), cluster)
        for node in site.nodes:
            self.assertTrue(site.has_topic(node, "orders") and site.has_topic(node, "invoices"))
        until("the cluster is healthy", lambda: site.shell(files.readme("client")).returncode == 0)

    def test_an_installation_has_its_help_and_founds_no_cluster(self):
        node = Host(self.site, files.machines()[0])
        install(node)
        self.assert_help(node.path("/usr"), "vendor-completions")
        licenses = gzip.decompress(node.path("/usr/share/doc/yakt/THIRD-PARTY.gz").read_bytes()).decode()
        self.assertRegex(licenses, r"(?s)==== tokio v[^=]*Tokio Contributors.*==== the console.*preact")
        self.assertRegex(node.path("/etc/passwd").read_text(), f"(?m)^{files.unit(node.path(UNIT))['User']}:")

        self.assertEqual(list(node.root.glob("etc/systemd/system/*.wants/*")), [])
        scripts = [line for it in node.root.glob("var/lib/dpkg/info/yakt.p*") for line in files.lines(it.read_text())]
        self.assertEqual([line for line in scripts if "start" in line], [])
        self.assertEqual(sum("stop yakt.service" in line for line in scripts), 1)

        # A node that is started before it has its keys exits, and systemd does not restart it.
        self.configure(node)
        node.start()
        self.assertEqual(node.wait(), 2, node.output())
        self.assertEqual(contents(node.path("/var/lib/yakt")), {})

    def test_lintian_finds_no_error(self):
        output(run(["lintian", "--allow-root", "--fail-on", "error", built("*.deb")]))


@needs_packages
class Tarball(Installation):
    def test_the_files_fit_usr_local(self):
        host = Host(self.site, "machine")
        prefix = host.path("/usr/local")
        prefix.mkdir()
        output(run(["tar", "-xf", built("*.tar.gz"), "-C", prefix, "--strip-components=1", "--no-overwrite-dir"]))
        self.assert_help(prefix, "site-functions")
        self.assertEqual((prefix / "share/yakt/yakt.toml").read_text(), files.text("yakt.toml"))

        unit = files.unit(prefix / "lib/systemd/system/yakt.service")
        self.assertRegex(output(run([host.path(shlex.split(unit["ExecStart"])[0]), "--version"])), r"^yakt \d")
        users = host.path("/etc/passwd")
        output(run([*AS_ROOT, "systemd-sysusers", f"--root={host.root}"]))
        self.assertRegex(users.read_text(), f"(?m)^{unit['User']}:")
