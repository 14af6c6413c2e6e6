//! The one table of everything that a checker of the metadata leaves unjudged.

use yakt_sim_engine::check::exemptions::QUIET_END;
use yakt_sim_engine::record::exemptions::table;

pub(super) const OBJECTS: &str = "orders of objects";
pub(super) const FLEET_END: &str = "recovery of the fleet";
pub(super) const ONE_LOG: &str = "two quorums";

table! {
    NO_OBJECTS = skip(OBJECTS,
        &["retries", "fleet", "polling_fleet", "mixed", "kafka", "kafka_upgrade", "healing", "takeover",
            "takeover_upgrade", "migration", "incident", "incident_upgrade"],
        "the search knows only the writes of swarm's clients; the model judges all");
    NO_FLEET_END = skip(FLEET_END, &["mixed"], "swarm's clients register brokers that never replicate");
    NO_QUIET_END = skip(QUIET_END, &["healing", "takeover", "takeover_upgrade", "migration"],
        "it would double the cost of a run, and meet no switch and no job");
    NO_ONE_LOG = skip(ONE_LOG, &["kafka", "kafka_upgrade", "healing"],
        "there is one quorum, and the model judges each fetched record");

    INHERITED = excuse("model", "a command of a switch or an import",
        "its result is compared with Kafka's records, and is not predicted");
    PASSIVE = excuse("model", "a request meets nodes that do not lead",
        "the model has no phases; the nodes must still write no record");
    CONTACT = excuse("model", "the health names a lack of contact with a controller or a node",
        "the model knows only their phases; `takeover` demands that they end after the faults");
    INHERITED_FETCH = excuse("model", "a fetch from a log that others have begun",
        "the replica that fetches judges the answer");
    EARLY_SNAPSHOT = excuse("messages", "a snapshot in a log that others have begun",
        "no node may have the records; a missed move must still lead to a restart");
    DISPUTE = excuse("failovers", "an import has left a partition with two histories",
        "it gives up its leader and its ISR");
    SECOND_IMPORT = excuse("import", "a second one is refused for a reason in the manual",
        "the operator then gives up the metadata of the broker that was left out");
    EXIT = excuse("Kafka would stop", "a restart without the leader's address",
        "these two exits follow answers of Kafka's own controllers");
    KAFKAS_SNAPSHOT = excuse("messages", "a snapshot from Kafka's controller",
        "the nodes cannot ask for the restart of its broker");
    LOST_DEMAND = excuse("messages", "only the lost nodes knew that a broker needs a restart",
        "brokers' folders do not store this; the operator restarts it, and a new miss is judged");
    RETENTION = excuse("messages", "the retention has passed",
        "the metadata allows the deletion");
    BY_KAFKA = excuse("messages", "an unclean election by Kafka's controller",
        "it compares no logs");
    FORMER_REPLICA = excuse("messages", "Kafka's controller elects a former replica from the ELR",
        "it keeps a replica there that a move has deleted; the nodes do not");
    UNCLEAN = excuse("messages", "an allowed unclean election",
        "only for the messages of replicas that could not be asked");
    UNANSWERED = excuse("messages", "a fault keeps a replica from answering before an election",
        "the command must admit its guess; the nodes' own needs Kafka's rule, or a wait and unclean elections");
    CRASHED = excuse("messages", "the nodes elect after crashes, and record a possible loss",
        "only for the messages that no running replica and no member of the last full ISR has");
    CONTRADICTED = excuse("messages", "the winner has the writes of a later leader",
        "no log can have both; after a rescue, only an operator may choose");
    LAST_LEADER = excuse("messages", "the last known leader returns",
        "it is the only replica, or version 4 finds no intact member in the ISR and the ELR");
    LAST_MEMBER = excuse("messages", "the last replica in sync has lost data",
        "it is the only one, or the controller of that time could not know");
    BLIND_JOB = excuse("disks", "an operator's job begins while its target cannot be asked",
        "its plan says that it checks no disk; the disk then grows by its copies");
    VOLUME_CHOICE = excuse("disks", "a broker puts a lost replica, or one beside a closed directory, on any volume",
        "the nodes cannot steer that choice; the volume then grows by the replica");
    UNKNOWN_SIZE = excuse("disks", "a target lags in a partition whose leader does not answer",
        "a plan can only guess that size; the disk then grows by it");
    RESTORE = excuse("messages", "a restore, or an import that lacks used records",
        "the ISRs are outdated; the member that returns last must keep its messages");
}
