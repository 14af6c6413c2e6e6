//! Lists of brokers in requests.

use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::openapi::schema::ArrayBuilder;
use utoipa::openapi::{Ref, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};
use yakt_metadata::BrokerRef;
use yakt_metadata::limits::REPLICAS_MAX;

/// The brokers that hold a partition, without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicas(pub Vec<BrokerRef>);

impl<B: Into<BrokerRef>> FromIterator<B> for Replicas {
    fn from_iter<I: IntoIterator<Item = B>>(brokers: I) -> Self {
        Self(brokers.into_iter().map(Into::into).collect())
    }
}

impl PartialSchema for Replicas {
    fn schema() -> RefOr<Schema> {
        ArrayBuilder::new()
            .description(Some("Brokers, each of them once."))
            .items(Ref::from_schema_name(BrokerRef::name()))
            .max_items(Some(REPLICAS_MAX))
            .unique_items(true)
            .examples([json!([1, 2, 3])])
            .into()
    }
}

impl ToSchema for Replicas {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.push((BrokerRef::name().into(), BrokerRef::schema()));
        BrokerRef::schemas(schemas);
    }
}
