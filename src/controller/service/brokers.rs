//! The operations on brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::{
    BrokerRef, BrokerStatus, Command, FEATURES, FeatureName, FeatureRange, RegisterBroker, Reply,
    Session, UnregisterBroker, UpdateBroker,
};

use super::deadline::Deadline;
use super::{Service, ServiceError, WriteOptions};
use crate::api::{
    BrokerWork, HeartbeatAnswer, HeartbeatRequest, RegisterBrokerRequest, UpdateBrokerRequest, Work,
};
use crate::leader;

/// How long a request for stale data waits for the leader's answer.
const STALE_LIMIT: Duration = Duration::from_millis(300);

impl<E: Env> Service<E> {
    /// Registers a broker. With a session, it replaces an earlier incarnation whose session is over.
    pub(crate) async fn register_broker(
        &self,
        request: RegisterBrokerRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let deadline = Deadline::from_now();
        let chosen = request.uuid.filter(|_| request.session_timeout_ms.is_some());
        let uuid = chosen.unwrap_or_else(rt::random_uuid::<E>);
        let session = match request.session_timeout_ms {
            None => None,
            Some(timeout) => Some(Session {
                timeout,
                listeners: request.listeners.unwrap_or_default(),
                log_dirs: request.log_dirs.unwrap_or_else(|| vec![Session::default_log_dir(uuid)]),
                features: request.features.unwrap_or_else(all_features),
                replaces: leader::expired_session(self.node(), request.broker_id, deadline.left())
                    .await?,
            }),
        };
        let change = Command::RegisterBroker(RegisterBroker {
            uuid,
            broker_id: request.broker_id,
            host: request.broker_host,
            port: request.broker_port,
            security_protocol: request.security_protocol.unwrap_or_default(),
            rack_id: request.rack_id.unwrap_or_default(),
            session,
        });
        self.write_by(&deadline, change.into(), options).await
    }

    /// Changes a broker, and raises its epoch.
    pub(crate) async fn update_broker(
        &self,
        request: UpdateBrokerRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let broker = request.broker_id.or(request.uuid.map(BrokerRef::Uuid)).ok_or_else(|| {
            let reason = "brokerId: the field is missing; name the broker by brokerId, or by a UUID in internalUUID";
            ServiceError::Invalid(reason.to_owned())
        })?;
        let change = Command::UpdateBroker(UpdateBroker {
            broker,
            host: request.broker_host,
            port: request.broker_port,
            security_protocol: request.security_protocol,
            status: request.broker_status,
            epoch: request.epoch,
        });
        self.write(change, options).await
    }

    /// Closes a broker for good.
    pub(crate) async fn unregister_broker(
        &self,
        broker: BrokerRef,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        self.write(Command::UnregisterBroker(UnregisterBroker { broker, epoch: None }), options)
            .await
    }

    /// Renews a broker's session. With `validate_only`, it only reports the session's state. A
    /// heartbeat needs no idempotency key.
    pub(crate) async fn heartbeat(
        &self,
        request: HeartbeatRequest,
        options: WriteOptions,
    ) -> Result<HeartbeatAnswer, ServiceError> {
        if !options.validate_only {
            return Ok(leader::heartbeat(self.node(), request, REQUEST_DEADLINE).await?);
        }
        let state = &self.read(Consistency::Linearizable).await?.state;
        leader::check_http_heartbeat(state)?;
        state.preview(state.last_stamp(), &Command::FenceBroker(request.session()).into())?;
        let broker = state.broker(&request.broker_id.into());
        Ok(HeartbeatAnswer {
            is_caught_up: request.metadata_offset.is_none_or(|next| next > request.broker_epoch),
            is_fenced: broker.is_none_or(|it| it.fields.broker_status == BrokerStatus::Fenced),
            should_shut_down: false,
        })
    }

    /// The cluster time, and the work of each broker that is not closed. A stale answer has no
    /// silences if no leader can be reached.
    pub(crate) async fn describe_brokers(
        &self,
        consistency: Consistency,
    ) -> Result<BrokerWork, ReadError> {
        let is_stale = consistency == Consistency::Stale;
        let silences =
            leader::silences(self.node(), if is_stale { STALE_LIMIT } else { REQUEST_DEADLINE });
        let (silences, view) = join(silences, self.read_with_time(consistency)).await;
        let silences = if is_stale { silences.unwrap_or_default() } else { silences? };
        let state = &view?.state;
        // Otherwise the heartbeats go to Kafka's controllers.
        let silences = if state.check_control().is_ok() { silences } else { BTreeMap::new() };
        let loads = state.brokers().map(|broker| {
            let broker_id = broker.fields.broker_id;
            let silence = broker.fields.session_timeout_ms.and(silences.get(&broker_id));
            Work {
                broker_id,
                leads: state.partitions_led_by(broker_id),
                in_sync: state.partitions_in_sync_on(broker_id),
                silent_ms: silence.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
                cordoned: state.jobs().has_cordon(broker_id),
            }
        });
        Ok(BrokerWork { offset: state.last_stamp(), brokers: loads.collect() })
    }
}

/// Every level of every feature.
fn all_features() -> BTreeMap<FeatureName, FeatureRange> {
    let features = FEATURES.iter().filter_map(|feature| {
        let range = FeatureRange::new(feature.level_min, feature.level_max).ok()?;
        Some((feature.name.parse().ok()?, range))
    });
    features.collect()
}
