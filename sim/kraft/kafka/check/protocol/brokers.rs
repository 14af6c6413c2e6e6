//! The requests about the registrations of brokers and controllers, heartbeats and producer ids.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::admin::UnregisterBrokerRequest;
use yakt_controller::kafka::protocol::brokers::{
    AllocateProducerIdsRequest, BrokerHeartbeatRequest, BrokerListener, BrokerRegistrationRequest,
};
use yakt_controller::kafka::protocol::controllers::{
    ControllerRegistrationRequest, UnregisterControllerRequest,
};
use yakt_controller::kafka::protocol::quorum::FeatureLevels;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_controller::kafka::protocol::security::acl;
use yakt_metadata::{
    AllocateProducerIds, BrokerRef, Command, FeatureName, FeatureRange, Incarnation, Listener,
    RegisterBroker, Session, UnregisterBroker, Uuid,
};
use yakt_sim_model::Model;
use yakt_sim_model::kafka::records::PROTOCOLS;

use super::case::{Case, Checked, Scene, Step, ensure};
use super::points::error::{self, INVALID_REGISTRATION as INVALID};
use super::writes::{Items, Wish, Write, legal, require, whole};

fn incarnation(id: i32, epoch: i64) -> Result<Incarnation, i16> {
    Ok(Incarnation {
        broker_id: legal(id, error::STALE_BROKER_EPOCH)?,
        broker_epoch: legal(epoch, error::STALE_BROKER_EPOCH)?,
    })
}

/// The sender of a broker's request. It must have registered since the last restore.
pub(super) fn sender(at: &Scene<'_>, id: i32, epoch: i64) -> Result<Incarnation, i16> {
    at.may(acl::CLUSTER_ACTION)?;
    let is_registered = at.image.brokers.get(&id).is_some_and(|it| it.broker_epoch == epoch);
    require(is_registered && epoch >= at.first_offset(), error::STALE_BROKER_EPOCH)?;
    incarnation(id, epoch)
}

fn listeners(all: &[BrokerListener]) -> Result<Vec<Listener>, i16> {
    let listener = |it: &BrokerListener| {
        Ok(Listener {
            name: legal(it.name.as_str(), INVALID)?,
            host: legal(it.host.as_str(), INVALID)?,
            port: legal(it.port.to_string(), INVALID)?,
            security_protocol: legal(
                *PROTOCOLS.get(legal::<usize>(it.protocol, INVALID)?).ok_or(INVALID)?,
                INVALID,
            )?,
        })
    };
    all.iter().map(listener).collect()
}

fn features(all: &[FeatureLevels]) -> Result<BTreeMap<FeatureName, FeatureRange>, i16> {
    let range = |it: &FeatureLevels| {
        FeatureRange::new(it.min.cast_unsigned(), it.max.cast_unsigned()).map_err(|_| INVALID)
    };
    all.iter().map(|it| Ok((legal(it.name.as_str(), INVALID)?, range(it)?))).collect()
}

fn registration(it: &BrokerRegistrationRequest, at: &Scene<'_>) -> Wish {
    at.may(acl::CLUSTER_ACTION).and(at.check_cluster(Some(&it.cluster_id)))?;
    require(!it.is_migrating, error::BROKER_ID_NOT_REGISTERED)?;
    let (listeners, features) = (listeners(&it.listeners)?, features(&it.features)?);
    let Listener { host, port, security_protocol, .. } = listeners.first().ok_or(INVALID)?.clone();
    let (timeout, log_dirs) = (legal(at.setup.session_millis, INVALID)?, it.log_dirs.clone());
    let broker = RegisterBroker {
        uuid: it.incarnation,
        broker_id: legal(it.broker_id, INVALID)?,
        host,
        port,
        security_protocol,
        rack_id: legal(it.rack.clone().unwrap_or_default(), INVALID)?,
        session: Some(Session { timeout, listeners, log_dirs, features, replaces: None }),
    };
    let previous_epoch = legal(it.previous_epoch, 0).ok();
    Ok(Proposed::Plain(Command::Register { broker, previous_epoch }))
}

impl Write for BrokerRegistrationRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        whole(registration(self, at))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }

    /// A registration from before a restore ends when its broker returns.
    fn side_effects(&self, at: &Scene<'_>) -> Vec<Proposed> {
        let lost =
            at.image.brokers.get(&self.broker_id).filter(|it| it.broker_epoch < at.first_offset());
        let lost = lost.and_then(|it| {
            registration(self, at).and(incarnation(it.broker_id, it.broker_epoch)).ok()
        });
        lost.into_iter().map(|it| Proposed::Trusted(Command::FenceBroker(it))).collect()
    }

    /// Only the leader's memory tells whether the session of a fenced broker is over.
    fn choices(wish: &Proposed, before: &Model, _: Option<&Step>, _: &Case<'_>) -> Vec<Proposed> {
        let mut replacing = wish.clone();
        if let Proposed::Plain(Command::Register { broker, .. }) = &mut replacing
            && let Some(session) = &mut broker.session
        {
            session.replaces =
                before.broker_epoch(broker.broker_id.get()).and_then(|it| it.try_into().ok());
        }
        vec![wish.clone(), replacing]
    }

    fn shows(&self, answer: &Self::Response, _: usize, after: &Model, _: &Case<'_>) -> Checked {
        let epoch = after.broker_epoch(self.broker_id.cast_unsigned());
        ensure(epoch == Some(answer.broker_epoch.cast_unsigned()), "the broker has another epoch")
    }
}

fn cordons(beat: &BrokerHeartbeatRequest, at: &Scene<'_>) -> Option<Vec<Uuid>> {
    let named = beat.cordoned_dirs.clone().filter(|_| at.model.has_level(30))?;
    Some(BTreeSet::from_iter(named).into_iter().collect())
}

impl Write for BrokerHeartbeatRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        whole(sender(at, self.broker_id, self.broker_epoch).and(Ok(Proposed::Tick)))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }

    fn side_effects(&self, at: &Scene<'_>) -> Vec<Proposed> {
        let Ok(broker) = sender(at, self.broker_id, self.broker_epoch) else { return vec![] };
        let (leaves, directories) =
            (self.want_fence || self.want_shut_down, self.offline_dirs.clone());
        let changes = [
            leaves.then_some(Command::FenceBroker(broker)),
            self.want_shut_down.then_some(Command::BeginShutdown(broker)),
            (!leaves && self.last_offset >= self.broker_epoch)
                .then_some(Command::UnfenceBroker(broker)),
        ];
        let failure =
            (!directories.is_empty()).then_some(Command::FailDirectories { broker, directories });
        let cordon = cordons(self, at).map(|directories| Command::Cordon { broker, directories });
        changes
            .into_iter()
            .flatten()
            .map(Proposed::Trusted)
            .chain(failure.into_iter().chain(cordon).map(Proposed::Plain))
            .collect()
    }

    /// The states of Kafka's `BrokerHeartbeatManager`.
    fn check(&self, answer: &Self::Response, case: &mut Case<'_>) -> Checked {
        if answer.error != error::NONE {
            return ensure(answer.is_fenced && !answer.should_shut_down, "a refusal gives orders");
        }
        // A broker of another history only renews its session, and may stop whenever it asks.
        let has_diverged = |at: Scene<'_>| at.model.has_diverged(self.broker_id.cast_unsigned());
        if !answer.is_caught_up
            && answer.should_shut_down == self.want_shut_down
            && case.local().any(has_diverged)
        {
            return Ok(());
        }
        ensure(
            !case.local().all(has_diverged),
            "it takes a broker of another history for current",
        )?;
        ensure(
            answer.is_caught_up == (self.last_offset >= self.broker_epoch),
            "it misreads the offset",
        )?;
        let is_settled = match (answer.should_shut_down, answer.is_fenced) {
            (true, is_fenced) => is_fenced,
            (false, true) => !self.want_shut_down && (self.want_fence || !answer.is_caught_up),
            (false, false) => !self.want_fence,
        };
        ensure(is_settled, "it ignores the broker's wish")?;
        let known = || {
            case.local().filter_map(|at| {
                Some((
                    at.image
                        .brokers
                        .get(&self.broker_id)
                        .filter(|it| it.broker_epoch == self.broker_epoch)?,
                    at,
                ))
            })
        };
        let is_waiting = self.want_shut_down && !answer.should_shut_down;
        ensure(
            known().any(|(it, _)| {
                it.is_fenced == answer.is_fenced && (it.in_controlled_shutdown || !is_waiting)
            }),
            "the broker has another status",
        )?;
        ensure(
            known().any(|(it, _)| self.offline_dirs.iter().all(|dir| !it.log_dirs.contains(dir))),
            "a failed directory stays",
        )?;
        ensure(
            known()
                .any(|(it, at)| cordons(self, &at).is_none_or(|all| it.cordoned_dirs == Some(all))),
            "other directories are cordoned",
        )?;
        if !answer.is_fenced && !answer.should_shut_down {
            case.memory.heard.insert(self.broker_epoch, case.nanos);
        }
        Ok(())
    }
}

impl Write for AllocateProducerIdsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let broker = sender(at, self.broker_id, self.broker_epoch);
        whole(broker.map(|broker| {
            Proposed::Trusted(Command::AllocateProducerIds(AllocateProducerIds { broker }))
        }))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }

    fn shows(&self, answer: &Self::Response, _: usize, after: &Model, _: &Case<'_>) -> Checked {
        let is_block = matches!(&after.fetched[..], [LogRecord::ProducerIds(it)] if it.next_id - 1_000 == answer.first);
        ensure(is_block && answer.count == 1_000, "the block has other ids")
    }
}

impl Write for UnregisterBrokerRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let broker = at
            .may(acl::ALTER)
            .and(legal(self.broker_id, error::BROKER_ID_NOT_REGISTERED))
            .map(BrokerRef::Id);
        whole(broker.map(|broker| {
            Proposed::Trusted(Command::UnregisterBroker(UnregisterBroker { broker, epoch: None }))
        }))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }
}

impl Write for ControllerRegistrationRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        whole(at.may(acl::CLUSTER_ACTION).and_then(|()| {
            let (listeners, features) = (listeners(&self.listeners)?, features(&self.features)?);
            let fields = json!({
                "id": self.id, "incarnation": self.incarnation, "listeners": listeners, "features": features,
            });
            Ok(Proposed::Plain(Command::RegisterController(legal(fields, INVALID)?)))
        }))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }
}

impl Write for UnregisterControllerRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let admitted = at.may(acl::ALTER).and(require(self.id != at.node, error::INVALID_REQUEST));
        let id = admitted.and(legal(self.id, error::CONTROLLER_ID_NOT_REGISTERED));
        whole(id.map(|id| Proposed::Plain(Command::UnregisterController(id))))
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        whole(answer.error)
    }
}
