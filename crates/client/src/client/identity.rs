//! Says who asks, and keeps the token of a login current.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use holdfast_wire::pb::metadata::{ACTOR_METADATA, LOGIN_TIME_METADATA};
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::transport::Channel;

use super::{Answer, Attempt, Client};
use crate::connection::Security;
use crate::failure::Failure;

/// The longest name in that header.
const MAX_ACTOR: usize = 64;
/// The reason with which a member refuses a token.
const INVALID_TOKEN: &str = "INVALID_TOKEN";
/// The reason of a member that does not have the signing key of a token, and fetches it.
const KEYS_MISSING: &str = "IDENTITY_PROVIDER_UNAVAILABLE";
/// The pause before such a member is asked again.
const KEYS_PAUSE: Duration = Duration::from_secs(1);
/// The most such pauses. A member soon closes a connection without an authenticated request.
const MAX_PAUSES: u32 = 6;

impl Client {
    /// Adds who asks, unless the certificate says so, and which group is asked.
    pub fn identify(&self, metadata: &mut MetadataMap) {
        self.address(metadata);
        let (header, value) = match &self.connection.security {
            Security::Mutual(_) => return,
            Security::Bearer(bearer) => {
                if let Some(time) = bearer.login_time() {
                    metadata.insert(LOGIN_TIME_METADATA, time.0.into());
                }
                ("authorization", bearer.authorization())
            }
            Security::Plaintext if self.is_in_process() => return,
            Security::Plaintext => (ACTOR_METADATA, user()),
        };
        if let Some(value) = value {
            metadata.insert(header, value);
        }
    }

    /// Refreshes a stored login if that is due. The time for it does not count against the timeout.
    pub async fn refresh_login(&self) -> Result<(), Failure> {
        if let Security::Bearer(bearer) = &self.connection.security
            && bearer.refresh().await?
        {
            self.begin_again();
        }
        Ok(())
    }

    /// Asks with a current token, and follows a rotation of the provider's keys.
    ///
    /// It waits until a member has the token's key, and refreshes a refused login once.
    pub(super) async fn ask_signed_in<'a>(
        &self,
        what: &str,
        attempt: &dyn Fn(Channel) -> Attempt<'a>,
        was_open: bool,
    ) -> Result<Answer<()>, Failure> {
        let bearer = match &self.connection.security {
            Security::Bearer(bearer) if !self.is_background => bearer,
            _ => return self.try_each_agent(what, attempt, was_open).await,
        };
        let mut was_refused = false;
        let mut pauses = 0;
        loop {
            self.refresh_login().await?;
            let answer = self.try_each_agent(what, attempt, was_open).await;
            bearer.signing_key_timeout_flag().fetch_and(answer.is_err(), Relaxed);
            let certain = answer.as_ref().err().filter(|failure| !failure.is_open());
            match certain.and_then(Failure::reason) {
                Some(KEYS_MISSING) if self.remaining() > KEYS_PAUSE => {
                    if pauses == MAX_PAUSES || bearer.signing_key_timeout_flag().load(Relaxed) {
                        bearer.signing_key_timeout_flag().store(true, Relaxed);
                        return answer;
                    }
                    pauses += 1;
                    tokio::time::sleep(KEYS_PAUSE).await;
                }
                Some(INVALID_TOKEN) if !was_refused && bearer.mark_refused() => was_refused = true,
                _ => return answer,
            }
        }
    }
}

/// The name of whoever runs this, as far as the system says; only where there is no certificate that says it better.
fn user() -> Option<MetadataValue<Ascii>> {
    let name =
        std::env::var("USER").ok().filter(|name| !name.is_empty() && name.len() <= MAX_ACTOR)?;
    name.parse().ok()
}
