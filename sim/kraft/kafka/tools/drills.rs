//! Drills: an operator sets up one rule, tries it from several sides, and takes it back.
//!
//! Independent requests seldom meet a rule that needs three things at once, such as a level, an ACL
//! and a client at the border of its range.

use yakt_controller::kafka::protocol::admin::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, EditedResource,
    FeatureUpdate, Growth, IncrementalAlterConfigsRequest, NewTopic, UpdateFeaturesRequest,
};
use yakt_controller::kafka::protocol::brokers::BrokerRegistrationRequest;
use yakt_controller::kafka::protocol::controllers::ControllerRegistrationRequest;
use yakt_controller::kafka::protocol::security::{
    AclBinding, AlterClientQuotasRequest, CreateAclsRequest, DeleteAclsRequest,
    DescribeAclsRequest, EntityPart, QuotaChange, QuotaEntry, acl,
};
use yakt_controller::kafka::protocol::{Request, encode_request, resource};

use super::super::link::with_client_id;
use super::super::release::Release;
use super::super::requests::{configure, modern_controller};
use super::access::{HOSTS, TINY_RATE, USERS};
use super::draw::{Draw, TOPICS};
use super::puppets::PUPPETS;

type Frame = Vec<u8>;

/// The user who has ACLs only during a drill.
const TRAINEE: &str = "trainee";

/// The client id that has quotas only during a drill.
const CLIENT_ID: &str = "drill";

pub(super) fn newest<R: Request>(request: &R) -> Frame {
    encode_request(request, *R::API.versions.end(), 0)
}

impl Draw {
    /// The frames of the drill `kind`, if there is such a drill.
    pub(super) fn drill(&mut self, kind: &str) -> Option<Vec<Frame>> {
        Some(match kind {
            "trespass" => {
                let user = self.pick(&USERS);
                self.trespass(user, 2)
            }
            "rights" => self.rights(),
            "restricted" => self.restricted(),
            "levels" => self.levels(),
            "cordon" => self.cordon(),
            _ => return None,
        })
    }

    fn forwarded(&mut self, user: &str, frames: &[Frame]) -> Vec<Frame> {
        self.suited = Some(user.to_owned());
        frames.iter().map(|it| newest(&self.envelope(it))).collect()
    }

    /// Requests that need several rights on many names, and change nothing.
    fn probes(&mut self) -> [Frame; 5] {
        let (names, validate_only, timeout_ms) =
            (|| TOPICS.into_iter().map(str::to_owned), true, 0);
        let created = names().map(|name| NewTopic {
            name: name + "3",
            partitions: 1,
            replication_factor: 1,
            ..Default::default()
        });
        let grown = names().map(|name| Growth { name, ..Default::default() });
        let edited = names().flat_map(|name| {
            [resource::TOPIC, resource::GROUP].map(|kind| EditedResource {
                kind,
                name: name.clone(),
                configs: vec![],
            })
        });
        let (topics, names) = (created.skip(3).collect(), names().map(|it| it + "3").collect());
        [
            newest(&CreateTopicsRequest { topics, timeout_ms, validate_only }),
            newest(&CreatePartitionsRequest { topics: grown.collect(), timeout_ms, validate_only }),
            newest(&IncrementalAlterConfigsRequest { resources: edited.collect(), validate_only }),
            encode_request(&DeleteTopicsRequest { names, ..Default::default() }, 5, 0),
            newest(&self.list_moves()),
        ]
    }

    fn trespass(&mut self, user: &str, count: usize) -> Vec<Frame> {
        let probes = self.probes();
        let chosen = self.some(&probes, count..=count);
        self.forwarded(user, &chosen)
    }

    /// One ACL decides: it is a user's only permission, or the only denial among all permissions.
    fn rights(&mut self) -> Vec<Frame> {
        let principal = format!("User:{TRAINEE}");
        let mut rule = AclBinding { principal: principal.clone(), ..self.binding() };
        if self.one_in(2) {
            (rule.name, rule.pattern) = ("open".to_owned(), acl::PREFIXED);
            (rule.resource_type, rule.operation) =
                (acl::TOPIC, self.pick(&[2, 2, 2, 3, 4, 5, 6, 7, 8, 10, 11]));
            let host = if self.one_in(2) { "*" } else { self.pick(&HOSTS) };
            (rule.host, rule.permission) = (host.to_owned(), self.pick(&[acl::ALLOW, acl::DENY]));
        }
        let name = if rule.resource_type == acl::CLUSTER { acl::CLUSTER_NAME } else { "*" };
        let all = (rule.permission == acl::DENY).then(|| AclBinding {
            name: name.to_owned(),
            pattern: acl::LITERAL,
            host: "*".to_owned(),
            operation: acl::ALL,
            permission: acl::ALLOW,
            ..rule.clone()
        });
        let filters = vec![DescribeAclsRequest {
            resource_type: acl::ANY,
            name: None,
            pattern: acl::ANY,
            principal: Some(principal),
            host: None,
            operation: acl::ANY,
            permission: acl::ANY,
        }];
        let grant = newest(&CreateAclsRequest { acls: all.into_iter().chain([rule]).collect() });
        [vec![grant], self.trespass(TRAINEE, 5), vec![newest(&DeleteAclsRequest { filters })]]
            .concat()
    }

    /// Changes topics while deletions are forbidden, or under a tiny quota and a large one.
    fn restricted(&mut self) -> Vec<Frame> {
        let (user, client) = (("user", Some("root")), ("client-id", Some(CLIENT_ID)));
        let entities = [
            vec![user],
            vec![client],
            vec![user, client],
            vec![user, ("client-id", None)],
            vec![("user", None), client],
        ];
        let (forbids, entities) = (self.one_in(3), self.some(&entities, 1..=2));
        let restriction = |removes: bool| {
            if forbids {
                let value = (!removes).then_some("false");
                return newest(&configure(resource::BROKER, "", "delete.topic.enable", value));
            }
            let entries = entities.iter().zip([TINY_RATE, 1_000.0]).map(|(parts, rate)| {
                let (name, value_bits) =
                    ("controller_mutation_rate".to_owned(), rate.to_bits().cast_signed());
                let parts = parts.iter().map(|&(kind, name)| EntityPart {
                    kind: kind.to_owned(),
                    name: name.map(str::to_owned),
                });
                QuotaEntry {
                    entity: parts.collect(),
                    changes: vec![QuotaChange { name, value_bits, removes }],
                }
            });
            newest(&AlterClientQuotasRequest { entries: entries.collect(), validate_only: false })
        };
        let (deletion, growth, creation) =
            (self.delete_topics(), self.create_partitions(), self.create_topics());
        let frames = [
            restriction(false),
            self.frame(&growth),
            self.frame(&deletion),
            self.frame(&creation),
            restriction(true),
        ];
        let id = self.pick(&[CLIENT_ID, CLIENT_ID, "another"]);
        self.forwarded("root", &frames.map(|it| with_client_id(&it, id)))
    }

    /// Validates the nearby levels of a feature. A controller or a puppet may support only some.
    fn levels(&mut self) -> Vec<Frame> {
        let name = self.feature_update().name;
        let present = self.image.features.get(&name).copied().unwrap_or_default();
        let trials = [-2, -1, 1, 2].map(|step| {
            let upgrade_type = if step < 0 { self.pick(&[2, 3]) } else { 1 };
            let (name, level) = (name.clone(), present + step);
            let updates =
                vec![FeatureUpdate { name, level, allows_downgrade: step < 0, upgrade_type }];
            newest(&UpdateFeaturesRequest { updates, validate_only: true, timeout_ms: 0 })
        });
        let mut features = Release::NEWEST.features();
        for it in features.iter_mut().filter(|it| it.name == name) {
            (it.min, it.max) = (self.pick(&[0, present]), present + self.pick(&[0, 1]));
        }
        let (limited, lifted) = match self.pick(&["nobody", "controller", "puppet"]) {
            "controller" => {
                let all = modern_controller(101);
                (
                    vec![newest(&ControllerRegistrationRequest { features, ..all.clone() })],
                    newest(&all),
                )
            }
            "puppet" => {
                let (beat, all) = self.repetition();
                (
                    vec![beat, newest(&BrokerRegistrationRequest { features, ..all.clone() })],
                    newest(&all),
                )
            }
            _ => return trials.into(),
        };
        [limited, trials.into(), vec![lifted]].concat()
    }

    /// A heartbeat that gives a puppet any status, and another registration of the same process.
    fn repetition(&mut self) -> (Frame, BrokerRegistrationRequest) {
        let id = self.pick(&PUPPETS);
        let (mut beat, mut again) = (self.healthy_heartbeat(id), self.new_incarnation(id));
        (beat.want_fence, beat.want_shut_down) =
            self.pick(&[(false, false), (true, false), (false, true)]);
        again.incarnation =
            self.image.brokers.get(&id).map_or(again.incarnation, |it| it.incarnation);
        again.features = Release::NEWEST.features();
        (newest(&beat), again)
    }

    /// Places replicas while some or all directories of a puppet are cordoned.
    fn cordon(&mut self) -> Vec<Frame> {
        let id = self.pick(&PUPPETS);
        let [closed, opened] = [self.some(&self.log_dirs(id), 1..=2), vec![]].map(|directories| {
            let mut beat = self.healthy_heartbeat(id);
            beat.cordoned_dirs = Some(directories);
            newest(&beat)
        });
        let (creation, growth, moves) =
            (self.create_topics(), self.create_partitions(), self.move_partitions());
        vec![closed, newest(&creation), newest(&growth), newest(&moves), opened]
    }
}
