//! `AlterPartition`. Each partition is a command of its own, and has its own error code.

use yakt_cluster::env::Env;
use yakt_metadata::{
    AlterPartition, BrokerId, BrokerRef, Command, Incarnation, IsrMember, PartitionId, Record,
    RecordOffset, Reply, Uuid,
};

use super::BrokerRequests;
use crate::kafka::fault::Fault;
use crate::kafka::items::each_in_groups;
use crate::kafka::number::{checked, int, ints, offset};
use crate::kafka::protocol::brokers::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerState, IsrChange, IsrResult, IsrResults,
};
use crate::kafka::protocol::code;
use crate::kafka::session::Call;

/// The command for an ISR change. Numbers outside their range become ones that no partition has.
fn isr_change(
    sender: Incarnation,
    topic: Uuid,
    change: IsrChange,
) -> Result<AlterPartition, Fault> {
    let without_epochs = change.ids.into_iter().map(|id| BrokerState { id, epoch: -1 });
    let isr = without_epochs.chain(change.members).map(|member| IsrMember {
        broker: BrokerRef::Id(checked(member.id).unwrap_or(BrokerId::MAX)),
        broker_epoch: (member.epoch != -1)
            .then(|| offset(member.epoch).unwrap_or(RecordOffset::MAX)),
    });
    let stale = |code| Fault::new(code, "the epoch is negative");
    Ok(AlterPartition {
        topic,
        partition_id: checked(change.index).unwrap_or(PartitionId::MAX),
        leader: sender.broker_id,
        broker_epoch: sender.broker_epoch,
        leader_epoch: checked(change.leader_epoch)
            .ok_or_else(|| stale(code::FENCED_LEADER_EPOCH))?,
        partition_epoch: checked(change.partition_epoch)
            .ok_or_else(|| stale(code::INVALID_UPDATE_VERSION))?,
        isr: isr.collect(),
        recovering: change.recovery_state != 0,
    })
}

impl<E: Env> BrokerRequests<E> {
    pub(in crate::kafka) async fn alter_isrs(
        &self,
        request: AlterPartitionRequest,
        call: &Call<'_>,
    ) -> AlterPartitionResponse {
        let sender = match self.sender(call, request.broker_id, request.broker_epoch).await {
            Ok(sender) => sender,
            Err(fault) => {
                return AlterPartitionResponse { error: fault.code, ..Default::default() };
            }
        };
        let topics = request.topics.into_iter().map(|topic| (topic.id, topic.partitions)).collect();
        let results = each_in_groups(topics, |topic, change: IsrChange| async move {
            let index = change.index;
            let result = self.alter_isr(sender, topic, change).await;
            IsrResult {
                index,
                ..result.unwrap_or_else(|it| IsrResult { error: it.code, ..Default::default() })
            }
        });
        let topics =
            results.await.into_iter().map(|(id, partitions)| IsrResults { id, partitions });
        AlterPartitionResponse { topics: topics.collect(), ..Default::default() }
    }

    async fn alter_isr(
        &self,
        sender: Incarnation,
        topic: Uuid,
        change: IsrChange,
    ) -> Result<IsrResult, Fault> {
        let change = isr_change(sender, topic, change)?;
        let Reply::Record(Record::Partition(record)) =
            self.local.write(Command::AlterPartition(change), false).await?
        else {
            return Err(Fault::new(code::UNKNOWN_SERVER_ERROR, "the answer is no partition"));
        };
        let partition = &record.fields;
        // Only a completed reassignment that removes the sender ends its leadership here.
        if !partition.replicas.contains(&sender.broker_id) {
            return Err(Fault::new(code::NEW_LEADER_ELECTED, "another broker leads now"));
        }
        Ok(IsrResult {
            leader: int(sender.broker_id),
            leader_epoch: int(partition.leader_epoch),
            isr: ints(&partition.isr),
            recovery_state: partition.recovering.into(),
            partition_epoch: int(partition.partition_epoch),
            ..IsrResult::default()
        })
    }
}
