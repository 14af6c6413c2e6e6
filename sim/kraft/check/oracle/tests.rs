//! Histories that contradict the model.

use hyper::StatusCode;
use yakt_base::machine::{IdempotencyKey, Timestamp};
use yakt_metadata::{Command, CreateTopic, DeleteTopic, RegisterBroker, UnregisterBroker, Uuid};
use yakt_sim_engine::record::request::{self, Request};

use super::*;

const SECOND: u64 = 1_000_000_000;

fn creation(number: u64, name: &str) -> Command {
    Command::CreateTopic(CreateTopic::empty(Uuid::from_u128(number.into()), name.parse().unwrap()))
}

/// A log that creates the topic `a` in second 1, and `b` in second 2. Also returns their records.
fn history() -> (Oracle, Vec<Value>) {
    let (mut oracle, mut state, mut records) = (Oracle::default(), Metadata::default(), vec![]);
    for (second, name) in [(1, "a"), (2, "b")] {
        let (clock, change) = (Timestamp::from_micros(second * 1_000_000), creation(second, name));
        let record = json!(state.run(clock, &change.clone().into()).unwrap().into_record());
        oracle.note(
            second * SECOND,
            1,
            Input { clock, key: None, content: Proposed::Plain(change) },
            &Ok(None),
            &state,
        );
        assert_eq!(oracle.compare(&Ok(Some(record.clone())), &state), Ok(()));
        records.push(record);
    }
    (oracle, records)
}

/// Whether the oracle accepts this answer to a request in `second`.
fn accepts(second: u64, request: Request, status: u16, body: Value) -> bool {
    history().0.check(&[exchange(second, request, status, body)], &[], &Facts::default()).is_ok()
}

fn exchange(second: u64, request: Request, status: u16, body: Value) -> Exchange {
    let answer = request::Answer::new(StatusCode::from_u16(status).unwrap(), body);
    Exchange {
        request,
        begun: second * SECOND - SECOND / 10,
        ended: Some(second * SECOND + SECOND / 10),
        answer: Some(Ok(answer)),
        ..Exchange::answered(1, "", 200, Value::Null)
    }
}

#[test]
fn a_command_with_another_output_or_other_records_is_caught() {
    let (mut oracle, mut state) = (Oracle::default(), Metadata::default());
    let clock = Timestamp::from_micros(1);
    state.run(clock, &creation(1, "a").into()).unwrap();
    oracle.note(
        0,
        1,
        Input { clock, key: None, content: Proposed::Plain(creation(1, "b")) },
        &Ok(None),
        &state,
    );
    assert!(oracle.compare(&Err("duplicate_topic"), &state).unwrap_err().contains("the output"));
    let right = oracle.log[0].answer.clone();
    assert!(oracle.compare(&right, &state).unwrap_err().contains("the records"));
}

#[test]
fn an_entry_that_its_topic_does_not_find_is_caught() {
    let mut oracle = history().0;
    oracle.log[1].entry.as_mut().unwrap().action = "repair_partitions".to_owned();
    let search = |name| {
        let mut state = Metadata::default();
        state.run(Timestamp::from_micros(2_000_000), &creation(2, name).into()).unwrap();
        history::check_search(&oracle.log[1], &oracle.model, &state)
    };
    assert_eq!(search("b"), Ok(()));
    assert!(search("c").unwrap_err().contains("topic b lacks"));
}

#[test]
fn the_model_explains_only_the_unclean_elections_of_the_named_command() {
    let mut oracle = history().0;
    let record = |id: u32, recovering: bool| {
        let topic = Uuid::from_u128(1);
        json!({ "fields": { "topicUUID": topic, "partitionId": id, "ISR": [3], "recovering": recovering } })
    };
    oracle.log[1].index = 9;
    oracle.log[1].recovering =
        history::recovering_in(&[record(0, true), record(1, false)], &oracle.model);
    let behind = |partition: &str, leader: u32, id: u64| {
        let fields = format!("partition={partition:?} leader={leader} via=\"http\" id={id}");
        oracle.command_behind(&format!("unclean election {fields}"))
    };
    assert_eq!(behind("a-0", 3, 2_000_000), Some(9));
    for (partition, leader) in [("a-1", 3), ("b-0", 3), ("a-0", 2)] {
        assert_eq!(behind(partition, leader, 2_000_000), None);
    }
    assert_eq!([0, 1_000_000, 2_000_001].map(|id| behind("a-0", 3, id)), [None; 3]);
}

#[test]
fn an_outdated_or_incomplete_read_is_caught() {
    let records = history().1;
    let topics = |offset: f64, count: usize| json!({ "offset": offset, "records": { "TopicRecord": records[..count] } });
    assert!(accepts(3, Request::get("/get_topics"), 200, topics(2.0, 2)));
    assert!(!accepts(3, Request::get("/get_topics"), 200, topics(2.0, 1)));
    assert!(!accepts(3, Request::get("/get_topics"), 200, topics(1.0, 1)));
    assert!(accepts(3, Request::get("/get_topics?consistency=stale"), 200, topics(1.0, 1)));
    let diff = |upserted: &[Value]| json!({ "snapshot": "diff", "offset": 2.0, "upserted": { "TopicRecord": upserted } });
    let poll = || Request::get("/client_mgmt/1?mode=diff");
    assert!(accepts(3, poll(), 200, diff(&records[1..])));
    assert!(!accepts(3, poll(), 200, diff(&records)) && !accepts(3, poll(), 200, diff(&[])));
}

#[test]
fn a_misread_write_or_a_wrong_refusal_is_caught() {
    let (record, create) = (history().1.remove(1), |body| Request::post("/create_topic", body));
    assert!(accepts(2, create(json!({ "name": "b" })), 201, record.clone()));
    assert!(!accepts(2, create(json!({ "name": "b", "partitions": 2 })), 201, record));
    let duplicate = json!({ "code": "duplicate_topic" });
    assert!(accepts(3, create(json!({ "name": "b" })), 409, duplicate.clone()));
    assert!(!accepts(1, create(json!({ "name": "b" })), 409, duplicate));
}

#[test]
fn a_wrong_answer_about_stops_minimums_or_guard_rails_is_caught() {
    let stop = || Request::get("/can_stop_brokers?brokers=1");
    assert!(accepts(3, stop(), 404, json!({ "code": "unknown_broker" })));
    assert!(!accepts(3, stop(), 200, json!({ "offset": 2.0, "canStop": true })));
    let health = |count: u32| {
        accepts(3, Request::get("/describe_health"), 200, json!({ "belowMinIsr": count }))
    };
    assert!(health(0) && !health(1));
    let change = Request::post("/alter_guard_rails", json!({ "maxPartitions": 1 }));
    assert!(!accepts(2, change, 204, Value::Null));
}

#[test]
fn a_watch_that_skips_a_record_or_ignores_its_filter_is_caught() {
    let records = history().1;
    let batch = |offset: usize| {
        let data = json!({ "offset": offset, "term": 1, "records": [records[offset]] });
        format!("event: batch\ndata: {data}\nid: {}\n\n", offset + 1)
    };
    let watch = |query: &str, text: String| {
        accepts(3, Request::get(format!("/watch/0?{query}")), 200, json!(text))
    };
    let only_b = format!("topicUUID={}", Uuid::from_u128(2));
    assert!(watch("", batch(0) + &batch(1)) && watch(&only_b, batch(1)));
    assert!(!watch("", batch(1)) && !watch(&only_b, batch(0)));
    assert!(!watch("", batch(0) + &batch(0)) && !watch("", "event: ready\nid: 1\n\n".to_owned()));
}

#[test]
fn a_false_statement_of_the_client_is_caught() {
    let holds = |belief| {
        history().0.check(&[], &[(SECOND + SECOND / 2, belief)], &Facts::default()).is_ok()
    };
    assert!(holds(Belief::Created("a".into())) && holds(Belief::NotCreated("c".into())));
    assert!(!holds(Belief::Created("b".into())) && !holds(Belief::NotCreated("b".into())));
    assert!(!holds(Belief::Active(Uuid::nil())) && !holds(Belief::Replaced(Uuid::nil())));
}

/// Judges `attempts` with the key `k`, as (second, topic to delete, status, body). In the log, that
/// key deletes `a` in second 3, and again in second 700. A null body stands for the first output.
fn retried(attempts: &[(u64, &str, u16, Value)]) -> Result<(), String> {
    let (mut oracle, state) = (history().0, Metadata::default());
    for (second, key) in [(3, "k"), (600, "x"), (650, "y"), (700, "k")] {
        let command = Input {
            clock: Timestamp::from_micros(second * 1_000_000),
            key: IdempotencyKey::new(key, 0).ok(),
            content: Proposed::Plain(Command::DeleteTopic(DeleteTopic {
                topic: Uuid::from_u128(1),
            })),
        };
        oracle.note(second * SECOND, 1, command, &Ok(None), &state);
    }
    let first = oracle.log[2].answer.clone().unwrap().unwrap();
    let exchanges = attempts.iter().map(|(second, topic, status, body)| {
        let request = Request::delete(format!("/delete_topic/{topic}")).keyed("k");
        exchange(*second, request, *status, if body.is_null() { &first } else { body }.clone())
    });
    oracle.check_retries(&exchanges.collect::<Vec<_>>()).map_err(|(_, what)| what)
}

const DELETED: (u64, &str, u16, Value) = (3, "a", 200, Value::Null);
const LOST: (u64, &str, u16, Value) = (3, "a", 504, Value::Null);

fn refusal(code: &str) -> Value {
    json!({ "code": code })
}

#[track_caller]
fn assert_caught(attempts: &[(u64, &str, u16, Value)], reason: &str) {
    let what = retried(attempts).unwrap_err();
    assert!(what.contains(reason), "{what}");
}

#[test]
fn a_retry_that_is_answered_from_the_present_state_is_caught() {
    assert_eq!(retried(&[LOST, (5, "a", 503, json!({})), (9, "a", 200, Value::Null)]), Ok(()));
    assert_caught(&[DELETED, (9, "a", 404, refusal("unknown_topic"))], "another attempt got 200");
    assert_caught(&[LOST, (9, "a", 404, refusal("unknown_topic"))], "has the output");
    assert_caught(&[DELETED, (9, "a", 201, Value::Null)], "another attempt got 200");
    assert_caught(&[DELETED, (9, "a", 400, refusal("invalid_field"))], "another attempt");
    assert_caught(&[DELETED, (9, "a", 409, refusal("quota_exceeded"))], "already made");
}

#[test]
fn a_refusal_that_is_not_remembered_is_caught() {
    assert_eq!(retried(&[(1, "c", 400, refusal("invalid_path"))]), Ok(()));
    assert_caught(&[(1, "c", 404, refusal("unknown_topic"))], "no command");
    let reworded = json!({ "code": "unknown_topic", "detail": "other" });
    assert_caught(
        &[(700, "a", 404, refusal("unknown_topic")), (701, "a", 404, reworded)],
        "another attempt",
    );
}

#[test]
fn a_key_belongs_to_one_request() {
    let reused = || refusal("idempotency_key_reused");
    assert_eq!(retried(&[DELETED, (9, "b", 409, reused())]), Ok(()));
    assert_caught(&[DELETED, (9, "b", 200, Value::Null)], "belongs to another request");
    assert_caught(&[LOST, (9, "a", 409, reused())], "no other request");
}

#[test]
fn a_key_is_remembered_for_ten_minutes() {
    let unknown = |second| (second, "a", 404, refusal("unknown_topic"));
    assert_eq!(retried(&[DELETED, (602, "a", 200, Value::Null), unknown(700)]), Ok(()));
    assert_caught(&[DELETED, unknown(602)], "another attempt");
    assert_caught(&[DELETED, (660, "a", 200, Value::Null)], "no command");
    assert_caught(&[DELETED, (700, "a", 200, Value::Null)], "has the output");
}

#[test]
fn a_refused_retry_is_blamed_only_for_a_change_since_the_restore() {
    let create = |oracle: &mut Oracle, second: u64, name: &str| {
        let command = Input {
            clock: Timestamp::from_micros(second * 1_000_000),
            key: IdempotencyKey::new(name, 0).ok(),
            content: Proposed::Plain(creation(second, name)),
        };
        oracle.index = Some(second);
        oracle.note(second * SECOND, 1, command, &Ok(None), &Metadata::default());
    };
    let blamed = |oracle: &Oracle| {
        ["kept", "lost"].map(|name| {
            let request = Request::post("/create_topic", json!({ "name": name })).keyed(name);
            oracle.check(&[exchange(9, request, 503, json!({}))], &[], &Facts::default()).is_err()
        })
    };
    let mut oracle = Oracle::default();
    create(&mut oracle, 1, "kept");
    create(&mut oracle, 2, "lost");
    assert_eq!(blamed(&oracle), [true, true]);
    oracle.restored(1);
    assert_eq!(blamed(&oracle), [false, false]);
    create(&mut oracle, 9, "lost");
    assert_eq!(blamed(&oracle), [false, true]);
}

#[test]
fn only_an_accepted_heartbeat_may_miss_what_its_leader_has_not_applied() {
    let uuid = Uuid::from_u128(1);
    let registration = Command::RegisterBroker(RegisterBroker {
        uuid,
        broker_id: 1_u32.try_into().unwrap(),
        host: "b1".parse().unwrap(),
        port: "9092".parse().unwrap(),
        security_protocol: yakt_metadata::SecurityProtocol::default(),
        rack_id: yakt_metadata::RackId::default(),
        session: None,
    });
    let removal = Command::UnregisterBroker(UnregisterBroker { broker: uuid.into(), epoch: None });
    let (mut oracle, mut facts) = (Oracle::default(), Facts::default());
    facts.leads(0, 1, 1);
    // A follower applies the changes in seconds 10 and 20, and the leader five seconds later.
    for (second, change) in [(10, registration), (20, removal)] {
        let clock = Timestamp::from_micros(second * 1_000_000);
        let command = Input { clock, key: None, content: Proposed::Plain(change) };
        oracle.index = Some(second);
        oracle.note(second * SECOND, 1, command, &Ok(None), &Metadata::default());
        facts.lives.get_mut(&1).unwrap().applied.push(((second + 5) * SECOND, second));
    }
    let allows = |facts: &Facts, second, status, body| {
        let beat = Request::post("/broker_heartbeat", json!({ "brokerId": 1, "brokerEpoch": 0 }));
        oracle.check(&[exchange(second, beat, status, body)], &[], facts).is_ok()
    };
    let may_accept =
        |facts: &Facts, second| allows(facts, second, 200, json!({ "isFenced": false }));
    let may_refuse = |second| allows(&facts, second, 409, refusal("stale_broker_epoch"));
    assert_eq!([9, 16, 22, 26].map(|it| may_accept(&facts, it)), [false, true, true, false]);
    assert_eq!([9, 12, 22].map(may_refuse), [true, false, true]);
    facts.leads(21 * SECOND, 2, 2);
    assert!(!may_accept(&facts, 22), "a replaced leader has answered");
}

#[test]
fn a_pause_without_a_command_or_a_wrong_list_of_jobs_is_caught() {
    let pause = || Request::post("/alter_job", json!({ "id": 1, "action": "pause" }));
    assert!(accepts(3, pause(), 404, refusal("unknown_job")));
    assert!(!accepts(3, pause(), 409, refusal("job_conflict")));
    assert!(!accepts(3, pause(), 200, json!({ "id": 1, "state": "paused" })));
    let empty = || Request::post("/alter_job", json!({ "id": 1 }));
    assert!(accepts(3, empty(), 400, refusal("invalid_field")));
    assert!(!accepts(3, empty(), 404, refusal("unknown_job")));
    let lists = |jobs: Value, cordons: Value| {
        let body = json!({ "available": true, "healing": false, "jobs": jobs, "cordonedBrokers": cordons });
        accepts(3, Request::get("/get_jobs"), 200, body)
    };
    assert!(lists(json!([]), json!([])));
    assert!(!lists(json!([{ "id": 1 }]), json!([])) && !lists(json!([]), json!([1])));
}

#[test]
fn a_false_or_incomplete_history_is_caught() {
    let mut oracle = history().0;
    let accepts = |oracle: &Oracle, count: usize| {
        let entries: Vec<_> = oracle.log[..count].iter().rev().map(|it| &it.entry).collect();
        let read = exchange(3, Request::get("/get_history"), 200, json!({ "entries": entries }));
        oracle.check(&[read], &[], &Facts::default()).is_ok()
    };
    assert!(!accepts(&oracle, 2), "the entries have no callers");
    for entry in oracle.log.iter_mut().filter_map(|it| it.entry.as_mut()) {
        entry.caller = Some("anonymous".to_owned());
    }
    assert!(accepts(&oracle, 2) && !accepts(&oracle, 1));
    oracle.log[1].entry = oracle.log[0].entry.take();
    assert!(history::check_entry(&oracle.log[0], &[]).unwrap_err().contains("the action"));
    assert!(history::check_entry(&oracle.log[1], &[]).unwrap_err().contains("the topic"));
}
