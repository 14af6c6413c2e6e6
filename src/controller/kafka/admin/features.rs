//! `UpdateFeatures` (KIP-584).

use std::collections::BTreeMap;

use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_metadata::{Command, UpdateFeature};

use super::AdminRequests;
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::protocol::admin::{
    FeatureUpdate, NamedResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use crate::kafka::protocol::code;
use crate::kafka::protocol::security::acl;
use crate::kafka::session::Call;

fn update(update: &FeatureUpdate) -> Result<UpdateFeature, Fault> {
    let invalid = |what| {
        Fault::new(
            code::INVALID_UPDATE_VERSION,
            format!("{} has an illegal {what}", quoted(&update.name)),
        )
    };
    Ok(UpdateFeature {
        name: update.name.parse().map_err(|_| invalid("name"))?,
        level: u16::try_from(update.level).map_err(|_| invalid("level"))?,
        allow_downgrade: match update.upgrade_type {
            1 => update.allows_downgrade,
            2 | 3 => true,
            _ => return Err(invalid("upgrade type")),
        },
    })
}

impl<E: Env> AdminRequests<E> {
    /// Changes all features, or none.
    pub(in crate::kafka) async fn update_features(
        &self,
        request: UpdateFeaturesRequest,
        call: &Call<'_>,
    ) -> UpdateFeaturesResponse {
        let last: BTreeMap<_, _> =
            request.updates.iter().map(|it| (it.name.as_str(), it)).collect();
        let updated = async {
            self.access.lead_for(call, acl::ALTER)?;
            let updates = last.values().map(|it| update(it)).collect::<Result<Vec<_>, _>>()?;
            self.local.service().await_minimum(&updates).await;
            self.local.write(Command::UpdateFeatures(updates), request.validate_only).await
        };
        let updated = updated.await.map_err(|fault| match fault.code {
            code::UNSUPPORTED_VERSION => Fault { code: code::INVALID_UPDATE_VERSION, ..fault },
            _ => fault,
        });
        let (error, message) = verdict(&updated);
        let features = request.updates.iter().map(|it| &it.name).filter(|_| updated.is_ok());
        let features =
            features.map(|name| NamedResult { name: name.clone(), ..NamedResult::default() });
        UpdateFeaturesResponse { throttle_ms: 0, error, message, features: features.collect() }
    }
}
