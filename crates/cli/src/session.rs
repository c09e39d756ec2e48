//! One command under way: its options, its output and the client that it makes of them.

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};

use holdfast_types::RequestId;
use holdfast_types::hash::Hash;

use crate::client::Client;
use crate::clock;
use crate::context;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::options::Options;
use crate::output::{Output, Page};
use crate::refreshers::{self, EndpointDiscoveryMode};

/// What a command comes to.
pub type Outcome = Result<Exit, Failure>;

/// One command under way.
#[derive(Debug)]
pub struct Session {
    /// What every command takes.
    pub options: Options,
    /// Where it prints.
    pub out: Output,
    /// Whether there is somebody to ask.
    pub terminal: bool,
    /// Client whose connections it uses, where many commands run in one process.
    pub(crate) shared: Option<Client>,
    /// The object whose owner is asked, such as `service/shop`.
    pub about: Option<String>,
    /// Identifies the change instead of its request, if that depends on the clock.
    pub(crate) intent: Option<Hash>,
}

impl Session {
    /// A session with these options.
    pub(crate) fn new(options: Options) -> Self {
        let out = Output::standard(options.output);
        let terminal = io::stdin().is_terminal() && io::stderr().is_terminal();
        Self { options, out, terminal, shared: None, about: None, intent: None }
    }

    /// The same command with a client of one group; what it prints is held back.
    pub(crate) fn holding(&self, group: Client) -> Self {
        let (options, out) = (self.options.clone(), self.out.holding(group.as_of().clone()));
        Self {
            options,
            out,
            terminal: self.terminal,
            shared: Some(group),
            about: None,
            intent: self.intent,
        }
    }

    /// A client of the cluster that the options name. Errors: what is missing or wrong.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        self.connect(EndpointDiscoveryMode::Exact)
    }

    /// The same for a program that must outlive the agents in `--endpoint`.
    pub(crate) fn long_running_client(&self) -> Result<Client, Failure> {
        self.connect(EndpointDiscoveryMode::Seeds)
    }

    /// A client for a result that is about one agent, which must be one that the user has named.
    pub(crate) fn client_for_named_agents(&self) -> Result<Client, Failure> {
        let client = self.client()?;
        client.among(|address| client.connection().members.iter().any(|one| one == address))
    }

    fn connect(&self, endpoints: EndpointDiscoveryMode) -> Result<Client, Failure> {
        let request_id =
            self.options.request_id.unwrap_or_else(|| RequestId(uuid::Uuid::new_v4().as_u128()));
        let client = match &self.shared {
            Some(shared) => shared.apart().numbered(request_id),
            None => {
                let connection = context::connection(&self.options, clock::now())?;
                let client = Client::new(connection, request_id, self.options.patience())?;
                refreshers::attach(client, &self.options, endpoints)
            }
        };
        let client = if self.options.timeout.is_some() { client.limited() } else { client };
        let client = client.in_emergency(self.options.emergency.clone());
        let client = client.about(self.about.clone()).telling(self.out.told.clone());
        Ok(client.with_intent(self.intent).with_as_of(self.out.as_of.clone()))
    }

    /// Prints the result of a command that succeeded.
    pub(crate) fn finish(&self, page: &Page) -> Outcome {
        self.out.page(page)?;
        Ok(Exit::Success)
    }

    /// Makes sure that somebody wants this: by `--yes`, or by asking on a terminal. `action` is such as
    /// `delete service shop`. Errors: nobody says so.
    pub(crate) fn confirm(&self, action: &str) -> Result<(), Failure> {
        if self.options.yes {
            return Ok(());
        }
        if !self.terminal {
            let message = format!(
                "cannot {action}: it needs a confirmation, and there is no terminal to prompt on"
            );
            return Err(Failure::usage(message).next("add --yes to the command"));
        }
        let answer = ask(&format!("{}? type yes: ", capital(action)));
        let answer = answer.map_err(|failure| failure.next("add --yes to the command"))?;
        if ["y", "yes"].iter().any(|wanted| answer.eq_ignore_ascii_case(wanted)) {
            Ok(())
        } else {
            Err(Failure::error(format!("did not {action}: not confirmed")))
        }
    }

    /// Makes sure that somebody wants what cannot be taken back: they have to write `name` in full, on a terminal or as
    /// `given`. Errors: they do not.
    pub(crate) fn confirm_in_full(
        &self,
        action: &str,
        name: &str,
        given: Option<&str>,
    ) -> Result<(), Failure> {
        let next = format!("to proceed, add --confirm with the name of the cluster: {name}");
        let written = match given {
            Some(given) => given.to_owned(),
            None if self.terminal => {
                ask(&format!("{}? type the name of the cluster in full: ", capital(action)))?
            }
            None => {
                let message = format!("cannot {action}: there is no terminal to prompt on");
                return Err(Failure::usage(message).next(next));
            }
        };
        if written == name {
            return Ok(());
        }
        let message = format!("did not {action}: {written:?} is not the name of this cluster");
        Err(Failure::error(message).next(next))
    }
}

/// What somebody types after a question.
fn ask(question: &str) -> Result<String, Failure> {
    let mut answer = String::new();
    let asked = write!(io::stderr(), "{question}");
    let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
    read.map_err(|error| Failure::error(format!("cannot prompt: {error}")))?;
    Ok(answer.trim().to_owned())
}

fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}
