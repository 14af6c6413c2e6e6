//! The dangers of disks and racks, and the reasons why healing does not end them.
//!
//! The cluster still works with each of them, so `yakt health` keeps its exit code. They also feed
//! `yakt brokers describe`, the console, and the metric `yakt_warnings`.

use yakt_cluster::metrics::Scrape;
use yakt_metadata::{BrokerId, ElectionRule, JobScope, Racks, State, named};

use super::findings;
use crate::api::{HealthWarning, LogDirectory};
use crate::service::plans::Inspection;

/// Largest number of reported warnings of one kind.
const REPORTED_MAX: usize = 20;

/// The brokers of each warning, and a sentence with its remedy.
type Found = Vec<(Vec<BrokerId>, String)>;

type Search = fn(&Inspection, &State) -> Found;

const KINDS: &[(&str, Search)] = &[
    ("full_disk", full_disks),
    ("failed_directory", failed_directories),
    ("one_rack", one_rack),
    ("missing_rack", missing_racks),
    ("healing", healing),
    ("cancelled_move", cancelled_moves),
    ("unchecked", unchecked),
    ("unreadable_broker", |_, state| {
        findings::unreadable(state, ElectionRule::Kafka)
            .map(|(id, text)| (vec![id], text))
            .collect()
    }),
    ("unread_minimum", |_, state| Vec::from_iter(findings::unread(state))),
];

impl Inspection {
    pub(super) fn warnings(&self, state: &State) -> Vec<HealthWarning> {
        let all = KINDS.iter().flat_map(|(kind, search)| {
            let found = search(self, state).into_iter().take(REPORTED_MAX);
            found.map(|(brokers, message)| HealthWarning {
                kind: (*kind).to_owned(),
                brokers,
                message,
            })
        });
        all.collect()
    }

    pub(super) fn directories(&self) -> Vec<LogDirectory> {
        let mut all = Vec::new();
        for (&broker_id, disks) in &self.volumes.reports {
            let mut add = |path: &String, failed, (total_bytes, usable_bytes)| {
                all.push(LogDirectory {
                    broker_id,
                    path: path.clone(),
                    failed,
                    total_bytes,
                    usable_bytes,
                });
            };
            for volume in &disks.volumes {
                volume
                    .paths
                    .iter()
                    .for_each(|path| add(path, false, (volume.total, volume.usable)));
            }
            disks.failed.iter().for_each(|path| add(path, true, (0, 0)));
        }
        all.sort_by(|a, b| (a.broker_id, &a.path).cmp(&(b.broker_id, &b.path)));
        all.dedup_by(|a, b| (a.broker_id, &a.path) == (b.broker_id, &b.path));
        all
    }

    pub(in crate::service) fn add_metrics(&self, to: &mut Scrape, state: &State) {
        let counts = KINDS.iter().map(|(kind, search)| {
            (vec![("kind", (*kind).to_owned())], search(self, state).len() as u64)
        });
        to.gauges("yakt_warnings", "Warnings about brokers that `yakt health` names", counts);
        let all = self.directories();
        let series = |value: fn(&LogDirectory) -> u64| {
            all.iter().filter(|it| !it.failed).map(move |it| {
                // The library writes a label's value as it is.
                let path = it.path.replace(|c: char| c.is_control() || "\"\\".contains(c), "?");
                (vec![("broker", it.broker_id.to_string()), ("path", path)], value(it))
            })
        };
        let help = "The size of the disk of a log directory";
        to.gauges("yakt_broker_disk_total_bytes", help, series(|it| it.total_bytes));
        let help = "The free space on the disk of a log directory";
        to.gauges("yakt_broker_disk_free_bytes", help, series(|it| it.usable_bytes));
        let census = self.census.clone().unwrap_or_default();
        let help = "Replicas in failed log directories";
        to.gauge("yakt_failed_replicas", help, census.failed.values().sum::<usize>());
        let help = "Partitions that the loss of one rack would take offline needlessly";
        to.gauge(
            "yakt_one_rack_partitions",
            help,
            census.one_rack.values().map(|it| it.count).sum::<usize>(),
        );
    }
}

fn full_disks(inspection: &Inspection, _: &State) -> Found {
    let all = inspection.volumes.reports.iter().flat_map(|(id, disks)| {
        disks.volumes.iter().filter(|it| it.is_nearly_full()).map(move |it| {
            let text = format!(
                "broker {id}: the disk of {} is nearly full ({}%), and a broker with a full disk \
                 stops; free some space, or run `yakt brokers drain {id} --only full-disk`",
                it.paths.join(", "),
                it.used_percent()
            );
            (vec![*id], text)
        })
    });
    all.collect()
}

/// The metadata knows the replicas of a failed directory, and only the broker knows its path.
fn failed_directories(inspection: &Inspection, state: &State) -> Found {
    let all = state.brokers().filter_map(|broker| {
        let id = broker.fields.broker_id;
        let paths = inspection.volumes.reports.get(&id).map(|it| it.failed.join(", "));
        let name = paths.filter(|it| !it.is_empty()).map(|it| format!("the log directory {it}"));
        let remedy = match inspection.census.as_ref().and_then(|it| it.failed.get(&id)) {
            Some(count) => format!(
                ", with {count} of the replicas; run `yakt brokers drain {id} --only \
                 failed-directory`, or replace the disk"
            ),
            None => name.as_ref().map(|_| "; replace the disk".to_owned())?,
        };
        let name = name.as_deref().unwrap_or("a log directory");
        Some((vec![id], format!("broker {id}: {name} has failed{remedy}")))
    });
    all.collect()
}

fn one_rack(inspection: &Inspection, state: &State) -> Found {
    let all = inspection.census.iter().flat_map(|it| &it.one_rack).map(|(rack, found)| {
        let topic = state.topic(&found.first.0).map_or("", |it| it.fields.name.as_str());
        let text = format!(
            "the loss of rack {rack} would needlessly take {} of the partitions offline, such as \
             {topic}/{}; run `yakt rebalance --only racks`",
            found.count, found.first.1
        );
        (found.brokers.iter().copied().collect(), text)
    });
    all.collect()
}

fn missing_racks(_: &Inspection, state: &State) -> Found {
    let racks = Racks::of(state);
    let (placed, others): (Vec<_>, Vec<_>) =
        state.brokers().map(|it| it.fields.broker_id).partition(|id| racks.has_rack(*id));
    let text = format!(
        "no rack is set for {}, unlike for the others, so the spread of those replicas is not \
         checked; set broker.rack",
        named("broker", others.iter().take(REPORTED_MAX))
    );
    Vec::from_iter((!placed.is_empty() && !others.is_empty()).then_some((others, text)))
}

fn healing(_: &Inspection, state: &State) -> Found {
    let healing = state.healing();
    if !healing.is_on {
        return Vec::new();
    }
    let hold =
        healing.reason_to_hold(state).map(|why| (Vec::new(), format!("healing holds back: {why}")));
    let obstacles = healing.obstacles.iter().map(|((scope, broker), why)| {
        let harm = match scope {
            JobScope::DownBroker => "replace the replicas",
            JobScope::FailedDirectory => "replace the failed directory",
            JobScope::FullDisk => "relieve the disk",
            JobScope::Racks => "spread the partitions over the racks",
        };
        let whose = broker.map(|id| format!(" of broker {id}")).unwrap_or_default();
        (Vec::from_iter(*broker), format!("healing cannot {harm}{whose}: {why}"))
    });
    let marked = healing.maintenance.iter().map(|id| {
        let remedy = format!("`yakt brokers maintenance {id} --end`");
        (
            vec![*id],
            format!("broker {id} is in maintenance, so healing leaves it alone until {remedy}"),
        )
    });
    hold.into_iter().chain(obstacles).chain(marked).collect()
}

fn cancelled_moves(_: &Inspection, state: &State) -> Found {
    let all = state.moves().cancelled().map(|it| {
        let (name, rest) = (state.partition_name(&it.key), named("broker", &it.replicas));
        let text = format!(
            "the leader has cancelled the move of {name}, because {}. The partition is on {rest}; \
             free some space and move it again, or choose another broker",
            it.reason
        );
        (vec![it.broker], text)
    });
    all.collect()
}

/// Outside Kafka mode, brokers have no disks to ask about.
fn unchecked(inspection: &Inspection, state: &State) -> Found {
    let Inspection { volumes, census } = inspection;
    let has_disks = state.kafka().is_some() && state.brokers().any(|it| it.fields.is_active());
    let disks = volumes.silence().filter(|_| has_disks).map(|why| {
        let silent: Vec<_> = volumes.failures.keys().copied().collect();
        let whose = match silent.len() {
            1..=REPORTED_MAX => named("broker", &silent),
            0 => "the brokers".to_owned(),
            count => format!("{count} brokers"),
        };
        (silent, format!("could not check the disks of {whose} ({why})"))
    });
    let sizeless =
        volumes.reports.iter().filter(|(_, it)| it.volumes.iter().any(|it| it.total == 0));
    let sizeless = sizeless.map(|(id, _)| {
        (vec![*id], format!("could not check a disk of broker {id}, which reports no size for it"))
    });
    let racks = census.is_none().then(|| {
        (Vec::new(), "could not check racks and failed directories yet; ask again".to_owned())
    });
    disks.into_iter().chain(racks).chain(sizeless).collect()
}
