//! The network splits as if a switch, a firewall or a cable failed. Clients still reach all nodes.
//! They also send requests to a leader that is cut off from its followers. This leader must not
//! answer with outdated data.

use rand::RngExt;

use super::run::Run;
use crate::record::Violation;
use crate::record::hosts::host;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(4, run.cluster.size());
    for _ in 0..6 {
        run.pause(100..1_500).await;
        let leader = run.cluster.wait_for_leader().await?;
        cut(&mut run, leader);
        run.pause(200..5_000).await;
        if run.one_in(3) {
            // The network heals, and immediately splits around another node.
            run.cluster.world().net().heal();
            let other = run.rng.random_range(1..=run.cluster.size());
            cut(&mut run, other);
            run.pause(200..3_000).await;
        }
        run.cluster.world().net().heal();
    }
    run.finish(workload).await
}

/// Splits the network around `node` in a random way.
fn cut(run: &mut Run, node: u64) {
    let net = run.cluster.world().net().clone();
    let hosts: Vec<String> = (0..run.cluster.size())
        .map(|step| host((node - 1 + step) % run.cluster.size() + 1))
        .collect();
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    match run.rng.random_range(0..8) {
        // The node is cut off, alone or together with one other node.
        0 | 1 => net.partition(&[&hosts[..1], &hosts[1..]]),
        2 => net.partition(&[&hosts[..2], &hosts[2..]]),
        // The node is cut off together with two other nodes. In a cluster of five, these three are
        // the majority.
        3 => net.partition(&[&hosts[..3], &hosts[3..]]),
        // The other nodes receive nothing from the node, or the node receives nothing from them.
        4 => hosts[1..].iter().for_each(|other| net.block(hosts[0], other)),
        5 => hosts[1..].iter().for_each(|other| net.block(other, hosts[0])),
        // Two groups that cannot reach each other. The node can reach both.
        6 => net.partition(&[&hosts[1..3], &hosts[3..]]),
        // A ring: each node reaches only its two neighbours.
        _ => {
            for (a, from) in hosts.iter().enumerate() {
                for (b, to) in hosts.iter().enumerate() {
                    let apart = a.abs_diff(b);
                    if apart > 1 && apart < hosts.len() - 1 {
                        net.block(from, to);
                    }
                }
            }
        }
    }
}
