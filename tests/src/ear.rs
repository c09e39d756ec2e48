//! An ear: a receiver of notifications in its own namespace. It keeps what arrives, and answers as a test says.
//!
//! It accepts every notification, unless [`Ear::answer`] says otherwise. While it is closed, it refuses connections.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::time::Instant;

use crate::lab::{Host, Lab};
use crate::poll;

/// Where ears listen.
const PORT: u16 = 8080;
/// Between two looks for a new connection.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// A connection that is silent for so long is closed. Agents wait for an answer for a shorter time.
const SILENCE: Duration = Duration::from_secs(60);

/// How an ear answers a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// It accepts the notification.
    Accept,
    /// It accepts the notification, and answers with this body.
    Say(&'static str),
    /// It refuses the notification with this status code.
    Refuse(u16),
    /// It answers 429, and asks for a pause of so many seconds.
    Pause(u64),
    /// It gives no answer, and waits until the sender closes the connection.
    Hold,
    /// It closes the connection without an answer.
    Cut,
}

/// A notification that arrived.
#[derive(Debug, Clone)]
pub struct Heard {
    /// When it was there as a whole.
    pub at: Instant,
    /// Which agent sent it.
    pub from: IpAddr,
    /// Where it was sent to.
    pub path: String,
    /// Its headers, with names in lower case.
    pub headers: BTreeMap<String, String>,
    /// Its body.
    pub body: Value,
}

impl Heard {
    /// A header; empty where there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// The text at a place in the body, such as `/data/status`; empty where there is none.
    pub fn text(&self, pointer: &str) -> &str {
        self.body.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }
}

/// What an ear remembers.
#[derive(Debug, Default)]
struct Memory {
    heard: Vec<Heard>,
    /// How it answers the next notifications.
    answers: VecDeque<Answer>,
    /// How it answers those after them.
    rule: Option<fn(&Heard) -> Answer>,
}

/// A receiver of notifications.
#[derive(Debug)]
pub struct Ear {
    /// Where it is.
    pub host: Host,
    memory: Arc<Mutex<Memory>>,
    listening: Option<Listening>,
}

/// The thread that takes connections, until it is told that this is over.
#[derive(Debug)]
struct Listening {
    over: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Ear {
    /// Starts an ear.
    pub fn start(lab: &mut Lab, address: Ipv4Addr) -> Result<Self> {
        let host = lab.host(&format!("ear-{}", address.octets()[3]), address)?;
        let mut ear = Self { host, memory: Arc::default(), listening: None };
        ear.open()?;
        Ok(ear)
    }

    /// Its URL, without a path.
    pub fn url(&self) -> String {
        format!("http://{}:{PORT}", self.host.address)
    }

    /// Takes connections again.
    pub fn open(&mut self) -> Result<()> {
        let address = SocketAddr::from((self.host.address, PORT));
        let listener = self.host.inside(|| Ok(TcpListener::bind(address)?))?;
        listener.set_nonblocking(true)?;
        let (memory, over) = (self.memory.clone(), Arc::new(AtomicBool::new(false)));
        let told = over.clone();
        let thread = std::thread::spawn(move || listen(&listener, &memory, &told));
        self.listening = Some(Listening { over, thread });
        Ok(())
    }

    /// Refuses connections from now on.
    pub fn close(&mut self) {
        if let Some(Listening { over, thread }) = self.listening.take() {
            over.store(true, Ordering::Relaxed);
            // What it panicked with is printed already, and it does not listen any more.
            drop(thread.join());
        }
    }

    /// Answers the next notifications so, one after the other. It accepts those after them.
    pub fn answer(&self, answers: impl IntoIterator<Item = Answer>) {
        lock(&self.memory).answers = answers.into_iter().collect();
    }

    /// Answers by what arrives, in place of accepting everything.
    pub fn answer_by(&self, rule: fn(&Heard) -> Answer) {
        lock(&self.memory).rule = Some(rule);
    }

    /// Everything that arrived, in order.
    pub fn heard(&self) -> Vec<Heard> {
        lock(&self.memory).heard.clone()
    }

    /// Waits until so many notifications have arrived, and returns all. Errors: they do not arrive in time.
    pub fn await_heard(&self, count: usize, limit: Duration) -> Result<Vec<Heard>> {
        poll::until(&format!("notification {count}"), limit, || {
            let heard = self.heard();
            ensure!(heard.len() >= count, "{} arrived: {heard:#?}", heard.len());
            Ok(heard)
        })
    }
}

impl Drop for Ear {
    fn drop(&mut self) {
        self.close();
    }
}

fn lock(memory: &Mutex<Memory>) -> MutexGuard<'_, Memory> {
    memory.lock().expect("nobody panics while holding it")
}

fn listen(listener: &TcpListener, memory: &Arc<Mutex<Memory>>, over: &AtomicBool) {
    while !over.load(Ordering::Relaxed) {
        let Ok((stream, from)) = listener.accept() else {
            poll::pause(LOOK_EVERY);
            continue;
        };
        let memory = memory.clone();
        // An agent that dies or gives up ends its connection at any point.
        std::thread::spawn(move || drop(hear(stream, from.ip(), &memory)));
    }
}

/// Takes one notification, and answers it.
fn hear(stream: TcpStream, from: IpAddr, memory: &Mutex<Memory>) -> Result<()> {
    stream.set_read_timeout(Some(SILENCE))?;
    let mut stream = BufReader::new(stream);
    let heard = read(&mut stream, from)?;
    let answer = {
        let mut memory = lock(memory);
        let usual = memory.rule.map_or(Answer::Accept, |rule| rule(&heard));
        memory.heard.push(heard);
        memory.answers.pop_front().unwrap_or(usual)
    };
    let (status, header) = match answer {
        Answer::Accept | Answer::Say(_) => (200, String::new()),
        Answer::Refuse(status) => (status, String::new()),
        Answer::Pause(seconds) => (429, format!("retry-after: {seconds}\r\n")),
        Answer::Hold => {
            std::io::copy(&mut stream, &mut std::io::sink())?;
            return Ok(());
        }
        Answer::Cut => return Ok(()),
    };
    // Slack's word for a message that it took.
    let body = if let Answer::Say(body) = answer { body } else { "ok" };
    let head = format!("HTTP/1.1 {status} -\r\n{header}content-length: {}", body.len());
    stream.get_mut().write_all(format!("{head}\r\nconnection: close\r\n\r\n{body}").as_bytes())?;
    Ok(())
}

/// Reads a request with a body in JSON.
fn read(stream: &mut BufReader<TcpStream>, from: IpAddr) -> Result<Heard> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    let path = line.split(' ').nth(1).context("no request")?.to_owned();
    let mut headers = BTreeMap::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        let Some((name, value)) = line.split_once(':') else { break };
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    let Some(length) = headers.get("content-length") else {
        // A check asks without a body.
        anyhow::ensure!(line.starts_with("GET "), "no length");
        return Ok(Heard { at: Instant::now(), from, path, headers, body: Value::Null });
    };
    let mut body = vec![0; length.parse()?];
    stream.read_exact(&mut body)?;
    let body = serde_json::from_slice(&body)?;
    Ok(Heard { at: Instant::now(), from, path, headers, body })
}
