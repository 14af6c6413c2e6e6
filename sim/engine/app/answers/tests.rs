//! Histories that keep and break each rule.

use serde_json::json;

use super::*;

/// State N is in force from the time 10 N on, and answers every query with N.
struct Decades;

impl Timeline for Decades {
    fn at(&self, nanos: u64) -> usize {
        usize::try_from(nanos / 10).unwrap()
    }

    fn answers(&self, moment: usize, _: &str, _query: &Value) -> Vec<Value> {
        vec![json!(moment)]
    }
}

fn call(path: &'static str, begun: u64, ended: u64, answer: u64) -> Call<'static> {
    let result = Told::Answer(json!(answer));
    Call {
        number: 0,
        client: "c1",
        caller: "ann",
        path,
        key: None,
        body: json!("add"),
        begun,
        ended,
        result,
    }
}

fn told(result: Told) -> Call<'static> {
    Call { result, ..call(PROPOSE, 10, 20, 0) }
}

fn keyed(call: Call<'static>) -> Call<'static> {
    Call { key: Some("a"), ..call }
}

/// The broken rule, if "add" takes effect at these times, with these keys and outputs.
fn broken(calls: &[Call<'_>], log: &[(u64, &str, u64)]) -> String {
    let execution = |&(at, key, output): &(u64, &str, u64)| Execution {
        at,
        key: key.to_owned(),
        caller: Some("ann".to_owned()),
        command: json!("add"),
        output: json!(output),
    };
    let judged = check(calls, &log.iter().map(execution).collect::<Vec<_>>(), &Decades);
    judged.err().map(|it| it.what.split(':').next().unwrap().to_owned()).unwrap_or_default()
}

#[test]
fn an_acknowledged_command_takes_effect_once_within_its_call() {
    let calls = [call(PROPOSE, 10, 20, 1)];
    assert_eq!(broken(&calls, &[(15, "a", 1)]), "");
    for log in [&[][..], &[(5, "a", 1)], &[(25, "a", 1)], &[(15, "a", 2)]] {
        assert_eq!(broken(&calls, log), "commands", "{log:?}");
    }
    assert_eq!(broken(&calls, &[(15, "a", 1), (16, "b", 1)]), "unasked commands");
    let other = Call { body: json!("take"), ..call(PROPOSE, 10, 20, 1) };
    assert_eq!(broken(&[other], &[(15, "a", 1)]), "commands");
}

#[test]
fn a_command_and_its_key_belong_to_one_caller() {
    let of_bob = Call { caller: "bob", ..call(PROPOSE, 10, 20, 1) };
    assert_eq!(broken(std::slice::from_ref(&of_bob), &[(15, "a", 1)]), "commands");
    let calls = [keyed(call(PROPOSE, 10, 20, 1)), keyed(of_bob)];
    assert_eq!(broken(&calls[..1], &[(15, "a", 1)]), "");
    assert_eq!(broken(&calls, &[(15, "a", 1)]), "keys");
}

#[test]
fn equal_calls_need_an_execution_each() {
    let calls = [told(Told::Unknown), call(PROPOSE, 10, 90, 1), call(PROPOSE, 11, 20, 1)];
    assert_eq!(broken(&calls, &[(15, "b", 1), (50, "a", 1)]), "");
    assert_eq!(broken(&calls, &[(15, "b", 1), (50, "a", 1), (95, "c", 1)]), "");
    assert_eq!(broken(&calls, &[(15, "a", 1)]), "commands");
}

#[test]
fn a_refused_command_has_no_effect_and_an_unknown_one_at_most_one() {
    assert_eq!(broken(&[told(Told::Refused)], &[(15, "a", 1)]), "unasked commands");
    assert_eq!(broken(&[keyed(told(Told::Refused))], &[(15, "a", 1)]), "unasked commands");
    let calls = [told(Told::Unknown)];
    assert_eq!(broken(&calls, &[]), "");
    assert_eq!(broken(&calls, &[(99, "a", 1)]), "");
    assert_eq!(broken(&calls, &[(5, "a", 1)]), "unasked commands");
    assert_eq!(broken(&calls, &[(15, "a", 1), (16, "b", 2)]), "unasked commands");
}

#[test]
fn a_call_without_its_role_gets_no_answer_and_has_no_effect() {
    assert!(call(QUERY, 1, 2, 0).refuse().unwrap_err().what.starts_with("roles: c1 sent"));
    let mut lost = told(Told::Unknown);
    lost.refuse().unwrap();
    assert_eq!(broken(&[lost], &[(15, "a", 1)]), "unasked commands");
}

#[test]
fn a_headline_names_the_command_its_key_and_its_caller() {
    let what = keyed(call(PROPOSE, 1, 2, 0)).blame("keys", "").what;
    assert!(
        what.starts_with(r#"keys: c1 sent "add" with the key "a" to /propose as ann"#),
        "{what}"
    );
}

#[test]
fn a_retry_has_the_remembered_output() {
    let retried = |output| [call(PROPOSE, 10, 20, 1), call(PROPOSE, 30, 40, output)].map(keyed);
    assert_eq!(broken(&retried(1), &[(15, "a", 1)]), "");
    assert_eq!(broken(&retried(2), &[(15, "a", 1)]), "keys");
    assert_eq!(broken(&retried(2), &[(15, "a", 1), (35, "a", 2)]), "", "the key was forgotten");
}

#[test]
fn only_another_command_reuses_a_key() {
    let reused = |body| [call(PROPOSE, 1, 9, 1), Call { body, ..told(Told::KeyReused) }].map(keyed);
    assert_eq!(broken(&reused(json!("take")), &[(5, "a", 1)]), "");
    assert_eq!(broken(&reused(json!("add")), &[(5, "a", 1)]), "keys");
    assert_eq!(broken(&[told(Told::KeyReused)], &[]), "commands");
}

#[test]
fn a_query_sees_a_state_within_its_call() {
    let rules = |path| [0, 1, 2, 3].map(|answer| broken(&[call(path, 15, 25, answer)], &[]));
    assert_eq!(rules(QUERY), ["queries", "", "", "queries"]);
    assert_eq!(rules(FOLLOW), ["queries", "", "", "queries"]);
    assert_eq!(rules(STALE_QUERY), ["", "", "", "stale queries"]);
}

#[test]
fn followed_answers_may_lag_but_only_advance() {
    let rule = |next| broken(&[call(FOLLOW, 20, 25, 2), call(FOLLOW, 50, 55, next)], &[]);
    assert_eq!([1, 2, 3, 5, 6].map(rule), ["followers", "followers", "", "", "followers"]);
}

#[test]
fn a_call_that_outlasts_a_restore_may_have_its_second_output() {
    let calls = [call(PROPOSE, 10, 60, 2), call(PROPOSE, 11, 50, 1)];
    assert_eq!(broken(&calls, &[(15, "a", 1), (40, "b", 1), (45, "a", 2)]), "");
}
