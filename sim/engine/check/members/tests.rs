//! Histories that break each rule. Entry `K` is appended and committed in second `K`.

use serde_json::{Value, json};
use yakt_cluster::raft::observe::Message;

use super::Order::{Promotion, Removal, Transfer};
use super::*;
use crate::record::hosts::http;

const SECOND: u64 = 1_000_000_000;

fn peer(node: NodeId) -> Peer {
    let directory = format!("{node:032}").parse().unwrap();
    Peer { raft: format!("n{node}:5010"), http: http(node), directory }
}

fn members(voters: &[&[NodeId]], learners: &[(NodeId, Peer)]) -> Membership {
    let nodes = voters.concat().into_iter().map(|node| (node, peer(node)));
    let nodes: BTreeMap<_, _> = nodes.chain(learners.to_vec()).collect();
    Membership::new(voters.iter().map(|set| set.iter().copied().collect()).collect(), nodes)
        .unwrap()
}

/// `nodes` append the next membership. The first one leads.
fn append(check: &mut MemberCheck, nodes: &[NodeId], members: Membership) -> Checked {
    let log_id = EntryId::new_term_index(1, check.entries.len() as u64);
    let (now, entry) =
        (log_id.index * SECOND, [LogEntry { log_id, payload: EntryPayload::Membership(members) }]);
    check.committed.insert(log_id, now);
    nodes.iter().try_for_each(|node| check.observe(now, *node, Step::Appended(&entry)))
}

/// The voters 1 and 2 admit the non-voter 3 in entry 1, which `holders` receive.
fn cluster(holders: &[NodeId]) -> MemberCheck {
    let mut check = MemberCheck { knows_all_requests: true, ..MemberCheck::default() };
    check.disk_lost(3);
    for node in 1..=3 {
        let mut options = NodeOptions::new(node, peer(node).raft, http(node), "");
        options.non_voter = node == 3;
        check.starts(0, &options);
    }
    append(&mut check, &[1, 2], members(&[&[1, 2]], &[])).unwrap();
    append(&mut check, holders, members(&[&[1, 2]], &[(3, peer(3))])).unwrap();
    check
}

fn promotion() -> Membership {
    members(&[&[1, 2], &[1, 2, 3]], &[])
}

/// An exchange with node 1, from just after entry 1 until after entry 2.
fn exchange(request: Request, status: u16, body: Value) -> Exchange {
    let (begun, ended) = (3 * SECOND / 2, Some(5 * SECOND / 2));
    Exchange { request, begun, ended, ..Exchange::answered(0, "", status, body) }
}

/// The status after entry 1.
fn status() -> Value {
    let nodes = [(1, "leader"), (2, "follower"), (3, "learner")].map(|(id, role)| {
        let Peer { raft, http, .. } = peer(id);
        json!({ "id": id, "raft": raft, "http": http, "role": role, "voter": id < 3,
            "nonVoter": id == 3, "matched": 1 })
    });
    json!({ "clusterId": peer(1).directory, "node": 1, "leader": 1, "term": 1, "committed": 1,
        "nodes": nodes })
}

fn verdict(check: &MemberCheck, exchanges: &[Exchange]) -> Checked {
    check.finish(exchanges, &Facts::default()).map_err(|violation| violation.what)
}

#[track_caller]
fn assert_breaks(checked: Checked, rule: &str) {
    let what = checked.expect_err(rule);
    assert!(what.contains(rule), "{what}");
}

#[test]
fn a_leader_appends_only_legal_changes() {
    let with = |third: Peer| members(&[&[1, 2]], &[(3, third)]);
    for (change, rule) in [
        (members(&[&[1, 2, 3]], &[]), "in one step"),
        (members(&[&[1, 2], &[1, 2, 4]], &[]), "was no learner"),
        (members(&[&[1, 2], &[2]], &[]), "its own removal"),
        (promotion(), "before it has caught up"),
        (with(Peer { directory: peer(4).directory, ..peer(3) }), "another data directory"),
        (with(Peer { http: http(4), ..peer(3) }), "which it never had"),
    ] {
        assert_breaks(append(&mut cluster(&[1, 2]), &[1], change), rule);
    }
    let mut check = cluster(&[1, 2]);
    append(&mut check, &[1], members(&[&[1, 2], &[1]], &[])).unwrap();
    assert_breaks(append(&mut check, &[1], members(&[&[1]], &[(2, peer(2))])), "as a learner");
}

#[test]
fn a_removal_and_a_promotion_need_an_accepted_request_for_that_directory() {
    for (order, change) in [(Removal, members(&[&[1, 2]], &[])), (Promotion, promotion())] {
        let mut check = cluster(&[1, 2, 3]);
        append(&mut check, &[1], change).unwrap();
        let unknown = || exchange(order.request(3), 504, Value::Null);
        assert_eq!(verdict(&check, &[unknown()]), Ok(()));
        let others = [
            exchange(order.request(2), 504, Value::Null),
            exchange(order.request(3), 503, Value::Null),
            exchange(order.validation(3), 200, status()),
            Exchange { begun: 0, ended: Some(1), ..unknown() },
            Exchange { begun: 3 * SECOND, ended: None, ..unknown() },
        ];
        assert_breaks(verdict(&check, &others), "no accepted request");
        let ahead = Facts { commits: vec![(SECOND, 9)], ..Facts::default() };
        assert_eq!(check.finish(&[unknown()], &ahead).is_err(), order == Promotion);
    }
}

#[test]
fn a_request_that_has_chosen_one_directory_removes_no_later_one() {
    let mut check = cluster(&[1, 2, 3]);
    append(&mut check, &[1], members(&[&[1, 2]], &[])).unwrap();
    let long = [Exchange { begun: 0, ..exchange(Removal.request(3), 504, Value::Null) }];
    let sent = Step::Sent(Message { number: 0, peer: 2, kind: "remove", what: &"" });
    check.observe(3 * SECOND / 2, 1, sent).unwrap();
    assert_eq!(verdict(&check, &long), Ok(()));
    check.observe(SECOND / 2, 1, sent).unwrap();
    assert_breaks(verdict(&check, &long), "no accepted request");
}

#[test]
fn a_new_disk_stands_only_after_its_promotion() {
    let stands = Step::Sent(Message { number: 0, peer: 1, kind: "pre-vote", what: &"" });
    let mut check = cluster(&[1, 2, 3]);
    assert_breaks(check.observe(0, 3, stands), "stands for election");
    append(&mut check, &[1], promotion()).unwrap();
    assert_eq!(check.observe(0, 3, stands), Ok(()));
}

#[test]
fn only_a_removed_node_stops_as_removed() {
    let mut check = cluster(&[1, 2]);
    append(&mut check, &[1], members(&[&[1, 2], &[1]], &[])).unwrap();
    append(&mut check, &[1], members(&[&[1]], &[])).unwrap();
    assert_breaks(check.stops_removed(2 * SECOND, 2), "it is a member");
    assert_eq!(check.stops_removed(3 * SECOND, 2), Ok(()));
}

#[test]
fn each_request_has_one_right_answer() {
    let check = cluster(&[1, 2, 3]);
    for (request, right) in [
        (Removal.validation(2), ""),
        (Promotion.validation(3), ""),
        (Promotion.request(2), ""),
        (Transfer.validation(2), ""),
        (Transfer.validation(3), "not_a_voter"),
        (Transfer.request(3), "not_a_voter"),
        (Removal.request(4), "unknown_member"),
        (Promotion.request(4), "unknown_member"),
    ] {
        for code in ["", "unknown_member", "last_voter", "not_a_voter"] {
            let (status, body) =
                if code.is_empty() { (200, status()) } else { (409, json!({ "code": code })) };
            let judged = verdict(&check, &[exchange(request.clone(), status, body)]);
            assert_eq!(judged.is_ok(), code == right, "{request:?} {code}: {judged:?}");
        }
    }
}

#[test]
fn a_success_is_committed_and_shown() {
    let mut check = cluster(&[1, 2, 3]);
    let success = |order: Order| [exchange(order.request(3), 200, status())];
    assert_breaks(verdict(&check, &success(Promotion)), "not committed");
    append(&mut check, &[1], members(&[&[1, 2]], &[])).unwrap();
    assert_breaks(verdict(&check, &success(Removal)), "outdated");
}

#[test]
fn a_status_agrees_with_the_logs() {
    let (check, get) = (cluster(&[1, 2, 3]), |body| exchange(Request::get("/cluster"), 200, body));
    for (field, value, rule) in [
        ("/node", json!(2), "the status of node 2"),
        ("/clusterId", json!(peer(2).directory), "another cluster"),
        ("/nodes/1/http", json!("n2:1"), "invented"),
        ("/nodes/2/role", json!("follower"), "the role"),
        ("/nodes/1/nonVoter", json!(true), "no non-voter"),
        ("/nodes/1/matched", json!(2), "never had"),
    ] {
        let mut wrong = status();
        *wrong.pointer_mut(field).unwrap() = value;
        assert_breaks(verdict(&check, &[get(status()), get(wrong)]), rule);
    }
}
