//! The brokers and the voters for which a takeover waits.

use yakt_metadata::{BrokerId, Command, Incarnation, SealProof};

use super::*;

fn id(number: u32) -> BrokerId {
    number.try_into().unwrap()
}

fn retreat() -> Switch {
    Switch::Retreat { voters: voters(), node: 1 }
}

/// Only the leader of the partition has arrived, and it has stopped.
fn without_its_leader() -> Shadow {
    let mut shadow = Shadow::new();
    shadow.lead();
    shadow.step(Switch::Arrive(id(1))).unwrap();
    let broker = Incarnation { broker_id: id(1), broker_epoch: 1_u64.try_into().unwrap() };
    shadow.submit(&Submission::trusted(Command::FenceBroker(broker))).unwrap();
    assert_eq!((shadow.partition().leader, shadow.partition().isr), (-1, vec![2, 3]));
    shadow
}

#[test]
fn a_broker_gains_a_leadership_only_when_it_arrives() {
    let mut shadow = without_its_leader();
    shadow.step(Switch::Arrive(id(3))).unwrap();
    assert_eq!(shadow.partition().leader, 3);
}

#[test]
fn kafka_gets_no_partition_that_only_waits_for_an_absent_broker() {
    for step in [retreat(), Switch::Yield { voters: voters(), node: 1 }] {
        let mut shadow = without_its_leader();
        shadow.step(step.clone()).unwrap();
        assert_eq!(shadow.partition().leader, 2);
        assert_eq!(shadow.log(0).last().unwrap().decode(), Ok(render::kafka_voters(&voters())));
        let is_named = shadow.own().setback.as_ref().is_some_and(|it| it.contains("brokers 2,3"));
        assert_eq!(is_named, step == retreat());
    }
}

#[test]
fn the_nodes_hand_back_only_while_they_wait() {
    let ends: [fn(&mut Shadow); 4] = [
        Shadow::arrive,
        Shadow::restore,
        |it| it.step(Switch::StopWaiting).unwrap(),
        |it| it.step(Switch::ConfirmStopped(vec![id(1), id(2), id(3)])).unwrap(),
    ];
    for end in ends {
        let mut shadow = Shadow::new();
        shadow.lead();
        for step in [Switch::Forget(vec![id(0)]), Switch::Freeze(voters())] {
            assert!(shadow.step(step).unwrap_err().contains("still waits for brokers 1,2,3"));
        }
        end(&mut shadow);
        shadow.step(retreat()).unwrap_err();
        shadow.step(Switch::Forget(vec![id(0)])).unwrap();
    }
}

#[test]
fn a_voter_without_a_proof_of_the_last_seal_stays_held_back() {
    let mut shadow = Shadow::new();
    shadow.step(Switch::Stand).and_then(|()| shadow.seal(8)).unwrap();
    shadow.step(Switch::Prove(vec![id(0)])).and_then(|()| shadow.seal(9)).unwrap();
    shadow.step(Switch::Lead).unwrap();
    shadow.restore();
    shadow.step(Switch::Forget(vec![id(0)])).unwrap();
    assert_eq!(shadow.own().takeover.proofs, [(id(0), SealProof::HeldBack)].into());
    shadow.step(Switch::ConfirmStopped(vec![id(0), id(1)])).unwrap();
    assert_eq!(shadow.own().takeover.proofs, [(id(0), SealProof::Read)].into());
}
