//! The first state after an import must agree with the brokers' folders.

use yakt_metadata::Unrecorded;

use crate::Metadata;
use crate::kafka::image::Image;

/// An import keeps every object of its `copy`, apart from the lost controllers. It skips epochs and
/// ids, and may elect.
pub(super) fn check_objects(mut copy: Image, found: &Image) -> Result<(), String> {
    for (key, it) in &mut copy.partitions {
        let new = found
            .partitions
            .get(key)
            .filter(|new| new.replicas == it.replicas && new.leader_epoch >= it.leader_epoch);
        *it = new.ok_or_else(|| format!("import: it has lost {it:?}"))?.clone();
    }
    copy.next_producer_id = copy.next_producer_id.max(found.next_producer_id);
    copy.controllers.clone_from(&found.controllers);
    found.compare(&copy).map_err(|it| format!("import: it has {it}"))
}

/// A broker whose folder was not among the `sources` may have newer metadata. The nodes must know that
/// before it drops its folder, because nothing shows it afterwards.
pub(super) fn check_brokers(
    sources: &[i32],
    found: &Image,
    state: &Metadata,
) -> Result<(), String> {
    let Unrecorded { unseen, diverged, .. } = Unrecorded::of(state);
    let is_noted = |id: u32| unseen.contains(&id) || diverged.iter().any(|it| it.0 == id);
    let mut missing = found.brokers.keys().filter(|id| !sources.contains(id));
    missing.find(|id| !is_noted(id.cast_unsigned())).map_or(Ok(()), |id| {
        Err(format!("import: it lacks the folder of broker {id}, and does not note that"))
    })
}
