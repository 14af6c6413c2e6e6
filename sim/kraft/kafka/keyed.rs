//! Kafka's port of a node that has the cluster's key, and otherwise the defaults.
//!
//! The certificates of brokers and admins are super users. A forwarded request has the rights of its
//! client, and only a broker may forward one.

use std::io;
use std::time::Duration;

use yakt_base::access::AccessRole;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Node, NodeOptions};
use yakt_cluster::transport::{TlsOptions, Transport};
use yakt_controller::kafka::protocol::quorum::EnvelopeRequest;
use yakt_controller::kafka::protocol::security::{AclBinding, CreateAclsRequest, acl};
use yakt_controller::kafka::protocol::{Request, code, decode_response, encode_request};
use yakt_controller::kafka::{self, KafkaOptions};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::host;
use yakt_sim_engine::world::World;
use yakt_sim_engine::world::env::SimEnv;

use super::link::{read_frame, write_frame};
use super::security::principal_bytes;
use super::site::{CLUSTER_ID, listener};

/// Time in which a single node has started, and has turned Kafka mode on.
const START_TIME: Duration = Duration::from_secs(10);

const REFUSED: i16 = code::CLUSTER_AUTHORIZATION_FAILED;

/// The role of a certificate, the client for which it forwards, and the error code of the answer.
const CASES: [(AccessRole, Option<&str>, i16); 7] = [
    (AccessRole::Admin, None, code::NONE),
    (AccessRole::Broker(1), None, code::NONE),
    (AccessRole::Write, None, REFUSED),
    (AccessRole::Broker(1), Some("OU=yakt-admin"), code::NONE),
    (AccessRole::Broker(1), Some("CN=bob,OU=yakt-write"), REFUSED),
    (AccessRole::Broker(1), Some("ANONYMOUS"), REFUSED),
    (AccessRole::Write, Some("OU=yakt-admin"), REFUSED),
];

/// Starts node 1 in the empty `world`, and asks for an ACL in the name of each role.
pub(crate) async fn check_rights(
    world: &World,
    options: NodeOptions,
    certificate: impl Fn(AccessRole) -> TlsOptions,
) -> Result<(), Violation> {
    drop(world.start(&host(1), move |env| async move {
        let http = env.listen(&options.http_addr).await.expect("a free port");
        let brokers = env.listen(&listener(1)).await.expect("a free port");
        let mut kafka = KafkaOptions::new(listener(1));
        kafka.cluster_id = CLUSTER_ID.parse().ok();
        kafka::run(Node::new(env, options), http, brokers, kafka).await
    }));
    rt::sleep::<SimEnv>(START_TIME).await;
    for (role, client, due) in CASES {
        let tls = certificate(role);
        let answer = world.start("tool", move |env| create_acl(env, tls, client)).await;
        if !matches!(answer, Ok(Ok(error)) if error == due) {
            return Err(Violation::safety(format!(
                "security: the role {role} asks for an ACL for {client:?}, and gets {answer:?}, not {due}"
            )));
        }
    }
    world.kill(&host(1));
    Ok(())
}

/// Returns the error code.
async fn create_acl(env: SimEnv, tls: TlsOptions, client: Option<&str>) -> io::Result<i16> {
    const VERSION: i16 = 3;
    let binding = AclBinding {
        resource_type: acl::TOPIC,
        name: "t".to_owned(),
        pattern: acl::LITERAL,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: acl::DESCRIBE,
        permission: acl::ALLOW,
    };
    let request = encode_request(&CreateAclsRequest { acls: vec![binding] }, VERSION, 1);
    let mut stream = Transport::of_client(&env, Some(tls)).dial(&env, &listener(1)).await?;
    let answer = if let Some(client) = client {
        let envelope = EnvelopeRequest {
            request: request.into(),
            principal: Some(principal_bytes(client, false).into()),
            client_address: vec![10, 0, 0, 9].into(),
        };
        write_frame(&mut stream, &encode_request(&envelope, 0, 1)).await?;
        let answer = decode::<EnvelopeRequest>(&read_frame(&mut stream).await?, 0);
        let Some(inner) = answer.response else { return Ok(answer.error) };
        inner.to_vec()
    } else {
        write_frame(&mut stream, &request).await?;
        read_frame(&mut stream).await?
    };
    Ok(decode::<CreateAclsRequest>(&answer, VERSION).results[0].error)
}

fn decode<R: Request>(frame: &[u8], version: i16) -> R::Response {
    decode_response::<R>(frame, version).expect("a well-formed answer").1
}
