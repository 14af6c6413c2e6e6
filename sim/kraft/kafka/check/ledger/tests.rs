use yakt_controller::kafka::protocol::resource::BROKER;

use super::*;
use crate::kafka::configs::UNCLEAN;

const KEY: Key = (Uuid::from_u128(9), 0);
const MESSAGE: Entry = Entry { epoch: 0, value: 100 };

/// A partition on the brokers 1 to 3. The ISR is 1 and 2, and 1 has acknowledged [`MESSAGE`].
struct History {
    ledger: Ledger,
    image: Image,
}

fn full() -> Log {
    let mut log = Log::default();
    log.append([MESSAGE]);
    log
}

impl History {
    fn new(has_elr: bool, allows_unclean: bool) -> Self {
        let mut image = Image::default();
        image.features.extend(has_elr.then(|| ("eligible.leader.replicas.version".to_owned(), 1)));
        image
            .configs
            .insert((BROKER, String::new(), UNCLEAN.to_owned()), allows_unclean.to_string());
        image.topics.insert(KEY.0, format!("{DATA}1"));
        image.brokers.extend((1..=3).map(|id| (id, RegisterBrokerRecord::default())));
        let (replicas, directories) = (vec![1, 2, 3], vec![Uuid::max(); 3]);
        let record = PartitionRecord {
            topic: KEY.0,
            replicas,
            directories,
            isr: vec![1, 2],
            leader: 1,
            ..Default::default()
        };
        image.partitions.insert((KEY.0, 0), record);
        let mut ledger = Ledger::default();
        ledger.applied(&image, 1);
        ledger.acknowledged(KEY, 0, MESSAGE);
        Self { ledger, image }
    }

    /// `broker` registers again, and a leader epoch begins with this ISR and ELR.
    fn returns(&mut self, broker: i32, isr: &[i32], elr: &[i32]) {
        let end = self.ledger.end + 1;
        self.image.brokers.get_mut(&broker).unwrap().broker_epoch = end;
        let record = self.image.partitions.get_mut(&(KEY.0, 0)).unwrap();
        (record.isr, record.elr) = (isr.to_vec(), Some(elr.to_vec()));
        record.leader = isr.first().copied().unwrap_or(-1);
        record.leader_epoch += 1;
        self.ledger.applied(&self.image, end);
    }

    fn may_lead_with(&mut self, log: &Log) -> bool {
        let record = &self.image.partitions[&(KEY.0, 0)];
        self.ledger.leads(KEY, record.leader, record.leader_epoch.cast_unsigned(), log).is_ok()
    }
}

#[test]
fn a_damaged_replica_leads_only_under_the_rules_that_cannot_prevent_it() {
    for (has_elr, loss, is_excused) in [
        (false, Loss::Directory, false),
        (true, Loss::Directory, false),
        (false, Loss::Unsynced, true),
        (true, Loss::Unsynced, false),
    ] {
        let mut history = History::new(has_elr, false);
        history.ledger.damaged(KEY, 1, loss, &[]);
        history.returns(1, &[1], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), is_excused, "{has_elr} {loss:?}");
    }
}

#[test]
fn a_new_directory_counts_as_filled_once_its_process_joins_the_isr() {
    for (isr, has_elr, is_excused) in
        [(&[2, 1][..], false, true), (&[2, 1], true, false), (&[2], false, false)]
    {
        let mut history = History::new(has_elr, false);
        history.ledger.damaged(KEY, 1, Loss::Directory, &[]);
        history.returns(1, &[2], &[]);
        history.returns(3, &[2], &[]);
        history.ledger.damaged(KEY, 1, Loss::Unsynced, &[]);
        history.returns(3, isr, &[]);
        history.returns(1, &[1], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), is_excused, "{isr:?} {has_elr}");
    }
}

#[test]
fn the_last_known_leader_needs_its_directory_and_an_empty_elr() {
    for (loss, elr, is_excused) in [
        (Loss::Unsynced, &[][..], true),
        (Loss::Unsynced, &[2], false),
        (Loss::Directory, &[], false),
    ] {
        let mut history = History::new(true, false);
        history.ledger.damaged(KEY, 1, loss, &[]);
        history.returns(1, &[], elr);
        history.returns(1, &[1], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), is_excused, "{loss:?} {elr:?}");
    }
}

#[test]
fn an_unregistered_replica_stays_eligible_until_it_returns() {
    for returns in [false, true] {
        let mut history = History::new(true, false);
        history.ledger.damaged(KEY, 1, Loss::Unsynced, &[]);
        let unregistered = history.image.brokers.remove_entry(&2);
        history.returns(1, &[], &[2]);
        history.image.brokers.extend(unregistered.filter(|_| returns));
        history.returns(3, &[1], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), returns);
    }
}

#[test]
fn only_kafka_may_elect_a_replica_that_a_move_has_deleted() {
    for (replicas, is_by_kafka, is_excused) in
        [(&[1][..], true, true), (&[1], false, false), (&[1, 2], true, false)]
    {
        let mut history = History::new(true, false);
        history.ledger.is_by_kafka = is_by_kafka;
        for (replicas, isr, elr) in
            [(replicas, &[1][..], &[2][..]), (&[1, 2], &[], &[1, 2]), (&[1, 2], &[2], &[1])]
        {
            history.image.partitions.get_mut(&(KEY.0, 0)).unwrap().replicas = replicas.to_vec();
            history.returns(3, isr, elr);
        }
        assert_eq!(history.may_lead_with(&Log::default()), is_excused);
    }
}

#[test]
fn an_unclean_election_must_be_allowed() {
    for is_allowed in [false, true] {
        let mut history = History::new(false, is_allowed);
        history.returns(3, &[3], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), is_allowed);
    }
}

#[test]
fn a_message_that_has_survived_an_unclean_election_must_stay() {
    let mut history = History::new(false, true);
    history.returns(3, &[3], &[]);
    assert!(history.may_lead_with(&full()));
    assert!(history.ledger.check(KEY, &Log::default()).is_err());
}

#[test]
fn a_restore_keeps_the_messages_of_the_member_that_returns_last() {
    for ([first, last], is_excused) in [([2, 1], false), ([1, 2], true)] {
        let mut history = History::new(false, true);
        history.ledger.restored();
        history.ledger.applied(&history.image, 1);
        history.ledger.await_heirs(|_, broker, _| (broker == 1).then(full));
        history.returns(first, &[last], &[]);
        history.returns(last, &[3], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), is_excused);
    }
}

#[test]
fn only_the_stated_retention_deletes() {
    let mut ledger = History::new(false, false).ledger;
    assert!(ledger.deleted(KEY, MESSAGE.value, MESSAGE.value).is_err());
    assert!(ledger.check(KEY, &Log::default()).is_err());
    assert_eq!(ledger.deleted(KEY, MESSAGE.value, MESSAGE.value + 1), Ok(()));
    assert_eq!(ledger.check(KEY, &Log::default()), Ok(()));
}

#[test]
fn only_the_writes_of_a_later_leader_excuse_the_loss_of_a_rivals_message() {
    let log = |entry| {
        let mut log = Log::default();
        log.append([entry]);
        log
    };
    let (mut ledger, rival, empty) =
        (History::new(true, true).ledger, log(MESSAGE), Log::default());
    assert!(ledger.compare(KEY, 9, (&empty, &rival), true).is_err());
    assert_eq!(ledger.compare(KEY, 9, (&empty, &empty), false), Ok(()));
    let later = log(Entry { epoch: 8, value: 99 });
    assert_eq!(ledger.compare(KEY, 9, (&later, &rival), true), Ok(()));
    assert!(ledger.compare(KEY, 9, (&later, &rival), false).is_err());
    assert_eq!(ledger.cuts(KEY, &rival, &empty), Ok(()));
    ledger.split();
    assert!(ledger.cuts(KEY, &rival, &empty).is_err());
}

#[test]
fn from_version_5_on_a_damaged_replica_leads_only_by_an_admitted_unclean_election() {
    for (is_automatic, recovery_state, is_excused) in
        [(false, 0, false), (true, 0, false), (true, 1, true)]
    {
        let mut history = History::new(false, false);
        history.ledger.keeps_full_isrs = true;
        history.ledger.damaged(KEY, 1, Loss::Unsynced, &[]);
        history.returns(1, &[], &[]);
        history.ledger.is_automatic = is_automatic;
        history.image.partitions.get_mut(&(KEY.0, 0)).unwrap().recovery_state = recovery_state;
        history.returns(1, &[1], &[]);
        assert_eq!(history.may_lead_with(&Log::default()), is_excused);
    }
}
