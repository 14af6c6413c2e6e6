//! Every request of Kafka's protocol with every kind of caller.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt::env::TokioEnv;
use yakt_cluster::transport::Transport;
use yakt_controller::kafka::protocol::security::{self, acl};
use yakt_controller::kafka::protocol::{
    APIS, Request, admin, brokers, code, controllers, decode_response, encode_request, quorum,
    resource, tokens,
};

use super::{block_on, single, transport, words};
use crate::cluster::{Cluster, wait_for};
use crate::procedure::succeeds;

pub(super) fn listener(cluster: &Cluster) -> SocketAddr {
    let raft = cluster.node(1).raft;
    SocketAddr::new(raft.ip(), raft.port() + 2)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Closed,
    Forbidden,
    Served,
}

/// A request, and the function that prints its response.
struct Call {
    key: i16,
    frame: Vec<u8>,
    print: Box<dyn Fn(&[u8]) -> String>,
}

fn call<R: Request<Response: Debug> + 'static>(request: &R) -> Call {
    let version = *R::API.versions.end();
    let print =
        move |answer: &[u8]| format!("{:?}", decode_response::<R>(answer, version).unwrap().1);
    Call { key: R::API.key, frame: encode_request(request, version, 1), print: Box::new(print) }
}

fn send(cluster: &Cluster, transport: &Transport, call: &Call) -> (Outcome, String) {
    let exchange = async {
        let mut stream = transport.dial(&TokioEnv, &listener(cluster).to_string()).await?;
        stream
            .write_all(
                &[&u32::try_from(call.frame.len()).unwrap().to_be_bytes()[..], &call.frame]
                    .concat(),
            )
            .await?;
        stream.flush().await?;
        let mut answer = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut answer).await.map(|_| answer)
    };
    let Ok(answer) = block_on(exchange).map(|answer| (call.print)(&answer)) else {
        return (Outcome::Closed, String::new());
    };
    let is_forbidden = ["error: 29", "error: 30", "error: 31", "error: 65"]
        .iter()
        .any(|error| answer.contains(error));
    (if is_forbidden { Outcome::Forbidden } else { Outcome::Served }, answer)
}

fn binding(name: &str, operation: i8) -> security::CreateAclsRequest {
    let (principal, host) = (format!("User:{name}"), "*".to_owned());
    let (resource_type, pattern, permission, name) =
        (acl::CLUSTER, acl::LITERAL, acl::ALLOW, acl::CLUSTER_NAME.to_owned());
    security::CreateAclsRequest {
        acls: vec![security::AclBinding {
            resource_type,
            name,
            pattern,
            principal,
            host,
            operation,
            permission,
        }],
    }
}

/// A harmless request of each kind, and the operation on the cluster that it needs.
fn calls() -> Vec<(Call, i8)> {
    macro_rules! of {
        ($type:path { $($field:ident: $value:expr),* }) => {{
            #[allow(unused_mut, reason = "some requests have no fields to set")]
            let mut request = <$type>::default();
            $(request.$field = $value;)*
            request
        }};
    }
    let name = || "t".to_owned();
    let filter = of!(security::DescribeAclsRequest {
        resource_type: acl::TOPIC,
        pattern: acl::ANY,
        operation: acl::ANY,
        permission: acl::ANY
    });
    let inner = encode_request(&admin::UnregisterBrokerRequest { broker_id: 9 }, 0, 1);
    let principal = Some(b"\0\0\x05User\x05root\0\0".to_vec().into());
    let entity = vec![security::EntityPart { kind: "user".to_owned(), name: None }];
    vec![
        (call(&quorum::ApiVersionsRequest::default()), 0),
        (call(&security::SaslHandshakeRequest::default()), 0),
        (call(&security::SaslAuthenticateRequest::default()), 0),
        (call(&quorum::FetchRequest::default()), acl::CLUSTER_ACTION),
        (call(&quorum::FetchSnapshotRequest::default()), acl::CLUSTER_ACTION),
        (
            call(&quorum::EnvelopeRequest {
                request: inner.into(),
                principal,
                client_address: vec![127, 0, 0, 1].into(),
            }),
            acl::CLUSTER_ACTION,
        ),
        (call(&brokers::AlterPartitionRequest::default()), acl::CLUSTER_ACTION),
        (call(&brokers::BrokerRegistrationRequest::default()), acl::CLUSTER_ACTION),
        (call(&brokers::BrokerHeartbeatRequest::default()), acl::CLUSTER_ACTION),
        (call(&brokers::AllocateProducerIdsRequest::default()), acl::CLUSTER_ACTION),
        (call(&brokers::AssignReplicasToDirsRequest::default()), acl::CLUSTER_ACTION),
        (call(&quorum::DescribeQuorumRequest::default()), acl::DESCRIBE),
        (call(&admin::ListPartitionReassignmentsRequest::default()), acl::DESCRIBE),
        (call(&filter), acl::DESCRIBE),
        (call(&of!(quorum::DescribeClusterRequest { endpoint_type: 2 })), acl::ALTER),
        (call(&binding("nobody", acl::CREATE)), acl::ALTER),
        (call(&security::DeleteAclsRequest { filters: vec![filter] }), acl::ALTER),
        (call(&admin::ElectLeadersRequest::default()), acl::ALTER),
        (call(&admin::AlterPartitionReassignmentsRequest::default()), acl::ALTER),
        (call(&admin::UpdateFeaturesRequest::default()), acl::ALTER),
        (call(&admin::UnregisterBrokerRequest { broker_id: 9 }), acl::ALTER),
        (
            call(&of!(security::AlterUserScramCredentialsRequest {
                deletions: vec![security::ScramDeletion { name: name(), mechanism: 1 }]
            })),
            acl::ALTER,
        ),
        (
            call(&of!(admin::CreateTopicsRequest {
                topics: vec![of!(admin::NewTopic { name: name() })]
            })),
            acl::CREATE,
        ),
        (
            call(&of!(admin::DeleteTopicsRequest {
                topics: vec![of!(admin::TopicRef { name: Some(name()) })]
            })),
            acl::DELETE,
        ),
        (
            call(&of!(admin::CreatePartitionsRequest {
                topics: vec![of!(admin::Growth { name: name() })]
            })),
            acl::WRITE,
        ),
        (
            call(&of!(admin::DescribeConfigsRequest {
                resources: vec![of!(admin::ConfigQuery { kind: resource::BROKER })]
            })),
            acl::DESCRIBE_CONFIGS,
        ),
        (
            call(&of!(admin::AlterConfigsRequest {
                resources: vec![of!(admin::WholeResource { kind: resource::BROKER })]
            })),
            acl::ALTER_CONFIGS,
        ),
        (
            call(&of!(admin::IncrementalAlterConfigsRequest {
                resources: vec![of!(admin::EditedResource { kind: resource::BROKER })]
            })),
            acl::ALTER_CONFIGS,
        ),
        (
            call(&of!(security::AlterClientQuotasRequest {
                entries: vec![of!(security::QuotaEntry { entity: entity })]
            })),
            acl::ALTER_CONFIGS,
        ),
    ]
}

/// Like [`calls`]. `ANY` stands for a caller that is known, and needs no ACL.
fn calls_of_controllers_and_tokens() -> [(Call, i8); 7] {
    let (owner_kind, owner_name) = (Some("User".to_owned()), Some("other".to_owned()));
    [
        (call(&controllers::ControllerRegistrationRequest::default()), acl::CLUSTER_ACTION),
        (call(&controllers::UnregisterControllerRequest::default()), acl::ALTER),
        (call(&controllers::AddRaftVoterRequest::default()), acl::ALTER),
        (call(&controllers::RemoveRaftVoterRequest::default()), acl::ALTER),
        (
            call(&tokens::CreateDelegationTokenRequest {
                owner_kind,
                owner_name,
                ..Default::default()
            }),
            acl::CREATE_TOKENS,
        ),
        (call(&tokens::RenewDelegationTokenRequest::default()), acl::ANY),
        (call(&tokens::ExpireDelegationTokenRequest::default()), acl::ANY),
    ]
}

/// A request of every kind that a node serves.
fn all_calls() -> Vec<(Call, i8)> {
    let calls: Vec<_> = calls().into_iter().chain(calls_of_controllers_and_tokens()).collect();
    assert_eq!(
        calls.iter().map(|(call, _)| call.key).collect::<BTreeSet<_>>(),
        APIS.iter().map(|api| api.key).collect()
    );
    calls
}

/// Sends every request as a stranger, with the certificate `foreign` of another authority, and as the
/// client `known`, which has no ACL.
pub(crate) fn assert_closed(cluster: &Cluster, foreign: &str, known: &str) {
    let strangers =
        [Transport::default(), transport(cluster, None), transport(cluster, Some(foreign))];
    for (call, need) in all_calls().iter().filter(|(_, need)| *need != 0) {
        for stranger in &strangers {
            assert_eq!(send(cluster, stranger, call).0, Outcome::Closed, "{}", call.key);
        }
        let (outcome, answer) = send(cluster, &transport(cluster, Some(known)), call);
        let expected = if *need == acl::ANY { Outcome::Served } else { Outcome::Forbidden };
        assert_eq!(outcome, expected, "{}: {answer}", call.key);
    }
}

/// Whether the client `name` may fetch the metadata, with its secrets.
pub(crate) fn may_read_the_log(cluster: &Cluster, name: &str) -> bool {
    let fetch = call(&quorum::FetchRequest::default());
    send(cluster, &transport(cluster, Some(name)), &fetch).0 == Outcome::Served
}

#[test]
#[ignore = "tier 2"]
fn every_request_needs_its_acl() {
    let cluster = single(&words(
        "--kafka-authorizer --kafka-super-users=User:root --kafka-ssl-principal-mapping-rules=RULE:^CN=([^,]+),.*$/$1/",
    ));
    let calls = all_calls();
    let users = [
        ("root", None),
        ("stranger", Some(vec![])),
        ("broker", Some(vec![acl::CLUSTER_ACTION])),
        ("viewer", Some(vec![acl::DESCRIBE])),
        ("operator", Some(vec![acl::ALTER, acl::DESCRIBE])),
        ("tuner", Some(vec![acl::ALTER_CONFIGS, acl::DESCRIBE_CONFIGS])),
        ("creator", Some(vec![acl::CREATE])),
    ];
    for (name, operations) in &users {
        succeeds(&cluster, &["cert", "client", name]);
        // The first operation implies the second one.
        if let Some(operation) = operations.iter().flatten().next() {
            let (_, answer) = send(
                &cluster,
                &transport(&cluster, Some("root")),
                &call(&binding(name, *operation)),
            );
            assert!(answer.contains("error: 0"), "{answer}");
        }
    }
    for (call, need) in &calls {
        assert_eq!(
            send(&cluster, &Transport::default(), call).0,
            Outcome::Closed,
            "{} without TLS",
            call.key
        );
        let expected = if *need == 0 { Outcome::Served } else { Outcome::Closed };
        assert_eq!(
            send(&cluster, &transport(&cluster, None), call).0,
            expected,
            "{} without a certificate",
            call.key
        );
        for (name, operations) in &users {
            let is_allowed =
                *need <= acl::ANY || operations.as_ref().is_none_or(|it| it.contains(need));
            let (outcome, answer) = send(&cluster, &transport(&cluster, Some(name)), call);
            assert_eq!(
                outcome,
                if is_allowed { Outcome::Served } else { Outcome::Forbidden },
                "{name}, {}: {answer}",
                call.key
            );
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn a_long_request_ends_with_its_acl() {
    let cluster = single(&words("--kafka-authorizer --kafka-super-users=User:CN=root,OU=kafka"));
    let [root, bob] = ["root", "bob"].map(|name| {
        succeeds(&cluster, &["cert", "client", name]);
        transport(&cluster, Some(name))
    });
    let mut rule = binding("CN=bob,OU=kafka", acl::ALTER_CONFIGS);
    send(&cluster, &root, &call(&rule));
    let entry = |number: u32| security::QuotaEntry {
        entity: vec![security::EntityPart { kind: "user".into(), name: Some(number.to_string()) }],
        changes: vec![security::QuotaChange {
            name: "producer_byte_rate".into(),
            value_bits: 1_f64.to_bits().cast_signed(),
            removes: false,
        }],
    };
    let request = security::AlterClientQuotasRequest {
        entries: (0..10_000).map(entry).collect(),
        validate_only: false,
    };
    std::thread::scope(|scope| {
        let long = scope.spawn(|| send(&cluster, &bob, &call(&request)).1);
        wait_for("the request begins", || {
            cluster.node(1).log().contains("alter_quotas").then_some(())
        });
        rule.acls[0].permission = acl::DENY;
        send(&cluster, &root, &call(&rule));
        // This change follows all that were in the log already.
        send(&cluster, &root, &call(&binding("nobody", acl::CREATE)));
        let answer = long.join().unwrap();
        assert_eq!(answer.matches("QuotaResult").count(), 10_000);
        let failed = answer.matches(&format!("error: {}", code::NOT_CONTROLLER)).count();
        wait_for("the audit log names the cause for each failed item", || {
            (cluster.node(1).log().matches(r#"result="rights_ended""#).count() == failed)
                .then_some(())
        });
        // The end of the log would not do, because an idle leader appends no-ops.
        let newest = super::admin(&cluster, "history --limit 1");
        assert!(newest.contains("User:nobody"), "{newest}");
    });
}

#[test]
#[ignore = "tier 2"]
fn the_limit_counts_distinct_acls_and_a_credential_needs_a_password() {
    let cluster = single(&words("--kafka-authorizer --kafka-allow-everyone-if-no-acl-found"));
    succeeds(&cluster, &words("cert client root"));
    let ask = |call: Call| send(&cluster, &transport(&cluster, Some("root")), &call).1;
    let create = |count: usize| {
        let rule = binding("a", acl::READ).acls.remove(0);
        let of_topic = |number: usize| security::AclBinding {
            resource_type: acl::TOPIC,
            name: number.to_string(),
            ..rule.clone()
        };
        ask(call(&security::CreateAclsRequest { acls: (0..count).map(of_topic).collect() }))
    };
    assert_eq!(create(10_001).matches("error: 44").count(), 10_001);
    assert_eq!(create(6_000).matches("error: 0").count(), 6_000);
    let filter = security::DescribeAclsRequest {
        resource_type: acl::TOPIC,
        pattern: acl::ANY,
        operation: acl::ANY,
        permission: acl::ANY,
        name: None,
        principal: None,
        host: None,
    };
    let deleted = ask(call(&security::DeleteAclsRequest { filters: vec![filter; 2] }));
    assert_eq!(deleted.matches("User:a").count(), 12_000);
    let empty = security::ScramUpsertion {
        name: "a".to_owned(),
        mechanism: 1,
        iterations: 4_096,
        ..Default::default()
    };
    let request =
        security::AlterUserScramCredentialsRequest { deletions: vec![], upsertions: vec![empty] };
    assert!(ask(call(&request)).contains("password is empty"));
}
