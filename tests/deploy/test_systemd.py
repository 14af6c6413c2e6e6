"""yakt.service and yakt.toml."""

import files
from harness import PROGRAM, Case, output, run, until


class Unit(Case):
    def write_unit(self):
        # systemd-analyze checks that the program exists.
        path = self.site.folder / "yakt.service"
        path.write_text(files.text("yakt.service").replace("/usr/local/bin/yakt", PROGRAM))
        return path

    def test_systemd_accepts_every_line(self):
        # An unknown key is only a warning, and the machine's own units may cause others.
        self.assertNotIn("yakt.service", output(run(["systemd-analyze", "verify", self.write_unit()])))
        self.assertEqual(files.unit()["WantedBy"], "multi-user.target")

    def test_the_node_is_confined(self):
        self.assertNotIn(files.unit()["User"], ("root", "0"))
        # The exposure is between 0 and 100. A unit without restrictions has 96.
        output(run(["systemd-analyze", "security", "--offline=true", "--threshold=20", self.write_unit()]))

    def test_five_machines_form_a_cluster_and_a_restart_follows_only_the_right_exits(self):
        site, final = self.site, [int(code) for code in files.unit()["RestartPreventExitStatus"].split()]
        self.assertEqual(final, [2, 3, 4, 5])
        site.add_machines()
        site.start()
        self.assert_secured(site.nodes[0])
        until("the cluster is healthy", lambda: site.shell(files.readme("client")).returncode == 0)

        last = site.nodes[-1]
        self.assertTrue(any(last.path("/var/lib/yakt").iterdir()))
        remove = files.readme("client").replace("yakt health", "yakt remove --node 5")
        until("node 5 is removed", lambda: not last.runs() or site.shell(remove).returncode == 0)
        self.assertIn(last.wait(), final)

        with last.path("/etc/yakt/yakt.toml").open("a") as settings:
            settings.write("no-such-key = 1\n")
        last.start()
        self.assertIn(last.wait(), final)
        self.assertEqual(site.nodes[0].stop(), 0)
