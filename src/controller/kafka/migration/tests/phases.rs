//! The steps between the phases, and the readers that each phase continues.

use yakt_metadata::Phase;

use super::*;
use crate::kafka::migration::{Fit, fit, is_rescued, tail_of};
use crate::kafka::protocol::quorum::FetchPartition;

fn at(last_epoch: i32, offset: i64) -> FetchPartition {
    FetchPartition { offset, last_epoch, ..FetchPartition::default() }
}

fn hand_back() -> Switch {
    Switch::Yield { voters: voters(), node: 1 }
}

#[test]
fn only_a_leading_cluster_takes_an_offset_and_nothing_thaws_a_handback() {
    let mut shadow = Shadow::new();
    assert!(shadow.run(&Command::Idle).unwrap_err().contains("is a shadow"));
    shadow.take_over();
    shadow.step(Switch::Freeze(voters())).unwrap();
    assert!(shadow.run(&Command::Idle).unwrap_err().contains("is frozen"));
    shadow.step(Switch::Thaw).and_then(|()| shadow.run(&Command::Idle)).unwrap();
    shadow.step(hand_back()).unwrap();
    assert!(shadow.run(&Command::Idle).unwrap_err().contains("handback"));
    for step in [Switch::Thaw, Switch::Lead, Switch::Outbid(5), Switch::Freeze(voters())] {
        shadow.step(step).unwrap_err();
    }
    shadow.run(&Command::Announce(KafkaOptions::new("h:2").controller(2).unwrap())).unwrap();
    assert_eq!(shadow.log(0).last().unwrap().decode(), Ok(render::kafka_voters(&voters())));
}

#[test]
fn a_snapshot_has_the_voters_of_the_log_while_the_nodes_change() {
    fn change_nodes(shadow: &mut Shadow, node: u64) {
        let at = |addr| Command::Announce(KafkaOptions::new(addr).controller(node).unwrap());
        for change in [at("joined:1"), at("moved:1"), Command::Retire(node - 1)] {
            shadow.run(&change).unwrap();
            let is_voters = |it: &LogRecord| matches!(it, LogRecord::Voters(_));
            let snapshot = Batch::read_all(&snapshots::encode(&shadow.state, 0)).unwrap();
            assert_eq!(
                snapshot.into_iter().flat_map(|it| it.records).find(is_voters),
                shadow.log(0).iter().map(|it| it.decode().unwrap()).rfind(is_voters),
                "{:?}",
                shadow.state.phase()
            );
        }
    }
    let mut shadow = Shadow::new();
    shadow.step(Switch::Stand).and_then(|()| shadow.seal(9)).unwrap();
    change_nodes(&mut shadow, 2);
    let freeze = || Switch::Freeze(voters());
    let steps =
        [Switch::Lead, freeze(), freeze(), Switch::Thaw, freeze(), Switch::Thaw, hand_back()];
    for (step, node) in steps.into_iter().zip(3..) {
        shadow.step(step).unwrap();
        shadow.arrive();
        change_nodes(&mut shadow, node);
    }
}

#[test]
fn a_step_from_before_a_seal_cannot_undo_it() {
    let mut shadow = Shadow::new();
    shadow.step(Switch::Stand).unwrap();
    let late = Command::Switch { turn: shadow.own().turn, step: Switch::Release { setback: None } };
    shadow.seal(2).unwrap();
    assert!(shadow.run(&late).is_err() && shadow.seal(2).is_err());
}

#[test]
fn an_obstacle_in_the_uncommitted_records_prevents_the_seal() {
    for (record, named) in [
        (level("metadata.version", 20), "Kafka 3.9"),
        (level("metadata.version", 34), "too new"),
        (level("future.version", 1), "too new"),
        (LogRecord::ZkState(records::ZkStateRecord { state: 1 }), "ZooKeeper"),
        (broker(3_001, 6), "--kafka-id-offset"),
    ] {
        let mut shadow = Shadow::new();
        shadow.step(Switch::Stand).unwrap();
        shadow.fetch(1, &[record]);
        assert!(shadow.seal(2).unwrap_err().contains(named), "{named}");
    }
}

#[test]
fn diverged_readers_are_cut_back_during_and_after_a_takeover() {
    let mut shadow = Shadow::new();
    shadow.step(Switch::Stand).unwrap();
    shadow.fetch(3, &[no_op(), no_op()]);
    // The last record stands for the cover.
    [4, 6, 7].into_iter().try_for_each(|epoch| shadow.seal(epoch)).unwrap();
    let tail = Batch::read_all(&tail_of(&shadow.state, 6..10).unwrap()).unwrap();
    assert!(tail.iter().map(|it| (it.epoch, it.offset)).eq([(3, 6), (4, 8), (6, 9)]));
    let snapshot = |sound: u64| Fit::Snapshot(sound.try_into().unwrap());
    let cut = |epoch, end| Fit::Diverges(Position { epoch, end });
    let fits = |state: &State| {
        [at(1, 7), at(2, 7), at(5, 9), at(0, 3), at(3, 8)].map(|it| fit(state, &it))
    };
    assert_eq!(fits(&shadow.state), [cut(1, 6), cut(1, 6), cut(4, 9), snapshot(0), Fit::InTail]);
    shadow.step(Switch::Lead).unwrap();
    assert_eq!(fits(&shadow.state), [cut(1, 6), cut(1, 6), cut(4, 9), snapshot(0), Fit::Continues]);
    assert!(shadow.state.kafka_position().epoch > 1 << 20);
    assert_eq!(
        fit(&shadow.state, &at(3, 10)),
        snapshot(0),
        "after a cut, it would ignore the seal"
    );
    let mut telling = at(3, 10);
    telling.high_watermark = 6;
    assert_eq!(fit(&shadow.state, &telling), snapshot(6), "it has not applied the offsets 6 and 7");
}

#[test]
fn own_batches_end_at_the_same_offsets_for_every_reader() {
    let mut shadow = Shadow::new();
    let more = (1..150).map(|index| {
        LogRecord::Partition(records::PartitionRecord { index, ..partition(&[1, 2]) })
    });
    shadow.commit(&more.chain([fence(1, 1)]).collect::<Vec<_>>()).unwrap();
    shadow.lead();
    let ends = |from| -> Vec<u64> {
        shadow
            .log(from)
            .iter()
            .zip(from + 1..)
            .filter(|it| it.0.ends_batch)
            .map(|it| it.1)
            .collect()
    };
    assert_eq!((ends(6), ends(192)), (vec![156, 157, 192, 256, 309], vec![256, 309]));
}

#[test]
fn a_restored_cluster_continues_no_switch_and_calls_no_signpost() {
    let mut shadow = Shadow::new();
    shadow.step(Switch::Stand).and_then(|()| shadow.seal(2)).unwrap();
    shadow.restore();
    assert_eq!(
        (shadow.state.phase(), shadow.image(), shadow.state.next_offset().get()),
        (Phase::Shadow, Shadow::new().image(), 6)
    );

    let mut leader = Shadow::new();
    leader.take_over();
    leader.restore();
    assert!(leader.own().is_muted && leader.step(Switch::Outbid(1 << 22)).is_err());
    leader.step(Switch::Confirm).and_then(|()| leader.step(Switch::Outbid(1 << 22))).unwrap();
    leader.run(&Command::Idle).unwrap();
    assert!(leader.state.kafka_position().epoch > 1 << 22);
}

#[test]
fn a_rescue_keeps_the_registrations_and_refuses_later_logs() {
    let mut shadow = Shadow::new();
    shadow.state.declare_rescue(70);
    shadow.restore();
    let is_lost = |state: &State| state.kafka().unwrap().is_lost(1.try_into().unwrap());
    assert!(!is_lost(&shadow.state) && shadow.partition().leader_epoch >= 1_000);
    assert_eq!(
        [at(1, 5), at(1, 6), at(1, 7), at(2, 3)].map(|it| is_rescued(&shadow.state, &it)),
        [true, true, false, false]
    );
    shadow.restore();
    assert!(is_lost(&shadow.state) && !is_rescued(&shadow.state, &at(1, 6)));
}
