//! The answers to requests that change the metadata.
//!
//! A request has *items*, such as its topics. In a state of the model, each item is refused or wishes
//! for a command. The model then tries that command in the states during the request. A success is
//! right if the trial writes nothing, or exactly the records that follow in the log.

use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::Request;
use yakt_sim_model::kafka::records::same_records;
use yakt_sim_model::{Model, Placed};

use super::case::{Case, Checked, Scene, Step, ensure};
use super::points::error;

/// The command of an item, or its error.
pub(super) type Wish = Result<Proposed, i16>;

/// Values by the key of their item. The empty key stands for the whole request.
pub(super) type Items<T> = Vec<(String, T)>;

/// A request that may change the metadata.
pub(super) trait Write: Request<Response: Debug> + Debug {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish>;

    fn errors(answer: &Self::Response) -> Items<i16>;

    fn only_validates(&self) -> bool {
        false
    }

    /// The commands that the request may cause beside its wishes, whatever its answer.
    fn side_effects(&self, _at: &Scene<'_>) -> Vec<Proposed> {
        vec![]
    }

    /// `wish` with the values that the node may choose. The log has `next` after the state `before`.
    fn choices(
        wish: &Proposed,
        _before: &Model,
        _next: Option<&Step>,
        _case: &Case<'_>,
    ) -> Vec<Proposed> {
        vec![wish.clone()]
    }

    /// The error code for the outcome of an item's command.
    fn code(&self, outcome: Result<&Model, i16>, _key: &str) -> i16 {
        outcome.err().unwrap_or(error::NONE)
    }

    /// The error code of the items that an answer may leave out.
    fn omitted(&self) -> Option<i16> {
        None
    }

    /// Whether `answer` may be a refusal for whose error this `version` has no field.
    fn hides_refusal(&self, _answer: &Self::Response, _version: i16) -> bool {
        false
    }

    /// Judges the other fields of the successful item at `place`. The model is `after` its command.
    fn shows(
        &self,
        _answer: &Self::Response,
        _place: usize,
        _after: &Model,
        _case: &Case<'_>,
    ) -> Checked {
        Ok(())
    }

    /// Judges the fields that belong to no command.
    fn check(&self, _answer: &Self::Response, _case: &mut Case<'_>) -> Checked {
        Ok(())
    }
}

pub(super) fn whole<T>(value: T) -> Items<T> {
    vec![(String::new(), value)]
}

pub(super) const fn require(holds: bool, code: i16) -> Result<(), i16> {
    if holds { Ok(()) } else { Err(code) }
}

/// `value` as a checked type of the metadata, or the error `code`.
pub(super) fn legal<T: DeserializeOwned>(value: impl Into<Value>, code: i16) -> Result<T, i16> {
    serde_json::from_value(value.into()).map_err(|_| code)
}

/// The error code for a request that names its topics by name.
pub(super) const fn by_name(outcome: Result<&Model, i16>) -> i16 {
    match outcome {
        Ok(_) => error::NONE,
        Err(error::UNKNOWN_TOPIC_ID) => error::UNKNOWN_TOPIC_OR_PARTITION,
        Err(code) => code,
    }
}

/// Merges items with the same key. `twice` gets the first wish, and returns theirs.
pub(super) fn merged(
    items: impl Iterator<Item = (String, Wish)>,
    twice: impl Fn(Wish) -> Wish,
) -> Items<Wish> {
    let mut all = Items::<Wish>::new();
    for (key, wish) in items {
        match all.iter_mut().find(|it| it.0 == key) {
            Some((_, first)) => *first = twice(first.clone()),
            None => all.push((key, wish)),
        }
    }
    all
}

/// The model after `command`, which takes the place of `next`.
pub(super) fn trial(before: &Model, command: &Proposed, next: Option<&Step>) -> Result<Model, i16> {
    let mut after = before.clone();
    after.now = next.map_or(before.now, |next| next.model.now);
    after.run(command, next.map_or(&Placed::new(), |next| &next.placed)).map_err(error::of)?;
    Ok(after)
}

fn is_logged(after: &Model, next: &Step) -> bool {
    after.fetched.len() == next.records.len()
        && same_records(&next.records, &after.fetched).is_ok()
        && after.wants_eligible() == next.model.wants_eligible()
}

/// Notes the steps from `first` on that `command` explains.
fn explain<R: Write>(command: &Proposed, first: usize, case: &Case<'_>) {
    for [before, next] in
        case.steps[first..].array_windows().filter(|[_, next]| !next.has_cause.get())
    {
        let fits =
            |it| trial(&before.model, it, Some(next)).is_ok_and(|after| is_logged(&after, next));
        let choices = R::choices(command, &before.model, Some(next), case);
        next.has_cause.set(next.may_be_of(&case.caller) && choices.iter().any(fits));
    }
}

/// Judges `answer`, and returns its error codes.
pub(super) fn judge<R: Write>(
    request: &R,
    answer: Option<&R::Response>,
    case: &mut Case<'_>,
) -> Result<Vec<i16>, String> {
    let Some(answer) = answer.filter(|_| !case.seeks_cause) else {
        seek_cause(request, answer.map(R::errors).as_ref(), case);
        return Ok(vec![]);
    };
    request.check(answer, case)?;
    let errors = R::errors(answer);
    case.is_open = errors.iter().any(|it| error::is_transient(it.1));
    if case.is_open && errors.iter().all(|it| error::is_transient(it.1)) {
        return Ok(errors.into_iter().map(|it| it.1).collect());
    }
    let mut all: Vec<_> =
        case.local().map(|at| (request.wishes(&at), request.side_effects(&at))).collect();
    all.dedup();
    for command in all.iter().flat_map(|it| &it.1) {
        explain::<R>(command, case.first, case);
    }
    let hearing =
        Hearing { request, answer, wishes: all.into_iter().map(|it| it.0).collect(), case };
    for (place, (key, code)) in
        errors.iter().enumerate().filter(|(_, it)| !error::is_transient(it.1))
    {
        hearing
            .check_item(place, key, *code)
            .map_err(|what| format!("the item {key:?} has the error {code}, but {what}"))?;
    }
    let has_failed = request.hides_refusal(answer, case.version)
        || errors.iter().any(|(key, code)| key.is_empty() && *code != error::NONE);
    ensure(
        case.is_open || has_failed || hearing.is_complete(&errors),
        "it lacks an item, or repeats one",
    )?;
    Ok(errors.into_iter().map(|it| it.1).collect())
}

/// Tries the items whose outcome is unknown as causes of the last step.
fn seek_cause<R: Write>(request: &R, errors: Option<&Items<i16>>, case: &Case<'_>) {
    let is_unknown = |key: &str| {
        errors.is_none_or(|all| {
            all.iter()
                .any(|it| (it.0 == key || it.0.is_empty()) && it.1 == error::REQUEST_TIMED_OUT)
        })
    };
    let (last, mut tried) = (case.steps.len() - 1, vec![Proposed::Tick]);
    for at in case.local().take_while(|_| !case.steps[last].has_cause.get()) {
        let mut wishes = request.wishes(&at);
        // `NOT_CONTROLLER` for one item turns the whole envelope away, whatever the others did.
        let may_change = !request.only_validates() && (!case.was_turned_away || wishes.len() > 1);
        wishes.retain(|(key, _)| may_change && is_unknown(key));
        for command in
            wishes.into_iter().filter_map(|it| it.1.ok()).chain(request.side_effects(&at))
        {
            if !tried.contains(&command) {
                explain::<R>(&command, last - 1, case);
                tried.push(command);
            }
        }
    }
}

struct Hearing<'a, R: Write> {
    request: &'a R,
    answer: &'a R::Response,
    /// The wishes in the states that the node may have had.
    wishes: Vec<Items<Wish>>,
    case: &'a Case<'a>,
}

impl<R: Write> Hearing<'_, R> {
    fn is_complete(&self, errors: &Items<i16>) -> bool {
        self.wishes.iter().any(|wishes| {
            let mut left: Vec<_> = errors.iter().map(|it| &it.0).collect();
            let is_answered = |(key, _): &(String, Wish)| {
                left.iter().position(|it| *it == key).map(|at| left.remove(at)).is_some()
                    || self
                        .request
                        .omitted()
                        .is_some_and(|code| self.check_item(0, key, code).is_ok())
            };
            wishes.iter().all(is_answered) && left.is_empty()
        })
    }

    /// Whether the item has such a wish in a state that is not outdated.
    fn has_current(&self, key: &str, is_such: impl Fn(&Wish) -> bool) -> bool {
        self.case.own == self.case.first
            || self
                .case
                .current()
                .any(|at| self.request.wishes(&at).iter().any(|it| it.0 == key && is_such(&it.1)))
    }

    fn check_item(&self, place: usize, key: &str, code: i16) -> Checked {
        let mut wishes: Vec<_> =
            self.wishes.iter().flatten().filter(|it| it.0 == key).map(|it| &it.1).collect();
        wishes.dedup();
        let denies_topic =
            matches!(code, error::UNKNOWN_TOPIC_OR_PARTITION | error::UNKNOWN_TOPIC_ID);
        let mut verdicts = vec![];
        for wish in wishes {
            match wish {
                Err(it) if *it != code => verdicts.push(Err(format!("the model has {it}"))),
                Err(_) => verdicts.push(ensure(
                    !denies_topic || self.has_current(key, |it| it == wish),
                    "that is outdated",
                )),
                Ok(Proposed::Tick) => {
                    verdicts.push(ensure(code == error::NONE, "the model has none"));
                }
                Ok(wish) => {
                    for (at, before) in self.case.steps.iter().enumerate().skip(self.case.first) {
                        let next = self.case.steps.get(at + 1);
                        let choices = R::choices(wish, &before.model, next, self.case);
                        let outcomes = choices.iter().map(|it| trial(&before.model, it, next));
                        verdicts.extend(
                            outcomes.map(|it| {
                                self.check_outcome((place, key, code), before, &it, next)
                            }),
                        );
                    }
                }
            }
        }
        if verdicts.iter().any(Result::is_ok) {
            return Ok(());
        }
        verdicts.dedup();
        Err(format!("{:?}", verdicts.into_iter().filter_map(Result::err).collect::<Vec<_>>()))
    }

    fn check_outcome(
        &self,
        (place, key, code): (usize, &str, i16),
        before: &Step,
        outcome: &Result<Model, i16>,
        next: Option<&Step>,
    ) -> Checked {
        let expected = self.request.code(outcome.as_ref().map_err(|it| *it), key);
        let after = match outcome {
            // Only a valid item counts towards the quota. `Write::check` judges the rest.
            Ok(_) if code == error::THROTTLING_QUOTA_EXCEEDED => return Ok(()),
            _ if code != expected => return Err(format!("the model has {expected}")),
            Err(_) => return Ok(()),
            Ok(after) => after,
        };
        if code == error::NONE {
            self.request.shows(self.answer, place, after, self.case)?;
        }
        // Keeping eligible replicas off is a change without a record.
        let is_change =
            !after.fetched.is_empty() || after.wants_eligible() != before.model.wants_eligible();
        if is_change && !self.request.only_validates() {
            let next =
                next.filter(|next| is_logged(after, next)).ok_or("the log lacks its records")?;
            ensure(self.has_current(key, Result::is_ok), "the caller had lost its right")?;
            ensure(next.may_be_of(&self.case.caller), "the history names another caller")?;
            next.has_cause.set(true);
        }
        Ok(())
    }
}
