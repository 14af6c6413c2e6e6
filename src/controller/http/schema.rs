//! The defaults of operations, and the schemas of the answers that have no type of their own.

use axum::Json;
use serde_json::{Map, json};
use utoipa::openapi::schema::{
    ArrayBuilder, ObjectBuilder, OneOfBuilder, Schema, SchemaType, Type,
};
use utoipa::openapi::{Ref, RefOr};
use utoipa::{PartialSchema, ToSchema};
use yakt_base::machine::Timestamp;
use yakt_cluster::http::Code;
use yakt_cluster::http::operation::{Draft, GET, Output, POST, Route};
use yakt_metadata::{
    Audience, ConfigRecord, DeletedBroker, DeletedPartition, DeletedTopic, FeatureLevelRecord,
    Fields, PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RejectionCode, SnapshotKind, Stamped, State, TopicRecord,
};

use super::problems::code_of;
use crate::api::Page;

/// The defaults of a change of the metadata.
pub(super) const WRITE: Route = Route {
    is_keyed: true,
    common_refusals: &[
        code_of(RejectionCode::NotInControl),
        Code::QUOTA_EXCEEDED,
        Code::STARTING,
        Code::INVALID_IDEMPOTENCY_KEY,
        Code::IDEMPOTENCY_KEY_REUSED,
        Code::INTERNAL,
        Code::NO_LEADER,
        Code::OVERLOADED,
        Code::OUTCOME_UNKNOWN,
    ],
    ..POST
};

/// The defaults of a read of the metadata.
pub(super) const READ: Route = Route {
    common_refusals: &[
        Code::INVALID_QUERY,
        Code::INTERNAL,
        Code::NO_LEADER,
        Code::OVERLOADED,
        Code::STARTING,
    ],
    ..GET
};

macro_rules! lists {
    ($($(#[doc = $description:literal])+ $name:ident: $records:expr, next: $next:expr;)+) => {$(
        $(#[doc = $description])+
        pub struct $name;

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                list(concat!($($description),+).trim_ascii_start(), &$records, $next)
            }
        }

        impl ToSchema for $name {}

        impl Output for $name {
            type Value = Page;

            fn describe(draft: &mut Draft) {
                Json::<Self>::describe(draft);
            }
        }
    )+};
}

lists! {
    /// The brokers whose status is ALIVE.
    ActiveBrokers: [RegisterBrokerRecord::NAME], next: None;
    /// The brokers that are not closed.
    BrokerList: [RegisterBrokerRecord::NAME], next: None;
    /// Topics, sorted by name.
    TopicList: [TopicRecord::NAME],
        next: Some("The `after` of the next request. Absent if there are no more topics.");
    /// A topic, and its partitions by number.
    TopicAndPartitions: [TopicRecord::NAME, PartitionRecord::NAME],
        next: Some("The `first` of the next request. Absent if there are no more partitions.");
    /// Partitions and their topics. The partitions are sorted by topic name, then by number.
    PartitionPage: [TopicRecord::NAME, PartitionRecord::NAME],
        next: Some("The `after` of the next request. Absent if there are no more partitions.");
    /// Producers by id, and the block of ids that was issued last.
    ProducerPage: [ProducerIdsRecord::NAME, ProducerIdBlockRecord::NAME],
        next: Some("The `after` of the next request. Absent if there are no more producers.");
    /// Partitions.
    PartitionList: [PartitionRecord::NAME], next: None;
}

/// The schema of an answer with one list for each name in `records`. If the answer is paginated,
/// `next` is the description of its `next` field.
fn list(description: &str, records: &[&'static str], next: Option<&str>) -> RefOr<Schema> {
    let empty: Map<_, _> = records.iter().map(|name| ((*name).to_owned(), json!([]))).collect();
    let object = ObjectBuilder::new()
        .description(Some(description))
        .examples([json!({ "offset": 1_766_016_000.25, "records": empty })])
        .property("offset", offset())
        .property("records", lists(ObjectBuilder::new(), records.iter().copied(), true))
        .required("offset")
        .required("records");
    match next {
        Some(next) => {
            let next = ObjectBuilder::new()
                .schema_type(SchemaType::from_iter([Type::String, Type::Integer]))
                .description(Some(next));
            object.property("next", next).into()
        }
        None => object.into(),
    }
}

/// Describes the answer to a polling broker.
pub struct BrokerAnswer;

/// Describes the answer to a polling client.
pub struct ClientAnswer;

macro_rules! answers {
    ($($name:ident: $audience:expr;)+) => {$(
        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                answer($audience)
            }
        }

        impl ToSchema for $name {
            fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
                add::<DeletedBroker>(schemas);
                add::<DeletedTopic>(schemas);
                add::<DeletedPartition>(schemas);
                add::<Stamped<ProducerIdBlockRecord>>(schemas);
                add::<Stamped<ConfigRecord>>(schemas);
                add::<Stamped<FeatureLevelRecord>>(schemas);
            }
        }
    )+};
}

/// Adds the schema of `T`, and those that it refers to.
fn add<T: ToSchema>(schemas: &mut Vec<(String, RefOr<Schema>)>) {
    schemas.push((T::name().into(), T::schema()));
    T::schemas(schemas);
}

/// Records that only brokers receive. Empty lists of these records are left out of an answer.
const SETTINGS: [&str; 3] =
    [ProducerIdBlockRecord::NAME, ConfigRecord::NAME, FeatureLevelRecord::NAME];

answers! {
    BrokerAnswer: Audience::Broker;
    ClientAnswer: Audience::Client;
}

/// The answer to a poll: one of the two snapshots, or a diff.
fn answer(audience: Audience) -> RefOr<Schema> {
    let state = State::new();
    let names = |kind| state.image(kind, audience).lists().into_iter().map(|(name, _)| name);
    let settings = || SETTINGS.into_iter().filter(|_| audience == Audience::Broker);
    let snapshot = |kind, description| {
        let records = lists(lists(ObjectBuilder::new(), names(kind), true), settings(), false);
        head(snapshot_name(kind), description).property("records", records).required("records")
    };
    let example = json!({
        "snapshot": "diff",
        "offset": 1_766_016_000.25,
        "history": "000000000000002a",
        "deleted": {},
        "upserted": {}
    });
    OneOfBuilder::new()
        .examples([example])
        .item(snapshot(
            SnapshotKind::Current,
            "The objects that exist now, without closed brokers.",
        ))
        .item(snapshot(SnapshotKind::Complete, "Every record, closed brokers included."))
        .item(diff(names(SnapshotKind::Current).chain(settings())))
        .into()
}

/// The objects that changed or were deleted since an offset.
fn diff(names: impl Iterator<Item = &'static str>) -> ObjectBuilder {
    let list = |name| ArrayBuilder::new().items(Ref::from_schema_name(name));
    let deleted = ObjectBuilder::new()
        .description(Some("The objects that were deleted. Apply them before `upserted`."))
        .property(RegisterBrokerRecord::NAME, list(DeletedBroker::name()))
        .property(TopicRecord::NAME, list(DeletedTopic::name()))
        .property(PartitionRecord::NAME, list(DeletedPartition::name()));
    head("diff", "The objects that changed or were deleted since the offset.")
        .property("deleted", deleted)
        .property("upserted", lists(ObjectBuilder::new(), names, false))
        .required("deleted")
        .required("upserted")
}

/// The members that all answers to a poll have.
fn head(snapshot: &str, description: &str) -> ObjectBuilder {
    let kind = ObjectBuilder::new().schema_type(Type::String).enum_values(Some([snapshot]));
    let history = ObjectBuilder::new()
        .schema_type(Type::String)
        .pattern(Some("^[0-9a-f]{16}$"))
        .description(Some(
            "Identifies the leadership that issued the offset. Send it back as `?history=`. Absent \
             before the first change.",
        ));
    ObjectBuilder::new()
        .description(Some(description))
        .property("snapshot", kind)
        .property("offset", offset())
        .property("history", history)
        .required("snapshot")
        .required("offset")
}

fn offset() -> Ref {
    let mut offset = Ref::from_schema_name(Timestamp::name());
    "The cluster time of the answer. Send it with the next poll."
        .clone_into(&mut offset.description);
    offset
}

/// Adds a list of records to `object` for each name.
fn lists(
    object: ObjectBuilder,
    names: impl IntoIterator<Item = &'static str>,
    required: bool,
) -> ObjectBuilder {
    names.into_iter().fold(object, |object, name| {
        let list = ArrayBuilder::new().items(Ref::from_schema_name(name));
        let object = object.property(name, list);
        if required { object.required(name) } else { object }
    })
}

/// The `snapshot` of an answer.
pub(super) const fn snapshot_name(kind: SnapshotKind) -> &'static str {
    match kind {
        SnapshotKind::Current => "current",
        SnapshotKind::Complete => "complete",
    }
}
