//! Reads the shell commands of the manual. Tests need neither a shell nor curl to execute them.

use std::net::SocketAddr;
use std::time::Duration;

use super::client::Request;
use super::cluster::wait_for;
use super::scratch::Ports;

/// A command, and the output that the manual shows for it.
pub(crate) struct Line {
    pub(crate) words: Vec<String>,
    /// `…` stands for any text.
    output: String,
}

/// The commands in `block`. The manual's nodes use the ports from `first_port` on, or the hosts
/// 10.0.0.1 and 10.0.0.2. The result has addresses from `ports` in their place.
pub(crate) fn lines(block: &str, first_port: u64, ports: &Ports) -> Vec<Line> {
    let mut places = Vec::new();
    for id in 1..=5 {
        for (kind, addr) in [(0, ports.raft(id)), (1, ports.http(id))] {
            let port = first_port + kind;
            places.push((format!("10.0.0.{id}:{port}"), addr));
            let hosts = ["localhost", "127.0.0.1"];
            places.extend(hosts.map(|host| (format!("{host}:{}", port + 10 * (id - 1)), addr)));
        }
    }
    let localize = |word: String| {
        places.iter().fold(word, |word, (place, addr)| word.replace(place, &addr.to_string()))
    };
    let prompt = if block.starts_with("$ ") { "$ " } else { "" };
    let mut lines: Vec<Line> = Vec::new();
    for text in block.lines() {
        if let Some(command) = text.strip_prefix(prompt) {
            let words = shlex::split(command).expect("a command").into_iter();
            let words = words.filter(|word| word != "&").map(localize).collect();
            lines.push(Line { words, output: String::new() });
        } else {
            lines.last_mut().expect("a command").output.push_str(text);
        }
    }
    lines
}

impl Line {
    /// The words after `start`, with which the command must begin.
    pub(crate) fn after(&self, start: &str) -> &[String] {
        let start: Vec<_> = start.split(' ').map(str::to_owned).collect();
        let rest = self.words.strip_prefix(&start[..]);
        rest.unwrap_or_else(|| panic!("{:?} does not begin with {start:?}", self.words))
    }

    /// Checks that the manual shows `output`.
    pub(crate) fn assert_prints(&self, output: &str) {
        assert!(fits(&self.output, output.trim_end()), "{:?} prints {output}", self.words);
    }

    /// Executes a curl command, and checks its output.
    pub(crate) fn curl(&self) {
        let (mut url, mut headers, mut body) = ("", Vec::new(), None);
        let mut words = self.after("curl -s").iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word {
                "-H" => headers.extend(words.next()),
                "-d" => body = words.next(),
                "--json" => {
                    body = words.next();
                    headers.push("Content-Type: application/json");
                }
                _ if url.is_empty() => url = word,
                _ => panic!("this test does not know curl's {word}"),
            }
        }
        let (addr, path) = url.split_at(url.find('/').expect("a path"));
        let addr: SocketAddr = addr.parse().expect("the address of a node");
        let request = Request::new(if body.is_some() { "POST" } else { "GET" }, path);
        let headers = headers.iter().map(|header| header.split_once(": ").expect("a header"));
        let request = headers.fold(request, |request, (name, value)| request.header(name, value));
        let request = request.body(body.unwrap_or_default()).limit(Duration::from_mins(1));
        // On a busy machine, an election may outlast the node's deadline. Nothing is changed then.
        let answer =
            wait_for("a leader", || Some(request.ask(addr)).filter(|answer| answer.status != 503));
        self.assert_prints(&answer.text());
    }
}

fn fits(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    (0..=text.len()).filter_map(|skipped| text.get(skipped..)).any(|text| fits(rest, text))
}
