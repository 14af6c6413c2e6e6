//! Chooses between the new and the earlier content of each file.
//!
//! A bad file must not hold back a good one, least of all a revocation. New authorities and a new
//! identity are used if the node's peers would accept it with them. New lists are used even if they
//! revoke the node itself.

use std::ops::Range;
use std::sync::Arc;

use super::authorities::Authorities;
use super::identity::Identity;
use super::lists::Lists;
use super::material::{Clock, Material};
use super::options::Texts;
use super::steady::span;
use super::trust::Trust;
use crate::transport::JavaRules;

/// The content of the files.
pub(super) struct Offer<'a> {
    authorities: Result<Arc<Authorities>, String>,
    identity: Result<Option<Arc<Identity>>, String>,
    lists: Result<Arc<Lists>, String>,
    clock: &'a Arc<Clock>,
    /// The host of the node. A client has none.
    host: Option<&'a str>,
    java: Option<JavaRules>,
}

impl<'a> Offer<'a> {
    pub(super) fn new(
        texts: Texts,
        clock: &'a Arc<Clock>,
        host: Option<&'a str>,
        java: Option<JavaRules>,
    ) -> Self {
        let identity = texts.identity.and_then(|pem| {
            let is_expected = host.is_some() || !pem.expose().is_empty();
            is_expected
                .then(|| Identity::parse(pem.expose(), java.is_some()).map(Arc::new))
                .transpose()
        });
        let authorities = texts.ca.and_then(|it| Authorities::parse(&it)).map(Arc::new);
        let lists = texts.crl.and_then(|it| Lists::parse(&it)).map(Arc::new);
        Self { authorities, identity, lists, clock, host, java }
    }

    /// The seconds around `now` in which another attempt has the same result.
    pub(super) fn span(&self, now: u64) -> Range<u64> {
        let own = self.identity.iter().flatten().flat_map(|it| &it.chain);
        span(self.authorities.iter().flat_map(|it| it.certificates()).chain(own), now)
    }

    fn combine(
        &self,
        authorities: &Arc<Authorities>,
        identity: Option<Arc<Identity>>,
        lists: &Arc<Lists>,
    ) -> Result<Material, String> {
        let trust = Trust::new(authorities, lists, self.host.is_some(), self.java)?;
        Material::new(trust, identity, self.clock, self.host).map_err(|error| error.to_string())
    }

    /// The material of all files, if peers would accept it.
    pub(super) fn whole(&self) -> Result<Material, String> {
        let material =
            self.combine(&self.authorities.clone()?, self.identity.clone()?, &self.lists.clone()?)?;
        material.own_refusal().map_or(Ok(material), |refusal| Err(refusal.why.0))
    }

    /// The material of the usable files, with `earlier` in place of the others.
    pub(super) fn partial(&self, earlier: &Material) -> Option<Material> {
        let Trust { authorities: kept, lists, .. } = &*earlier.trust;
        let (own, new_own) =
            (&earlier.identity, self.identity.as_ref().unwrap_or(&earlier.identity));
        let new = self.authorities.as_ref().unwrap_or(kept);
        self.lists.iter().chain([lists]).find_map(|lists| {
            let with =
                |authorities, own: &Option<_>| self.combine(authorities, own.clone(), lists).ok();
            let pairs = [(new, new_own), (new, own), (kept, new_own)].into_iter();
            let mut changed = pairs.filter_map(|(authorities, own)| with(authorities, own));
            changed.find(|it| it.own_refusal().is_none()).or_else(|| {
                let unchanged = with(kept, own)?;
                match unchanged.own_refusal().map(|it| it.error) {
                    None => Some(unchanged),
                    // A list with a wrong signature would lock every caller out.
                    Some(rustls::Error::InvalidCertRevocationList(_)) => None,
                    // The node is refused either way, so the earlier authorities protect nothing.
                    Some(_) => with(new, own).or(Some(unchanged)),
                }
            })
        })
    }

    /// Whether `material` has the content of every file.
    pub(super) fn is_used_by(&self, material: &Material) -> bool {
        let chain = |own: &Option<Arc<Identity>>| own.as_ref().map(|it| it.key.cert.clone());
        self.authorities.as_ref().is_ok_and(|it| Arc::ptr_eq(it, &material.trust.authorities))
            && self.lists.as_ref().is_ok_and(|it| Arc::ptr_eq(it, &material.trust.lists))
            && self.identity.as_ref().is_ok_and(|it| chain(it) == chain(&material.identity))
    }
}
