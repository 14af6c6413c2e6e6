//! The surviving copies of the metadata, and the choice among them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use yakt_base::quote::quoted;
use yakt_cli::recovery::{about, date, read_backup, read_survivor};
use yakt_cli::{Failure, print, table};
use yakt_controller::kafka::KafkaOptions;
use yakt_controller::kafka::folder::{META_PROPERTIES, Rescue, Source};
use yakt_metadata::{
    BrokerId, ConfigResource, ConfigValue, SecurityRecord, SessionTimeout, State, named,
};

use crate::tool::metadata::{Common, ids, migration};
use crate::tool::{counted, folder};

#[derive(clap::Args)]
#[group(skip)]
pub(super) struct Lost {
    /// The brokers whose copies of the metadata no longer exist. All other copies must be given
    #[arg(long, value_name = "ID,…", value_delimiter = ',', value_parser = migration::id)]
    pub(super) lost: Vec<BrokerId>,
}

/// Verified copies of one cluster's metadata.
pub(super) struct Sources<'a> {
    paths: &'a [PathBuf],
    all: Vec<Source>,
}

impl<'a> Sources<'a> {
    /// Reads `paths`, none of which may contain `target`.
    pub(super) async fn read(
        paths: &'a [PathBuf],
        cluster_id: Option<&str>,
        session_timeout: Option<SessionTimeout>,
        target: &Path,
    ) -> Result<Self, Failure> {
        let (mut all, mut options) = (Vec::<Source>::new(), KafkaOptions::new(""));
        options.cluster_id_text = cluster_id.map(str::to_owned);
        options.session_timeout = session_timeout.unwrap_or(options.session_timeout);
        for path in paths {
            let source = read(path, &options).await?;
            let id = source.cluster_id();
            if id.is_empty() {
                return Err(about(
                    path,
                    format_args!(
                        "it has no {META_PROPERTIES}; copy that file too, or give --cluster-id"
                    ),
                ));
            }
            let expected = cluster_id.or(all.first().map(Source::cluster_id)).unwrap_or(id);
            if id != expected {
                let other =
                    if cluster_id.is_some() { Path::new("--cluster-id") } else { &paths[0] };
                let file = if source.is_own() { "state" } else { META_PROPERTIES };
                let (id, other, expected) = (quoted(id), other.display(), quoted(expected));
                return Err(about(
                    path,
                    format_args!(
                        "it belongs to another cluster: its {file} has the cluster id \
                         {id}, but {other} has {expected}"
                    ),
                ));
            }
            if path.is_dir() && resolved(target)?.starts_with(resolved(path)?) {
                return Err(about(
                    target,
                    format_args!(
                        "it is inside the source {}; choose another place",
                        path.display()
                    ),
                ));
            }
            all.push(source);
        }
        Ok(Self { paths, all })
    }

    /// Chooses the newest source, and prints the reason and the risks.
    pub(super) fn choose(
        &self,
        common: &Common,
        is_again: bool,
    ) -> Result<(Rescue<'_>, &State), Failure> {
        let choose = if is_again { Rescue::again } else { Rescue::of };
        let rescue = choose(&self.all, folder::now())
            .map_err(|(place, why)| about(&self.paths[place], why))?;
        let rows = self.paths.iter().zip(&self.all).map(|(path, it)| {
            let (epoch, end) = it.position();
            let node = it.node.map(|id| id.to_string()).unwrap_or_default();
            [path.display().to_string(), node, epoch.to_string(), end.to_string(), date(it.time)]
        });
        let table =
            table::table(["source", "node.id", "last epoch", "end offset", "last record"], rows);
        let lines = match rescue.joined {
            Some(joined) => self.joining(rescue.newest, joined),
            None => [vec![self.reason(rescue.newest)], self.risks(rescue.newest)].concat(),
        };
        let text = [vec![table], lines].concat().join("\n");
        if common.json {
            print::notice(text + "\n");
        } else {
            print::result(text)?;
        }
        let state = &self.all[rescue.newest].state;
        Ok((rescue, state))
    }

    pub(super) fn name(&self, place: usize) -> String {
        print::line(&self.paths[place].to_string_lossy())
    }

    fn reason(&self, place: usize) -> String {
        let (state, own) = (&self.all[place].state, self.all[place].position());
        let others = self.all.iter().enumerate().filter(|(n, _)| *n != place);
        let reason = match others.map(|(_, it)| it.position()).max() {
            None => "it is the only source",
            Some(next) if next == own => "no other has a higher epoch or offset",
            Some(next) if next.0 == own.0 => "it has the highest offset in the highest epoch",
            Some(_) => "its last record has the highest epoch",
        };
        let (topics, brokers) =
            (counted(state.topic_count(), "topic"), counted(state.brokers().count(), "broker"));
        format!(
            "The newest is {}, because {reason}. It has {topics} and {brokers}.",
            self.name(place)
        )
    }

    fn risks(&self, newest: usize) -> Vec<String> {
        let mut lines = Vec::new();
        for (place, source) in self.all.iter().enumerate() {
            let name = self.name(place);
            lines.extend(source.torn.iter().map(|file| {
                format!("{name}: the torn last batch of {file} is ignored, as Kafka does.")
            }));
            let topics = source.state.topics().map(|it| &it.fields);
            let lacking: Vec<_> =
                topics.filter(|it| self.all[newest].state.topic(&it.uuid).is_none()).collect();
            if let Some(first) = lacking.first() {
                lines.push(format!(
                    "{name} has {} that the newest lacks, such as {}. Brokers delete such topics.",
                    counted(lacking.len(), "topic"),
                    first.name
                ));
            }
            if source.position().1 > self.all[newest].position().1 {
                lines.push(format!(
                    "{name} is longer, but ends in an earlier epoch. Its \
                     further records are dropped."
                ));
            }
        }
        lines.extend_from_slice(&self.all[newest].omissions);
        let mut configs = self.all[newest].state.configs().map(|it| &it.fields);
        let throttle = configs.find(|it| {
            it.name.as_str().ends_with("replication.throttled.rate") && it.value.is_some()
        });
        lines.extend(throttle.map(|it| {
            format!(
                "Replication is throttled, such as by {} of {}. If a job has set that, remove the \
                 rates and the topics' throttled replicas after the running moves.",
                it.name, it.resource
            )
        }));
        lines.push(
            "Changes that no source has are lost. Offsets, epochs and producer ids skip ahead."
                .to_owned(),
        );
        lines
    }

    /// The effects of a second import, which continues from `newest`.
    fn joining(&self, newest: usize, joined: usize) -> Vec<String> {
        let (own, other) = (self.name(newest), self.name(joined));
        let later = self.all.iter().filter(|it| it.position() > self.all[newest].position());
        let followers: Vec<_> = later.filter_map(|it| it.node).collect();
        let mut lines = vec![
            format!("The import continues from {own}, and adds the topics and replicas of {other}."),
            "Repeat all other changes since the first import, such as those of configs, users and ACLs.".to_owned(),
            "Each partition with several replicas is offline until their logs are compared.".to_owned(),
        ];
        lines.extend_from_slice(&self.all[newest].omissions);
        let (state, theirs) = (&self.all[newest].state, &self.all[joined].state);
        let kept: BTreeSet<_> = state
            .configs()
            .map(|it| {
                (
                    &it.fields.resource,
                    &it.fields.name,
                    it.fields.value.as_ref().map(ConfigValue::as_str),
                )
            })
            .collect();
        let lost = theirs.configs().map(|it| &it.fields).filter(|it| {
            let is_new = matches!(&it.resource, ConfigResource::Topic(name) if state.topic_by_name(name.as_str()).is_none());
            !is_new && !kept.contains(&(&it.resource, &it.name, it.value.as_ref().map(ConfigValue::as_str)))
        });
        lines.extend(lost.map(|it| {
            print::line(&format!(
                "{} of {} differs, and gets the value of {own}.",
                it.name, it.resource
            ))
        }));
        lines.extend((!followers.is_empty()).then(|| {
            format!(
                "Restart these brokers without their __cluster_metadata-0: {}.",
                ids(&followers)
            )
        }));
        lines
    }

    /// Demands the copy of each broker that is not lost. `harm` is what one with newer metadata does.
    pub(super) fn check_complete(
        &self,
        newest: usize,
        Lost { lost }: &Lost,
        harm: &str,
    ) -> Result<(), Failure> {
        let unseen = self.unseen_brokers(newest);
        if let Some(id) = lost.iter().find(|id| !unseen.contains(id)) {
            return Err(
                format!("--lost: {id} is no registered broker, or its copy is given").into()
            );
        }
        let lacking: Vec<_> = unseen.iter().filter(|id| !lost.contains(id)).collect();
        if lacking.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the sources lack the copy of {}, which may be the newest. Such a broker {harm}. \
             Nothing was changed. Give each copy with its {META_PROPERTIES}. If the copies no \
             longer exist, add --lost {}",
            named("broker", lacking),
            ids(&unseen)
        )
        .into())
    }

    fn unseen_brokers(&self, newest: usize) -> Vec<BrokerId> {
        let brokers = self.all[newest].state.brokers().map(|it| it.fields.broker_id);
        brokers.filter(|id| self.all.iter().all(|it| it.node != Some(*id))).collect()
    }

    /// The choice, for `--json`.
    pub(super) fn json(&self, newest: usize) -> Value {
        let (source, (epoch, end)) =
            (self.paths[newest].to_string_lossy(), self.all[newest].position());
        let unseen = self.unseen_brokers(newest);
        json!({ "source": source, "lastEpoch": epoch, "endOffset": end, "unseenBrokers": unseen })
    }
}

async fn read(path: &Path, options: &KafkaOptions) -> Result<Source, Failure> {
    if folder::is_kafkas(path)? {
        return folder::read(path, options);
    }
    let (state, summary) = if !path.is_dir() {
        read_backup(path).map(|it| (it.state(), it.summary().clone()))?
    } else if ["yakt.redb", "yakt.claimed", "node-1"].iter().any(|name| path.join(name).exists()) {
        read_survivor(path).await.map(|it| (it.state(), it.summary().clone()))?
    } else {
        return Err(about(
            path,
            format_args!(
                "it is neither a log directory of Kafka, with a {META_PROPERTIES}, nor \
                 the directory of a node"
            ),
        ));
    };
    Source::of_node(state.map_err(|error| about(path, error))?, &summary)
        .map_err(|why| about(path, why))
}

/// The existing part of `path`, without links.
fn resolved(path: &Path) -> Result<PathBuf, Failure> {
    let whole = std::path::absolute(path).map_err(|error| about(path, error))?;
    let existing = whole.ancestors().find(|it| it.exists()).unwrap_or(&whole);
    existing.canonicalize().map_err(|error| about(path, error))
}

/// Whether the cluster relies on an authorizer, which is no part of the metadata.
pub(super) fn has_acls(state: &State) -> bool {
    state.kafka().is_some_and(|kafka| {
        kafka.security_records().any(|it| matches!(it, SecurityRecord::Acl(..)))
    })
}
