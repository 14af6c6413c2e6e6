//! Sends requests of Kafka's protocol, without TLS.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use yakt_controller::kafka::protocol::{Request, decode_response, encode_request};

use crate::cluster::{Node, PATIENCE};

/// The address for the `--kafka` of `node`.
pub(crate) fn listener(node: &Node) -> SocketAddr {
    SocketAddr::new(node.raft.ip(), node.raft.port() + 2)
}

/// The response to the newest version of `request`.
pub(crate) fn call<R: Request>(addr: SocketAddr, request: &R) -> R::Response {
    call_in(addr, request, *R::API.versions.end())
}

pub(crate) fn call_in<R: Request>(addr: SocketAddr, request: &R, version: i16) -> R::Response {
    let mut frame = encode_request(request, version, 0);
    let mut size = u32::try_from(frame.len()).expect("a short frame").to_be_bytes();
    let mut stream = TcpStream::connect(addr).expect("a connection");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    stream.write_all(&[&size[..], &frame].concat()).expect("the node reads");
    stream.read_exact(&mut size).expect("an answer");
    frame.resize(u32::from_be_bytes(size) as usize, 0);
    stream.read_exact(&mut frame).expect("a whole answer");
    decode_response::<R>(&frame, version).expect("a response").1
}
