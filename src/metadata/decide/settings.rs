//! The rules for producer ids.

use super::{Decider, Decision};
use crate::migrate::rules::Rule;
use crate::{
    AllocateProducerIds, ProducerIdBlockRecord, ProducerIdsRecord, RegisterProducer, Rejection,
    RejectionCode, Stamped,
};

fn exhausted() -> Rejection {
    Rejection::new(RejectionCode::ProducerIdsExhausted, "all producer ids were issued")
}

impl Decider<'_> {
    pub(super) fn register_producer(
        &self,
        change: &RegisterProducer,
    ) -> Result<Decision, Rejection> {
        let broker = &self.live_broker(&change.broker)?.fields;
        let producer_id = match change.producer_id {
            Some(id) if self.state.producer_table().is_issued(id) => {
                let message = format!("producerId: {id} was already issued");
                return Err(Rejection::new(RejectionCode::DuplicateProducer, message));
            }
            Some(id) => id,
            None => self.state.producer_table().next_id().ok_or_else(exhausted)?,
        };
        let fields =
            ProducerIdsRecord { broker: broker.uuid, broker_epoch: broker.epoch, producer_id };
        Ok(Decision::record(Stamped { timestamp: self.now, fields }))
    }

    pub(super) fn allocate_producer_ids(
        &self,
        change: &AllocateProducerIds,
    ) -> Result<Decision, Rejection> {
        let broker = &self.session(change.broker)?.fields;
        let (first, next) = self
            .state
            .producer_table()
            .next_block(self.state.rules().has(Rule::NearestBlock))
            .ok_or_else(exhausted)?;
        let fields = ProducerIdBlockRecord {
            broker: broker.uuid,
            broker_epoch: broker.broker_epoch,
            first_producer_id: first,
            next_producer_id: next,
        };
        Ok(Decision::record(Stamped { timestamp: self.now, fields }))
    }
}
