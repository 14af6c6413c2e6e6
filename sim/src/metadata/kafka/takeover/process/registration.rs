//! The requests that a replica sends to the active controller.

use yakt::env::rt;
use yakt::kraft::kafka::protocol::brokers::{
    AllocateProducerIdsRequest, BrokerHeartbeatRequest, BrokerListener, BrokerRegistrationRequest,
};
use yakt::kraft::kafka::protocol::controllers::ControllerRegistrationRequest;
use yakt::kraft::kafka::protocol::quorum::Endpoint;
use yakt::kraft::kafka::protocol::records::LogRecord;
use yakt::kraft::kafka::protocol::{Request, code};

use super::Process;
use crate::metadata::kafka::disk::below;
use crate::metadata::kafka::kraft::{Key, directory, endpoint, host, now};
use crate::metadata::kafka::site::CLUSTER_ID;
use crate::metadata::kafka::takeover::estate::pause;
use crate::metadata::kafka::takeover::line::Line;
use crate::world::env::SimEnv;

/// Pause before each request, in milliseconds.
const INTERVAL: u64 = 600;

impl Process {
    /// Kafka takes the leader's address for these requests from the voters in its log.
    async fn ask<R: Request>(
        &self,
        line: &mut Line,
        request: &R,
        version: i16,
    ) -> Option<R::Response> {
        line.call(&self.look(|it| it.endpoint_of(it.leader?))?, request, version).await
    }

    /// Registers until the log shows this process.
    pub(super) async fn register_controller(&self) {
        let (Endpoint { name, host, port }, mut line) = (endpoint(self.id), Line::new(&self.env));
        let request = ControllerRegistrationRequest {
            id: self.id,
            incarnation: rt::random_uuid::<SimEnv>(),
            can_migrate: false,
            listeners: vec![BrokerListener { name, host, port, protocol: 0 }],
            features: self.estate.setup.release.features(),
        };
        let is_own = |it: &LogRecord| matches!(it, LogRecord::RegisterController(it) if it.incarnation == request.incarnation);
        while !self.look(|it| it.committed().get(&Key::Controller(self.id)).is_some_and(is_own)) {
            self.ask(&mut line, &request, 0).await;
            pause(INTERVAL).await;
        }
    }

    /// Registers once, and sends heartbeats. It ends if a delayed request of an earlier process has
    /// replaced its registration.
    pub(super) async fn be_broker(&self) {
        let (line, broker_id) = (&mut Line::new(&self.env), self.id);
        let broker_epoch = self.register_broker(line).await;
        let is_replaced = || {
            self.estate.history(|it| {
                it.latest().broker(broker_id).is_some_and(|it| it.broker_epoch > broker_epoch)
            })
        };
        while !is_replaced() {
            pause(INTERVAL).await;
            let last_offset = self.look(|it| it.high_watermark.unwrap_or(0)) - 1;
            let request = BrokerHeartbeatRequest {
                broker_id,
                broker_epoch,
                last_offset,
                ..Default::default()
            };
            let answer =
                self.ask(line, &request, self.estate.setup.release.heartbeat_version()).await;
            match answer.map(|it| it.error) {
                Some(code::NONE) => _ = self.estate.heartbeats.lock().insert(broker_id, now()),
                None | Some(code::NOT_CONTROLLER | code::REQUEST_TIMED_OUT) => {}
                Some(_) if is_replaced() => {}
                Some(error) => self.estate.judge(|_| {
                    Err(format!(
                        "sessions: a heartbeat of broker {broker_id} gets the error {error}"
                    ))
                }),
            }
            if below(8) == 0
                && let Some(block) =
                    self.ask(line, &AllocateProducerIdsRequest { broker_id, broker_epoch }, 0).await
                && block.error == code::NONE
            {
                self.estate
                    .judge(|it| it.issued(block.first..block.first + i64::from(block.count)));
            }
        }
    }

    async fn register_broker(&self, line: &mut Line) -> i64 {
        let request = BrokerRegistrationRequest {
            broker_id: self.id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation: rt::random_uuid::<SimEnv>(),
            listeners: vec![BrokerListener {
                name: "MAIN".to_owned(),
                host: host(self.id),
                port: 9092,
                protocol: 0,
            }],
            features: self.estate.setup.release.features(),
            log_dirs: vec![directory(self.id)],
            ..Default::default()
        };
        loop {
            pause(INTERVAL).await;
            if let Some(answer) =
                self.ask(line, &request, 4).await.filter(|it| it.error == code::NONE)
            {
                return answer.broker_epoch;
            }
        }
    }
}
