//! `yakt kafka export` to the addresses of the old controllers, which start again on its files.

use serde_json::Value;
use yakt_controller::kafka::folder::Export;

use super::super::kraft::{Position, addr, endpoint};
use super::super::site::Site;

/// Does nothing unless the cluster is frozen, and no thaw can still arrive.
pub(super) fn start_controllers(site: &Site) -> Option<()> {
    let (end, state) = site.judged(|it| it.latest().map(|(end, state)| (end, state.clone())))?;
    let (ids, mut frozen) =
        (site.setup.controllers.clone(), site.judged(|it| it.image().cloned())?);
    let named: Vec<_> =
        ids.clone().filter_map(|id| format!("{id}@{}", addr(id)).parse().ok()).collect();
    let export =
        Export::plan(&state, &named, &endpoint(ids.start).name.parse().ok()?, false).ok()?;
    let files = export
        .of_frozen(&state)
        .filter(|_| site.history(|it| it.open_thaws == 0 && it.end() == end))?;
    yakt_base::probe::sometimes!("Kafka's controllers start on an export", true);
    site.history(|it| it.exported = Some(end));
    frozen.controllers.retain(|id, _| ids.contains(id));
    for id in ids {
        site.kill(id);
        let file = |end: &str| {
            files.iter().find_map(|(path, bytes)| {
                Some((
                    path.strip_prefix(&format!("{id}/__cluster_metadata-0/"))?.strip_suffix(end)?,
                    bytes,
                ))
            })
        };
        let read = || {
            let (name, snapshot) = file(".checkpoint")?;
            let (end, epoch) = name.split_once('-')?;
            let election: Value = serde_json::from_slice(file("quorum-state")?.1).ok()?;
            let position = Position { epoch: epoch.parse().ok()?, end: end.parse().ok()? };
            Some((position, snapshot.clone(), election["leaderEpoch"].as_i64()?.try_into().ok()?))
        };
        site.try_step(id, |it| {
            let (position, snapshot, epoch) = read().ok_or("its export lacks a file")?;
            it.replace_folder(position, snapshot, epoch)?;
            it.log.base.compare(&frozen).map_err(|it| format!("its export has {it}"))
        });
    }
    Some(())
}
