//! The listeners and the features in the registration of a broker or a controller.

use yakt_metadata::{FeatureName, FeatureRange, InvalidValue, Listener};

use super::fault::Fault;
use super::protocol::brokers::BrokerListener;
use super::protocol::quorum::FeatureLevels;
use super::protocol::{SECURITY_PROTOCOLS, code};

pub(super) fn invalid(reason: impl std::fmt::Display) -> Fault {
    Fault::new(code::INVALID_REGISTRATION, reason)
}

pub(super) fn listener(listener: &BrokerListener) -> Result<Listener, Fault> {
    let protocol =
        usize::try_from(listener.protocol).ok().and_then(|id| SECURITY_PROTOCOLS.get(id));
    let protocol =
        protocol.ok_or_else(|| invalid("a listener has an unknown security protocol"))?;
    let parsed = || {
        Ok::<_, InvalidValue>(Listener {
            name: listener.name.parse()?,
            host: listener.host.parse()?,
            port: u64::from(listener.port).try_into()?,
            security_protocol: protocol.parse()?,
        })
    };
    parsed().map_err(invalid)
}

pub(super) fn feature(levels: &FeatureLevels) -> Result<(FeatureName, FeatureRange), Fault> {
    let [min, max] = [levels.min, levels.max].map(|level| level.max(0).unsigned_abs());
    Ok((levels.name.parse().map_err(invalid)?, FeatureRange::new(min, max).map_err(invalid)?))
}
