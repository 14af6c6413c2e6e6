//! `yakt kafka import`, from the folders of the running brokers.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use bytes::Bytes;
use yakt_base::machine::Timestamp;
use yakt_cluster::recovery::Backup;
use yakt_controller::kafka::KafkaOptions;
use yakt_controller::kafka::folder::{META_PROPERTIES, Rescue, Source};

use super::super::kraft::{Position, Replica};
use super::super::site::{BROKERS, CLUSTER_ID};
use super::BrokerDriver;
use crate::exemptions::SECOND_IMPORT;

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

impl BrokerDriver {
    fn position(&self, id: i32) -> Position {
        self.site.replica(id, |it| it.log.position())
    }

    fn is_outdated(&self, id: i32) -> bool {
        self.site.disk(id).lock().is_outdated
    }

    /// The result of an import `without` some brokers. `None` if no other one has a folder. If the nodes
    /// refuse a broker, it is a second import.
    pub(in super::super) fn import(&self, without: &[i32]) -> Result<Option<Backup>, String> {
        let all: Vec<_> = (1..=BROKERS)
            .filter(|id| !without.contains(id) && self.position(*id).end > 0)
            .collect();
        let (refused, others): (Vec<_>, Vec<_>) = all.iter().partition(|id| self.is_outdated(**id));
        let newest = |ids: &[i32]| ids.iter().map(|id| self.position(*id)).max();
        let is_known = |why: &str| {
            let has_one_history =
                why.contains("all sources belong") && newest(&others) <= newest(&refused);
            has_one_history || why.contains("on the new broker") || why.contains("its own topic")
        };
        match self.import_from(&all, &refused) {
            Ok(Some(backup)) => Ok(Some(backup)),
            Err(why) if !SECOND_IMPORT.excuses(is_known(&why)) => Err(why),
            _ => self.import_from(&others, &others),
        }
    }

    /// Imports the folders of `ids`. The newest one of the `history` must win.
    fn import_from(&self, ids: &[i32], history: &[i32]) -> Result<Option<Backup>, String> {
        let Some(&newest) = history.iter().max_by_key(|id| self.position(**id)) else {
            return Ok(None);
        };
        let mut options = KafkaOptions::new("");
        self.site.security.configure(&mut options);
        // The operator's clock is ahead of the last change.
        let now = Timestamp::from_micros(self.site.judged(|it| it.model().now) + 1_000_000);
        let sources = ids.iter().map(|&id| {
            let files = self.site.replica(id, folder);
            let read = |name: &str| files.get(name).cloned().ok_or(ErrorKind::NotFound.into());
            Source::of_folder(&files.keys().cloned().collect::<Vec<_>>(), &read, &options, now)
        });
        let sources: Vec<_> = sources.collect::<Result<_, _>>().map_err(|it| format!("{it:?}"))?;
        let rescue = if self.is_outdated(newest) {
            Rescue::again(&sources, now)
        } else {
            Rescue::of(&sources, now)
        };
        let backup = rescue.map_err(|it| it.1)?.backup()?;
        *self.imported.lock() = Some((newest, ids.to_vec()));
        Ok(Some(backup))
    }

    /// The nodes are about to start from the copy of broker `newest`, one of the `sources`.
    pub(super) fn expect_import(&self, (newest, sources): (i32, Vec<i32>)) {
        let (is_second, kept) = (self.is_outdated(newest), self.position(newest));
        yakt_base::probe::sometimes!("the brokers' folders are imported a second time", is_second);
        for id in 1..=BROKERS {
            let is_outdated = self.position(id) > kept || (self.is_outdated(id) && !is_second);
            self.site.disk(id).lock().is_outdated = is_outdated;
        }
        let outdated: Vec<_> = (1..=BROKERS).filter(|id| self.is_outdated(*id)).collect();
        let is_split = !outdated.is_empty();
        let image = self.site.replica(newest, |it| it.log.latest.clone());
        self.site.with_judges(|it| {
            it.ledger.imported(&image, is_split || it.ledger.published > kept.end);
            if is_split {
                it.ledger.split();
            }
            it.outdated.extend(outdated);
            it.sources = Some(sources);
            it.imported = (!is_second).then_some(image);
        });
    }
}
