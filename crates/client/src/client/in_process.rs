//! Clients that keep to one agent, including an agent's client of its own API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_types::RequestId;
use parking_lot::Mutex;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::transport::Channel;

use super::{Client, Member};
use crate::connection::{Connection, Security};
use crate::failure::Failure;

/// The address that errors show. It is never resolved.
const ADDRESS: &str = "in-process.invalid";

impl Client {
    /// Creates a client that sends `metadata` with each request over `channel`, and prints nothing.
    pub fn in_process(
        channel: Channel,
        metadata: MetadataMap,
        request_id: RequestId,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let connection =
            Connection { members: Vec::new(), security: Security::Plaintext, group: None };
        let mut client = Self::new(connection, request_id, timeout)?;
        client.connection.members.push(ADDRESS.to_owned());
        let pool = BTreeMap::from([(ADDRESS.to_owned(), Member::from_channel(ADDRESS, channel))]);
        client.pool = Arc::new(Mutex::new(pool));
        client.aim.metadata = metadata;
        client.aim.notices = Some(Arc::default());
        Ok(client)
    }

    /// As [`Client::apart`], but responses to one client do not make the other wait for a leader.
    pub fn clone_without_response_history(&self) -> Self {
        Self { answered: Arc::default(), ..self.apart() }
    }

    /// Returns a client of only the agent that responded last, over the same connection.
    pub fn pinned_to_last_agent(&self) -> Self {
        let mut client = self.clone_without_response_history();
        client.connection.members = vec![self.last_asked()];
        client.roster = Arc::default();
        client
    }

    /// Adds metadata to each request.
    #[must_use]
    pub fn with_metadata(mut self, name: &'static str, value: AsciiMetadataValue) -> Self {
        self.aim.metadata.insert(name, value);
        self
    }

    /// Returns the notices that an in-process client has collected instead of printing them.
    pub fn notices(&self) -> Vec<String> {
        let Some(notices) = &self.aim.notices else { return Vec::new() };
        notices.lock().clone()
    }

    pub(crate) fn is_in_process(&self) -> bool {
        self.aim.notices.is_some()
    }

    pub(super) fn emit_notice(&self, text: &str) {
        match &self.aim.notices {
            Some(notices) => notices.lock().push(text.to_owned()),
            None => crate::note(text),
        }
    }
}
