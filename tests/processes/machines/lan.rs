//! Machines as network namespaces.

use std::net::Ipv4Addr;
use std::process::Command;

use crate::cluster::Cluster;
use crate::namespaces::Namespaces;
use crate::{procedure, scratch_dir, yakt};

/// The Raft port of every machine; HTTP is one above.
pub(super) const RAFT_PORT: u16 = 5010;

/// The last part of the test's own address.
const TEST: u8 = 254;

fn run(program: &str, args: &[&str]) {
    let output = Command::new(program).args(args).output().expect("the program exists");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} {args:?}: {errors}");
}

/// Machines that are connected by a switch. Machine N is the network namespace `yakt-T-N` with the
/// address 10.77.T.N, where T is the number of the network.
pub(super) struct Lan {
    number: u8,
    size: u8,
}

impl Lan {
    pub(super) fn new(_: &Namespaces, number: u8, size: u8) -> Self {
        let lan = Self { number, size };
        // `ip netns` keeps names below /run/netns. The new /run exists only in the test's own mount
        // namespace.
        run("mount", &["-t", "tmpfs", "tmpfs", "/run"]);
        let switch = format!("switch{number}");
        run("ip", &["link", "add", &switch, "type", "bridge"]);
        run("ip", &["addr", "add", &format!("10.77.{number}.{TEST}/24"), "dev", &switch]);
        run("ip", &["link", "set", &switch, "up"]);
        for id in 1..=size {
            let (machine, cable) = (lan.machine(id), format!("cable{number}-{id}"));
            run("ip", &["netns", "add", &machine]);
            let peer = ["type", "veth", "peer", "name", "eth0", "netns", &machine];
            run("ip", &[&["link", "add", &cable][..], &peer[..]].concat());
            run("ip", &["link", "set", &cable, "master", &switch, "up"]);
            let addr = format!("{}/24", lan.addr(id));
            lan.on(id, "ip", &["addr", "add", &addr, "dev", "eth0"]);
            lan.on(id, "ip", &["link", "set", "eth0", "up"]);
            lan.on(id, "ip", &["link", "set", "lo", "up"]);
        }
        lan
    }

    fn machine(&self, id: u8) -> String {
        format!("yakt-{}-{id}", self.number)
    }

    pub(super) fn addr(&self, id: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.number, id)
    }

    /// Runs a program on machine `id`.
    pub(super) fn on(&self, id: u8, program: &str, args: &[&str]) {
        let machine = self.machine(id);
        run("ip", &[&["netns", "exec", &machine, program][..], args].concat());
    }

    /// Drops the packets that machine `id` sends and that match `matching`.
    pub(super) fn drop_sent(&self, id: u8, matching: &str) {
        self.on(id, "nft", &["add", "table", "inet", "faults"]);
        let chain = "{ type filter hook output priority 0; }";
        self.on(id, "nft", &["add", "chain", "inet", "faults", "sent", chain]);
        self.on(id, "nft", &["add", "rule", "inet", "faults", "sent", matching, "drop"]);
    }

    /// Undoes [`Self::drop_sent`].
    pub(super) fn drop_nothing(&self, id: u8) {
        self.on(id, "nft", &["delete", "table", "inet", "faults"]);
    }

    /// The plan of a cluster with a node on each machine.
    pub(super) fn plan(&self) -> Cluster {
        plan((1..=self.size).map(|id| (self.addr(id), RAFT_PORT)))
    }

    /// The plan of a cluster whose nodes run beside the test, at its address in this network.
    pub(super) fn plan_here(&self, size: u16) -> Cluster {
        plan((0..size).map(|before| (self.addr(TEST), RAFT_PORT + 10 * before)))
    }

    /// An open cluster with a node on each machine.
    pub(super) fn cluster(&self) -> Cluster {
        let mut cluster = self.plan();
        for id in 1..=self.size {
            let mut command = self.yakt(id);
            command.args(listing_all(&cluster, id.into()).get_args()).arg("--insecure");
            cluster.run(id.into(), command);
        }
        cluster.wait_until_whole();
        cluster
    }

    /// The program on machine `id`.
    pub(super) fn yakt(&self, id: u8) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.machine(id)]).arg(yakt());
        command
    }
}

fn plan(raft: impl Iterator<Item = (Ipv4Addr, u16)>) -> Cluster {
    let places = raft.map(|(host, port)| ((host, port).into(), (host, port + 1).into()));
    Cluster::plan_at(yakt(), scratch_dir(), &places.collect::<Vec<_>>())
}

/// The command of node `id`, with all nodes in `-e`. It runs in the folder of the `cluster`.
pub(super) fn listing_all(cluster: &Cluster, id: u64) -> Command {
    let all: Vec<_> = cluster.nodes().iter().map(|it| format!("{}/{}", it.id, it.raft)).collect();
    let mut command =
        procedure::yakt(cluster, &["node", "-i", &id.to_string(), "-e", &all.join(",")]);
    command.arg("--data").arg(&cluster.node(id).data);
    command
}

impl Drop for Lan {
    fn drop(&mut self) {
        // Errors do not matter, because the namespaces disappear when the test run ends.
        for id in 1..=self.size {
            drop(Command::new("ip").args(["netns", "delete", &self.machine(id)]).output());
        }
        let switch = format!("switch{}", self.number);
        drop(Command::new("ip").args(["link", "delete", &switch]).output());
    }
}
