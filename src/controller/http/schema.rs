//! Schemas and error lists shared by the descriptions of several endpoints. The schemas cover
//! record envelopes and streamed answers.

use serde_json::{Map, json};
use utoipa::openapi::schema::{
    ArrayBuilder, ObjectBuilder, OneOfBuilder, Schema, SchemaType, Type,
};
use utoipa::openapi::{Ref, RefOr};
use utoipa::{PartialSchema, ToSchema};
use yakt_base::machine::Timestamp;
use yakt_cluster::http::Code;
use yakt_metadata::{
    Audience, ConfigRecord, DeletedBroker, DeletedPartition, DeletedTopic, FeatureLevelRecord,
    Fields, PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RegistrationChangeBrokerRecord, RejectionCode, RemoveTopicRecord, SnapshotKind, Stamped, State,
    TopicRecord,
};

use super::problems::code_of;

/// An alias for a record's envelope, because `utoipa` takes the name of a schema from a type
/// without parameters.
pub(super) type BrokerEnvelope = Stamped<RegisterBrokerRecord>;
/// See [`BrokerEnvelope`].
pub(super) type RegistrationChangeEnvelope = Stamped<RegistrationChangeBrokerRecord>;
/// See [`BrokerEnvelope`].
pub(super) type TopicEnvelope = Stamped<TopicRecord>;
/// See [`BrokerEnvelope`].
pub(super) type PartitionEnvelope = Stamped<PartitionRecord>;
/// See [`BrokerEnvelope`].
pub(super) type ProducerEnvelope = Stamped<ProducerIdsRecord>;
/// See [`BrokerEnvelope`].
pub(super) type ProducerIdBlockEnvelope = Stamped<ProducerIdBlockRecord>;
/// See [`BrokerEnvelope`].
pub(super) type RemovedTopicEnvelope = Stamped<RemoveTopicRecord>;
/// See [`BrokerEnvelope`].
pub(super) type ConfigEnvelope = Stamped<ConfigRecord>;
/// See [`BrokerEnvelope`].
pub(super) type FeatureEnvelope = Stamped<FeatureLevelRecord>;

/// Errors of every change of the metadata.
pub(super) const WRITE: [Code; 10] = [
    code_of(RejectionCode::NotInControl),
    Code::QUOTA_EXCEEDED,
    Code::INVALID_QUERY,
    Code::STARTING,
    Code::INVALID_IDEMPOTENCY_KEY,
    Code::IDEMPOTENCY_KEY_REUSED,
    Code::INTERNAL,
    Code::NO_LEADER,
    Code::OVERLOADED,
    Code::OUTCOME_UNKNOWN,
];

/// Errors of every read of the metadata.
pub(super) const READ: [Code; 5] =
    [Code::INVALID_QUERY, Code::INTERNAL, Code::NO_LEADER, Code::OVERLOADED, Code::STARTING];

/// Rejections by the state machine, for [`refusals!`].
pub(super) fn rejections<const N: usize>(codes: [RejectionCode; N]) -> [Code; N] {
    codes.map(code_of)
}

macro_rules! lists {
    ($($(#[doc = $description:literal])+ $name:ident: $records:expr, next: $next:expr;)+) => {$(
        $(#[doc = $description])+
        pub(super) struct $name;

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                list(concat!($($description),+).trim_ascii_start(), &$records, $next)
            }
        }

        impl ToSchema for $name {}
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
pub(super) struct BrokerAnswer;

/// Describes the answer to a polling client.
pub(super) struct ClientAnswer;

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
