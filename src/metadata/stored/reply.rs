//! The bytes of a [`Reply`].

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use yakt_base::codec::Parts;

use crate::{
    ConfigRecord, FeatureLevelRecord, PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord,
    Record, RegisterBrokerRecord, RegistrationChangeBrokerRecord, RejectionCode, RemoveTopicRecord,
    Reply, Stamped, Timestamp, TopicRecord,
};

macro_rules! replies {
    ($($kind:ident($fields:ident)),*) => {
        /// The log stores the number of the variant, so a new kind of record comes after `Done`.
        #[derive(Serialize, Deserialize)]
        enum Stored {
            $($kind(Arc<Stamped<$fields>>),)*
            Done(Timestamp),
        }

        impl Serialize for Reply {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                match self {
                    $(Self::Record(Record::$kind(it)) => Stored::$kind(Arc::clone(it)),)*
                    Self::Done(stamp) => Stored::Done(*stamp),
                }
                .serialize(to)
            }
        }

        impl<'de> Deserialize<'de> for Reply {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                Ok(match Stored::deserialize(from)? {
                    $(Stored::$kind(it) => Self::Record(Record::$kind(it)),)*
                    Stored::Done(stamp) => Self::Done(stamp),
                })
            }
        }
    };
}

replies! {
    RegisterBroker(RegisterBrokerRecord),
    Topic(TopicRecord),
    Partition(PartitionRecord),
    ProducerIds(ProducerIdsRecord),
    RegistrationChange(RegistrationChangeBrokerRecord),
    RemoveTopic(RemoveTopicRecord),
    ProducerIdBlock(ProducerIdBlockRecord),
    Config(ConfigRecord),
    FeatureLevel(FeatureLevelRecord)
}

/// The code of the refusal in an encoded `Outcome`, which begins with its variant and that code.
pub(crate) fn refusal_in(output: &[u8]) -> Option<RejectionCode> {
    Parts::of(output).ok()?.take::<Result<(), _>>().ok()?.err()
}
