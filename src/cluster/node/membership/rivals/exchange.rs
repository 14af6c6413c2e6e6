//! Nodes exchange their cards, and each draws its own conclusion.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use yakt_base::codec;

use super::card::{Card, Ruling, Stage};
use super::{ASK_PAUSE, Knowledge, Rival, SETTLED_AFTER, SETTLED_PAUSE};
use crate::env::{Env, rt};
use crate::node::error::RunError;
use crate::node::membership::Rivals;
use crate::node::membership::callers::{answer_calls, hear_callers};
use crate::node::timing::IDENTIFY_LIMIT;
use crate::raft::config::STRANGER_BYTES_MAX;
use crate::raft::network::ask;
use crate::raft::network::message::{CARD_PREFIX, Hello, Request, Response};
use crate::raft::storage::Origin;
use crate::transport::Wire;

impl<E: Env> Rivals<E> {
    /// Asks and answers while Raft does not run.
    pub(super) async fn exchange_cards(self: &Arc<Self>, listener: &E::Listener) -> Infallible {
        let rivals = Arc::clone(self);
        let hear = move |stream| rivals.clone().answer_only_cards(stream);
        let hearing = hear_callers::<E, _>(listener, &self.member.setup.entrance, hear);
        match rt::race::<E, _, _>(hearing, self.keep_asking()).await {
            rt::Select2::First(never) | rt::Select2::Second(never) => never,
        }
    }

    async fn answer_only_cards(self: Arc<Self>, stream: Wire<E::Stream>) {
        let answer = |_: &Hello, request: &Request<E>| match request.card() {
            Some(card) => self.answer_card(card),
            None => Response::Unavailable(format!(
                "node {} was restored or recovered, and looks for other such nodes",
                self.member.id()
            )),
        };
        answer_calls::<E>(stream, STRANGER_BYTES_MAX, answer).await;
    }

    pub(in crate::node) fn answer_card(&self, bytes: &[u8]) -> Response<E> {
        match codec::decode_start::<Card>(bytes) {
            Ok(other) => {
                let is_named = self.member.setup.options.ensemble.contains(&other.addr);
                self.consider(&other, is_named);
                let own = Card { names_receiver: is_named, ..self.card() };
                Response::Service(codec::encode_versioned(&own).into())
            }
            Err(error) => Response::Unavailable(error.to_string()),
        }
    }

    /// Sends this node's card in rounds. A silent address does not delay the next round.
    pub(super) async fn keep_asking(&self) -> Infallible {
        let (began, mut calls) = (rt::now::<E>(), FuturesUnordered::new());
        loop {
            for addr in self.addrs_to_ask() {
                calls.push(self.send_card(addr));
            }
            let is_settled =
                self.card().stage == Stage::Grown && rt::now::<E>() - began > SETTLED_AFTER;
            let calling = async {
                while calls.next().await.is_some() {}
                std::future::pending::<()>().await;
            };
            rt::timeout::<E, _>(if is_settled { SETTLED_PAUSE } else { ASK_PAUSE }, calling).await;
        }
    }

    /// The addresses at which a rival may run, and the members that lack this node's origin.
    fn addrs_to_ask(&self) -> BTreeSet<String> {
        let (image, options) = (self.member.image(), &self.member.setup.options);
        let known = self.knowledge.lock();
        let former = known.origin.iter().flat_map(|origin| &origin.former_addrs);
        let mut addrs: BTreeSet<_> =
            former.chain(&options.ensemble).chain(&known.referred).cloned().collect();
        for (id, peer) in image.membership().membership().nodes() {
            // A rival may have taken the address of a member that does not answer.
            let answers = self.member.network.health().unreachable(*id).is_none();
            if answers && known.end.is_none() && known.informed.contains(&peer.directory) {
                addrs.remove(&peer.raft);
            } else {
                addrs.insert(peer.raft.clone());
            }
        }
        addrs.extend(known.end.iter().map(|(_, addr)| addr.clone()));
        addrs.retain(|addr| !addr.is_empty() && *addr != options.raft_addr);
        addrs
    }

    async fn send_card(&self, addr: String) {
        let is_named = self.member.setup.options.ensemble.contains(&addr);
        let own = Card { names_receiver: is_named, ..self.card() };
        let command = Some(codec::encode_versioned_to(CARD_PREFIX.to_vec(), &own).into());
        let answer = self.ask_once(&addr, Request::Propose { command, key: None }).await;
        let Some(Response::Service(bytes)) = answer else { return };
        match codec::decode_start(&bytes) {
            Ok(other) => self.consider(&other, is_named),
            Err(error) => tracing::debug!(addr, %error, "cannot read a node's card"),
        }
    }

    async fn ask_once(&self, addr: &str, request: Request<E>) -> Option<Response<E>> {
        let asked = Box::pin(ask(&self.member.setup.names, addr, request));
        let answer = self.member.timeout(IDENTIFY_LIMIT, asked).await?;
        answer.inspect_err(|error| tracing::debug!(addr, %error, "no rival answers")).ok()
    }

    fn consider(&self, other: &Card, is_named: bool) {
        // The lock keeps this node from beginning to serve between its card and its conclusion.
        let mut known = self.knowledge.lock();
        let own = self.card_by(&mut known);
        let rival = (other.cluster, other.addr.clone());
        let lost_to = other.origin.as_ref().and_then(|origin| origin.lost_to.clone());
        if let Some((winner, _)) = &known.end {
            // The winner may have lost in turn. The message must name a cluster that serves.
            let has_lost = own.origin.is_some_and(|origin| origin.lost_to.is_some());
            let is_next = |next: &Rival| other.cluster == *winner && next.0 != own.cluster;
            if let Some(next) = lost_to.filter(|next| has_lost && is_next(next)) {
                known.lose(next);
            }
        } else if other.directory == own.directory {
            let is_asking = matches!(own.stage, Stage::Fresh | Stage::Returning);
            if is_asking && other.instance != own.instance && other.outranks(&own) {
                known.end = Some(rival);
            }
        } else if other.cluster == own.cluster {
            let Some(origin) = &other.origin else { return };
            known.informed.insert(other.directory);
            known.origin.get_or_insert_with(|| origin.clone());
            if let Some(winner) = lost_to {
                known.lose(winner);
            }
        } else if let Some((_, addr)) = lost_to {
            if other.permanent_id == own.permanent_id && known.referred.len() < Origin::LIST_MAX {
                known.referred.insert(addr);
            }
        } else {
            match own.against(other, is_named || other.names_receiver) {
                Ruling::Continue => {}
                Ruling::Report => known.beside = Some((rival, rt::now::<E>())),
                Ruling::Stop => known.end = Some(rival),
                Ruling::Lose => known.lose(rival),
            }
        }
        self.changed.notify_one();
    }

    /// The reason for which this node must stop, if there is one.
    pub(super) fn check_rivals(&self) -> Result<(), RunError> {
        let Some((other, addr)) = &self.knowledge.lock().end else { return Ok(()) };
        let (own, addr) = (self.member.identity.cluster, addr.escape_debug().to_string());
        Err(if *other == own {
            RunError::Copy { node: self.member.id(), addr }
        } else {
            RunError::Rival { own, addr, other: *other }
        })
    }

    pub(super) fn card(&self) -> Card {
        self.card_by(&mut self.knowledge.lock())
    }

    fn card_by(&self, known: &mut Knowledge<E>) -> Card {
        let (image, identity) = (self.member.image(), self.member.identity);
        let members = image.membership().membership();
        let is_voter = members.voter_ids().any(|voter| voter == identity.node)
            && members
                .get_node(&identity.node)
                .is_some_and(|it| it.directory == identity.directory);
        let has_leader = self.member.knows_live_leader();
        known.has_seen_leader |= has_leader;
        let has_served = known.origin.as_ref().is_some_and(|it| it.served_since.is_some());
        let stage = match members.voter_ids().count() {
            _ if !is_voter || known.end.is_some() => Stage::Aside,
            1 if known.has_asked => Stage::Alone,
            1 if has_served => Stage::Returning,
            1 => Stage::Fresh,
            _ if has_leader => Stage::Grown,
            _ if known.has_seen_leader => Stage::Leaderless,
            _ => Stage::Waking,
        };
        Card {
            cluster: identity.cluster,
            permanent_id: image.state().active().permanent_id().unwrap_or(identity.cluster),
            node: identity.node,
            directory: identity.directory,
            instance: self.member.setup.instance,
            addr: self.member.setup.options.raft_addr.clone(),
            stage,
            stamp: image.state().last_stamp(),
            names_receiver: false,
            origin: known.origin.clone(),
        }
    }
}
