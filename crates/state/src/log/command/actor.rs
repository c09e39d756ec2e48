//! Who sends a command.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// Kind of the actor that sends a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ActorKind {
    /// A person, identified by a certificate.
    Person,
    /// A program, identified by a certificate or a TSIG key.
    Workload,
    /// An agent of the cluster.
    Agent,
    /// The group itself, which acts on deadlines and on changes of leadership.
    System,
}

/// The person, program or agent that sends a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// Kind of this actor.
    pub kind: ActorKind,
    /// Name in the certificate, name of the agent, or `tsig:` and the name of a key.
    pub name: String,
    /// Groups that the actor's certificate names.
    pub groups: Vec<String>,
}

impl Actor {
    /// Creates an actor that is in no group.
    pub fn new(kind: ActorKind, name: impl Into<String>) -> Self {
        Self { kind, name: name.into(), groups: Vec::new() }
    }

    /// Returns the actor for commands that the group itself proposes.
    pub fn system() -> Self {
        Self::new(ActorKind::System, "holdfast")
    }
}
