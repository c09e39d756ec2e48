//! When the answers of authoritative servers change.
//!
//! Queries are pipelined over TCP, which has no rate limit. Each step asks for one batch of the names
//! that have not changed yet, and goes on only while it finds many changes. The cost is therefore
//! small for any number of services, and the last change is still seen promptly.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use holdfast_tests::dns;
use holdfast_tests::lab::Host;
use tokio::time::Instant;

use super::Recorder;
use crate::deployment::services::Service;

const BATCH: usize = 64;
/// With this many changes in a batch, the next one follows at once.
const MANY_CHANGES: usize = 8;
/// How many of the changed names each step checks again.
const RECHECKS: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Primary,
    Standby,
    /// An error, no address, a foreign address or several.
    Other,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub at: Instant,
    pub to: Answer,
}

#[derive(Debug)]
struct Log {
    /// By service. Each starts with [`Answer::Primary`].
    changes: BTreeMap<String, Vec<Change>>,
    last_response: Instant,
    longest_silence: Duration,
}

/// The changes at each of several servers.
#[derive(Debug)]
pub(crate) struct Answers(BTreeMap<Ipv4Addr, Recorder<Log>>);

impl Answers {
    pub(crate) fn watch(
        client: &Host,
        servers: &[Ipv4Addr],
        services: &[Service],
        pause: Duration,
    ) -> Result<Self> {
        let questions = questions(services)?;
        let watch = |&server| {
            let mut watcher = Watcher {
                connection: Connection { server, stream: None },
                unchanged: questions.clone().into(),
                changed: VecDeque::new(),
            };
            let log = Log {
                changes: BTreeMap::new(),
                last_response: Instant::now(),
                longest_silence: Duration::ZERO,
            };
            (server, Recorder::start(client, pause, log, move |recorder| watcher.step(recorder)))
        };
        Ok(Self(servers.iter().map(watch).collect()))
    }

    /// Forgets all other servers.
    pub(crate) fn retain(&mut self, servers: &[Ipv4Addr]) {
        self.0.retain(|server, _| servers.contains(server));
    }

    /// The changes of a service at each server.
    pub(crate) fn changes(&self, service: &Service) -> Vec<Vec<Change>> {
        let at_each = self.0.values().map(|it| it.log().changes.get(&service.name).cloned());
        at_each.map(Option::unwrap_or_default).collect()
    }

    /// Since when every server answers with the standby.
    pub(crate) fn moved_at(&self, service: &Service) -> Option<Instant> {
        let mut latest = None;
        for changes in self.changes(service) {
            let change = changes.last().filter(|change| change.to == Answer::Standby)?;
            latest = latest.max(Some(change.at));
        }
        latest
    }

    /// The number of services that have changed at the slowest server.
    pub(crate) fn changed(&self) -> usize {
        self.0.values().map(|it| it.log().changes.len()).min().unwrap_or_default()
    }

    /// The longest time for which a server has not responded.
    pub(crate) fn longest_silence(&self) -> Duration {
        let logs = self.0.values().map(Recorder::log);
        let silences = logs.map(|log| log.longest_silence.max(log.last_response.elapsed()));
        silences.max().unwrap_or_default()
    }
}

/// Checks that a server answers every service with its primary site.
pub(crate) fn check_primary(client: &Host, server: Ipv4Addr, services: &[Service]) -> Result<()> {
    client.inside(|| {
        let mut connection = Connection { server, stream: None };
        for batch in questions(services)?.chunks(BATCH) {
            for (question, answer) in batch.iter().zip(connection.ask(batch)?) {
                let name = &question.service.name;
                ensure!(answer == Answer::Primary, "{server} answers {name} with {answer:?}");
            }
        }
        Ok(())
    })
}

#[derive(Debug, Clone)]
struct Question {
    service: Service,
    query: Vec<u8>,
    latest: Answer,
}

fn questions(services: &[Service]) -> Result<Vec<Question>> {
    let question = |service: &Service| {
        let query = address_query(service)?.to_vec()?;
        Ok(Question { service: service.clone(), query, latest: Answer::Primary })
    };
    services.iter().map(question).collect()
}

pub(super) fn address_query(service: &Service) -> Result<Message> {
    let name = Name::from_ascii(format!("{}.", service.dns_name))?;
    Ok(dns::query(Query::query(name, RecordType::A)))
}

impl Question {
    /// Reads only the fields that matter, because a full parser is slow in an unoptimised build.
    fn classify(&self, response: &[u8]) -> Answer {
        // The record follows the question: a compressed name, type, class, TTL, length and address.
        let start = self.query.len() + 12;
        let has_one_record = response.get(6..8) == Some(&[0, 1]);
        match response.get(start..start + 4).filter(|_| has_one_record) {
            Some(address) if address == self.service.primary.octets() => Answer::Primary,
            Some(address) if address == self.service.standby.octets() => Answer::Standby,
            _ => Answer::Other,
        }
    }
}

struct Watcher {
    connection: Connection,
    unchanged: VecDeque<Question>,
    changed: VecDeque<Question>,
}

impl Watcher {
    fn step(&mut self, recorder: &Recorder<Log>) {
        while self.ask_batch(recorder) >= MANY_CHANGES {}
    }

    /// Returns the number of changes. A failed exchange counts as silence.
    fn ask_batch(&mut self, recorder: &Recorder<Log>) -> usize {
        let mut batch: Vec<_> = self.unchanged.drain(..BATCH.min(self.unchanged.len())).collect();
        batch.extend(self.changed.drain(..RECHECKS.min(self.changed.len())));
        let changes = match self.connection.ask(&batch) {
            Ok(answers) => recorder.log().record(&mut batch, &answers),
            Err(_) => 0,
        };
        for question in batch {
            match question.latest {
                Answer::Primary => self.unchanged.push_back(question),
                Answer::Standby | Answer::Other => self.changed.push_back(question),
            }
        }
        changes
    }
}

impl Log {
    /// Returns the number of changes.
    fn record(&mut self, batch: &mut [Question], answers: &[Answer]) -> usize {
        let at = Instant::now();
        self.longest_silence = self.longest_silence.max(at - self.last_response);
        self.last_response = at;
        let mut count = 0;
        for (question, &to) in batch.iter_mut().zip(answers) {
            if question.latest != to {
                question.latest = to;
                let name = question.service.name.clone();
                self.changes.entry(name).or_default().push(Change { at, to });
                count += 1;
            }
        }
        count
    }
}

struct Connection {
    server: Ipv4Addr,
    stream: Option<BufReader<TcpStream>>,
}

impl Connection {
    /// Tries twice, because a server may close a connection at any time.
    fn ask(&mut self, batch: &[Question]) -> Result<Vec<Answer>> {
        self.exchange(batch).or_else(|_| self.exchange(batch))
    }

    fn exchange(&mut self, batch: &[Question]) -> Result<Vec<Answer>> {
        let mut stream = self.stream.take().map_or_else(|| self.connect(), Ok)?;
        let mut buffer = Vec::new();
        for (question, id) in batch.iter().zip(0_u16..) {
            buffer.extend_from_slice(&u16::try_from(question.query.len())?.to_be_bytes());
            buffer.extend_from_slice(&id.to_be_bytes());
            buffer.extend_from_slice(&question.query[2..]);
        }
        stream.get_mut().write_all(&buffer)?;
        let mut answers = vec![Answer::Other; batch.len()];
        for _ in batch {
            let mut length = [0; 2];
            stream.read_exact(&mut length)?;
            buffer.resize(u16::from_be_bytes(length).into(), 0);
            stream.read_exact(&mut buffer)?;
            let id = buffer.first_chunk().context("the response has no ID")?;
            let id = usize::from(u16::from_be_bytes(*id));
            answers[id] = batch.get(id).context("the response has a wrong ID")?.classify(&buffer);
        }
        self.stream = Some(stream);
        Ok(answers)
    }

    fn connect(&self) -> Result<BufReader<TcpStream>> {
        let stream = TcpStream::connect_timeout(&(self.server, 53).into(), TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(BufReader::new(stream))
    }
}
