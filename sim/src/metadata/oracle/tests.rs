//! Histories that contradict the model.

use hyper::StatusCode;
use yakt::machine::Timestamp;
use yakt::metadata::{Change, CreateTopic, Uuid};

use super::*;
use crate::record::request::{self, Request};

const SECOND: u64 = 1_000_000_000;

fn creation(number: u64, name: &str) -> Change {
    Change::CreateTopic(CreateTopic::empty(Uuid::from_u128(number.into()), name.parse().unwrap()))
}

/// A log that creates the topic `a` in second 1, and `b` in second 2. Also returns their records.
fn history() -> (Oracle, Vec<Value>) {
    let (mut oracle, mut state, mut records) = (Oracle::default(), Metadata::default(), vec![]);
    for (second, name) in [(1, "a"), (2, "b")] {
        let (clock, change) = (Timestamp::from_micros(second * 1_000_000), creation(second, name));
        let record = json!(state.run(clock, &change).unwrap());
        oracle.note(
            second * SECOND,
            1,
            Command { clock, key: None, content: Proposed::Plain(change) },
            &state,
        );
        assert_eq!(oracle.compare(&Ok(Some(record.clone())), &state), Ok(()));
        records.push(record);
    }
    (oracle, records)
}

/// Whether the oracle accepts this answer to a request in `second`.
fn accepts(second: u64, request: Request, status: u16, body: Value) -> bool {
    let answer = request::Answer::new(StatusCode::from_u16(status).unwrap(), body);
    let exchange = Exchange {
        request,
        begun: second * SECOND - SECOND / 10,
        ended: Some(second * SECOND + SECOND / 10),
        answer: Some(Ok(answer)),
        ..Exchange::answered(1, "", 200, Value::Null)
    };
    history().0.check(&[exchange], &[]).is_ok()
}

#[test]
fn a_command_with_another_output_or_other_records_is_caught() {
    let (mut oracle, mut state) = (Oracle::default(), Metadata::default());
    let clock = Timestamp::from_micros(1);
    state.run(clock, &creation(1, "a")).unwrap();
    oracle.note(
        0,
        1,
        Command { clock, key: None, content: Proposed::Plain(creation(1, "b")) },
        &state,
    );
    assert!(oracle.compare(&Err("duplicate_topic"), &state).unwrap_err().contains("the output"));
    let right = oracle.log[0].answer.clone();
    assert!(oracle.compare(&right, &state).unwrap_err().contains("the records"));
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
    let holds = |belief| history().0.check(&[], &[(SECOND + SECOND / 2, belief)]).is_ok();
    assert!(holds(Belief::Created("a".into())) && holds(Belief::NotCreated("c".into())));
    assert!(!holds(Belief::Created("b".into())) && !holds(Belief::NotCreated("b".into())));
    assert!(!holds(Belief::Active(Uuid::nil())) && !holds(Belief::Replaced(Uuid::nil())));
}
