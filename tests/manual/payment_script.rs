//! The scripted test of `examples/ledger` in `sim/scripts.md`.

use yakt::access::AccessRole;
use yakt::app::EventPosition;
use yakt_sim::script;

use super::payment_service::{Command, Ledger};

#[test]
fn a_payment_is_reported_again_after_the_crash_of_the_leader() {
    script!(Ledger).run(3, |sim| {
        let [alice, bob] = ["alice", "bob"].map(|name| sim.caller(name, AccessRole::Write));
        let [from, to] = [&alice, &bob].map(|it| it.propose(&Command::Open).unwrap().unwrap());
        let pay = Command::Pay { from, to, amount: 30, delay_seconds: 0 };
        assert_eq!(bob.propose(&pay).unwrap(), None);
        assert!(alice.propose(&pay).unwrap().is_some());

        let first = sim.attempt().unwrap();
        sim.crash(first.node);
        let second = sim.attempt().unwrap();
        assert_eq!((&second.key, second.effect.amount), (&first.key, 30));
        second.reply(());

        let mut events = sim.remote().events(Some(EventPosition::START));
        assert_eq!(sim.wait(events.next()).unwrap().1.amount, 30);
    });
}
