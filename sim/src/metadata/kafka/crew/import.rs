//! `yakt kafka import`, from the folders of the running brokers.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use bytes::Bytes;
use yakt::kraft::kafka::KafkaOptions;
use yakt::kraft::kafka::folder::{META_PROPERTIES, Rescue, Source};
use yakt::metadata::Timestamp;
use yakt::recovery::Backup;

use super::super::kraft::{Position, Replica};
use super::super::site::{BROKERS, CLUSTER_ID};
use super::Crew;

fn folder(replica: &Replica) -> BTreeMap<String, Bytes> {
    let (log, Position { epoch, end }) = (&replica.log, replica.log.snapshot.position);
    let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={}\n", replica.id);
    BTreeMap::from([
        (format!("{end:020}-{epoch:010}.checkpoint"), log.snapshot.bytes.clone()),
        (
            format!("{end:020}.log"),
            log.batches_from(end).iter().flat_map(|it| it.bytes.clone()).collect(),
        ),
        ("quorum-state".to_owned(), format!("{{\"leaderEpoch\":{}}}", replica.epoch).into()),
        (META_PROPERTIES.to_owned(), identity.into()),
    ])
}

impl Crew {
    fn position(&self, id: i32) -> Position {
        self.site.replica(id, |it| it.log.position())
    }

    /// The result of an import `without` some brokers. `None` if no other one has a folder.
    pub(in super::super) fn import(&self, without: &[i32]) -> Result<Option<Backup>, String> {
        let ids = (1..=BROKERS).filter(|id| !without.contains(id) && self.position(*id).end > 0);
        let Some(newest) = ids.clone().max_by_key(|id| self.position(*id)) else { return Ok(None) };
        *self.imported.lock() = Some(newest);
        let mut options = KafkaOptions::new("");
        self.site.security.configure(&mut options);
        // The operator's clock is ahead of the last change.
        let now = Timestamp::from_micros(self.site.judged(|it| it.model().now) + 1_000_000);
        let sources = ids.map(|id| {
            let files = self.site.replica(id, folder);
            let read = |name: &str| files.get(name).cloned().ok_or(ErrorKind::NotFound.into());
            Source::of_folder(&files.keys().cloned().collect::<Vec<_>>(), &read, &options, now)
        });
        let sources: Vec<_> = sources.collect::<Result<_, _>>().map_err(|it| format!("{it:?}"))?;
        Rescue::of(&sources, now).map_err(|it| it.1)?.backup().map(Some)
    }

    /// The nodes are about to start from the copy of broker `newest`.
    pub(super) fn expect_import(&self, newest: i32) {
        yakt::sometimes!("the brokers' folders are imported", true);
        for id in 1..=BROKERS {
            self.site.disk(id).lock().is_outdated = self.position(id) > self.position(newest);
        }
        let kept = (1..=BROKERS).map(|id| self.position(id).end).max();
        let image = self.site.replica(newest, |it| it.log.latest.clone());
        self.site.with_judges(|it| {
            it.ledger.imported(&image, Some(it.ledger.published) > kept);
            it.imported = Some(image);
        });
    }
}
