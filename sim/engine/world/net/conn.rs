//! One TCP connection as a state machine: two ends, and the segments in flight to each.
//!
//! This module has no tasks and no timers. Each segment carries its time of arrival. Each access to
//! a connection first *settles* it, which means that all due events are processed. Arrival times
//! are valid until the topology changes, so all connections are settled before each change.
//!
//! Invariants:
//!
//! - The segments of one direction arrive in the order in which they were sent.
//! - On a healthy link, no segment is [`Arrival::Held`]. On a blocked link, every segment is held.
//!   A link that drops large writes holds the first large segment and all later segments.
//! - An end that is not open receives nothing and sends nothing.

use std::collections::VecDeque;
use std::io;
use std::task::Waker;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::topology::HostName;

/// The arrival time of a segment in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    At(Instant),
    /// Not known yet, because the link drops the segment. TCP retransmits it after the link heals.
    Held,
}

impl Arrival {
    fn is_due(self, now: Instant) -> bool {
        matches!(self, Self::At(at) if at <= now)
    }

    pub(super) fn at(self) -> Option<Instant> {
        match self {
            Self::At(at) => Some(at),
            Self::Held => None,
        }
    }
}

#[derive(Debug)]
pub(super) enum Payload {
    Data(Bytes),
    Fin,
}

impl Payload {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Data(data) => data.len(),
            Self::Fin => 0,
        }
    }
}

/// A reset in flight.
#[derive(Debug)]
pub(super) struct Reset {
    pub(super) arrival: Arrival,
    /// Whether this reset is a response to data. Such a reset is never lost, because TCP
    /// retransmits the data and triggers the reset again.
    pub(super) answers_data: bool,
}

#[derive(Debug)]
pub(super) struct Segment {
    arrival: Arrival,
    payload: Payload,
}

/// One end of a connection, including the segments in flight to it.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "TCP's half-closed states are independent facts")]
pub(super) struct End {
    pub(super) host: HostName,
    /// A live process holds this end, or the end waits in a listener's backlog.
    pub(super) open: bool,
    /// The host lost power, so its kernel has forgotten this connection.
    pub(super) vanished: bool,
    /// This end has sent its FIN.
    pub(super) fin_sent: bool,
    /// The peer's FIN has arrived. Reads return end of file once `arrived` is empty.
    pub(super) eof: bool,
    /// A reset has arrived.
    pub(super) error: Option<io::ErrorKind>,
    /// A reset is in flight to this end.
    pub(super) reset: Option<Reset>,
    /// Received bytes that the process has not read.
    pub(super) arrived: VecDeque<Bytes>,
    /// Segments in flight to this end, in order.
    flight: VecDeque<Segment>,
    /// The start of TCP's current series of retransmissions: the time when the first held segment
    /// was sent, or when the link stopped carrying it. Only an arrival ends the series, even if the
    /// link heals and breaks several times.
    pub(super) held_since: Option<Instant>,
    /// When the peer last sent data to this end.
    pub(super) last_sent: Option<Instant>,
    /// The number of bytes in `arrived` and `flight`, bounded by the window.
    pub(super) unread_bytes: usize,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

impl End {
    fn new(host: HostName) -> Self {
        Self {
            host,
            open: true,
            vanished: false,
            fin_sent: false,
            eof: false,
            error: None,
            reset: None,
            arrived: VecDeque::new(),
            flight: VecDeque::new(),
            held_since: None,
            last_sent: None,
            unread_bytes: 0,
            reader: None,
            writer: None,
        }
    }

    /// Queues a segment that is sent `now`. It arrives at `arrival`, but not before the segment
    /// ahead of it.
    pub(super) fn push(&mut self, now: Instant, arrival: Arrival, payload: Payload) {
        if arrival == Arrival::Held {
            self.held_since.get_or_insert(now);
        }
        if matches!(payload, Payload::Data(_)) {
            self.last_sent = Some(now);
        }
        let last = self.flight.back().map(|segment| segment.arrival);
        let arrival = match (arrival, last) {
            (Arrival::At(at), Some(Arrival::At(last))) => Arrival::At(at.max(last)),
            (_, Some(Arrival::Held)) => Arrival::Held,
            (arrival, None | Some(Arrival::At(_))) => arrival,
        };
        self.unread_bytes += payload.bytes();
        self.flight.push_back(Segment { arrival, payload });
    }

    /// The arrival time of the last segment in flight. A reset must not overtake data.
    pub(super) fn last_arrival(&self) -> Option<Instant> {
        self.flight.back().and_then(|segment| segment.arrival.at())
    }

    /// Holds the segments in flight when the link goes down. TCP will retransmit them later.
    pub(super) fn hold(&mut self, now: Instant) {
        if !self.flight.is_empty() || self.reset.is_some() {
            self.held_since.get_or_insert(now);
        }
        for segment in &mut self.flight {
            segment.arrival = Arrival::Held;
        }
        if let Some(reset) = &mut self.reset {
            reset.arrival = Arrival::Held;
        }
    }

    /// Schedules the segments in flight to arrive at `at`, after the link has healed. Stops at the
    /// first segment larger than `size_max` bytes.
    pub(super) fn release(&mut self, at: Instant, size_max: Option<usize>) {
        for segment in &mut self.flight {
            let bytes = segment.payload.bytes();
            if size_max.is_some_and(|size_max| bytes > size_max) {
                break;
            }
            segment.arrival = Arrival::At(at);
        }
        if let Some(reset) = &mut self.reset {
            reset.arrival = Arrival::At(at);
        }
    }

    /// Discards the held segments, because the sender lost power and will not retransmit them.
    pub(super) fn forget_held(&mut self) {
        self.flight.retain(|segment| segment.arrival != Arrival::Held);
        self.reset.take_if(|reset| reset.arrival == Arrival::Held && !reset.answers_data);
        if self.flight.is_empty() && self.reset.is_none() {
            self.held_since = None;
        }
        self.recount();
    }

    /// Marks this end as closed after its process has closed it or died.
    pub(super) fn let_go(&mut self) {
        self.open = false;
        self.reset = None;
        self.arrived.clear();
        self.recount();
    }

    fn recount(&mut self) {
        let under_way = self.flight.iter().map(|segment| segment.payload.bytes());
        self.unread_bytes =
            self.arrived.iter().map(Bytes::len).sum::<usize>() + under_way.sum::<usize>();
    }

    /// Moves the wakers of this end's reader and writer to `wake`.
    pub(super) fn wake_into(&mut self, wake: &mut Vec<Waker>) {
        wake.extend(self.reader.take());
        wake.extend(self.writer.take());
    }
}

/// An event that `Conn::settle` reports for the trace.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Happened {
    Data { side: usize, bytes: usize },
    Eof { side: usize },
    Reset { side: usize },
}

/// A connection. Side 0 is the client, side 1 the server.
#[derive(Debug)]
pub(super) struct Conn {
    pub(super) ends: [End; 2],
}

impl Conn {
    pub(super) fn new(client: HostName, server: HostName) -> Self {
        Self { ends: [End::new(client), End::new(server)] }
    }

    /// Whether both ends are closed, so that no process can notice the data in flight.
    pub(super) fn is_over(&self) -> bool {
        self.ends.iter().all(|end| !end.open)
    }

    /// Processes all events that are due by `now`.
    ///
    /// `answer` is called when a side responds with a reset. It returns the reset's latency, or
    /// `None` if the link is down.
    pub(super) fn settle(
        &mut self,
        now: Instant,
        mut answer: impl FnMut(&Self, usize) -> Option<Duration>,
        mut happened: impl FnMut(&Self, Happened),
    ) {
        for side in [0, 1] {
            while self.ends[side].flight.front().is_some_and(|segment| segment.arrival.is_due(now))
            {
                let Some(segment) = self.ends[side].flight.pop_front() else {
                    break;
                };
                self.ends[side].held_since = None;
                if self.ends[side].open {
                    let event = self.receive(side, segment.payload);
                    happened(self, event);
                    continue;
                }
                // This end is closed, so its kernel answers data with a reset. A kernel that has
                // forgotten the connection also answers a FIN with a reset (RFC 9293 §3.10.7.1).
                let answered = match &segment.payload {
                    Payload::Data(data) => {
                        self.ends[side].unread_bytes -= data.len();
                        true
                    }
                    Payload::Fin => self.ends[side].vanished,
                };
                let sender = &self.ends[1 - side];
                if answered && sender.open && sender.error.is_none() && sender.reset.is_none() {
                    let sent = segment.arrival.at().unwrap_or(now);
                    let arrival = match answer(self, side) {
                        Some(latency) => Arrival::At(sent + latency),
                        None => {
                            self.ends[1 - side].held_since.get_or_insert(sent);
                            Arrival::Held
                        }
                    };
                    self.ends[1 - side].reset = Some(Reset { arrival, answers_data: true });
                }
            }
        }
        for side in [0, 1] {
            if self.ends[side].reset.as_ref().is_some_and(|reset| reset.arrival.is_due(now)) {
                self.reset(side);
                happened(self, Happened::Reset { side });
            }
        }
    }

    fn receive(&mut self, side: usize, payload: Payload) -> Happened {
        match payload {
            Payload::Data(data) => {
                let bytes = data.len();
                self.ends[side].arrived.push_back(data);
                Happened::Data { side, bytes }
            }
            Payload::Fin => {
                self.ends[side].eof = true;
                Happened::Eof { side }
            }
        }
    }

    /// Delivers a reset to `side`. All segments in flight are discarded, in both directions.
    pub(super) fn reset(&mut self, side: usize) {
        let end = &mut self.ends[side];
        end.reset = None;
        end.error = Some(io::ErrorKind::ConnectionReset);
        end.flight.clear();
        end.recount();
        let peer = &mut self.ends[1 - side];
        peer.flight.clear();
        peer.recount();
    }

    /// The time of the next event that `side` can notice, if the topology stays the same.
    pub(super) fn next_event(&self, side: usize) -> Option<Instant> {
        let end = &self.ends[side];
        let peer = &self.ends[1 - side];
        let incoming = end.flight.front().and_then(|segment| segment.arrival.at());
        let reset = end.reset.as_ref().and_then(|reset| reset.arrival.at());
        // Data that this side sent to a closed end is answered with a reset.
        let outgoing =
            peer.flight.front().filter(|_| !peer.open).and_then(|segment| segment.arrival.at());
        [incoming, reset, outgoing].into_iter().flatten().min()
    }
}
