//! The refreshers of this process: one for each configuration, however many clients use it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use holdfast_client::refresher::{Refresher, Settings};
use holdfast_client::store::Store;
use parking_lot::Mutex;

use crate::client::Client;
use crate::context::{context_path, has_explicit_endpoints};
use crate::options::Options;
use crate::output::note;

/// The list of members that the agent of an `init` or `join` host keeps, relative to its context.
const LOCAL_MEMBERS: &str = "tls/members";

static RUNNING_REFRESHERS: Mutex<BTreeMap<RefresherCacheKey, Refresher>> =
    Mutex::new(BTreeMap::new());

/// What the addresses in `--endpoint` mean. Those of a context are always seeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndpointDiscoveryMode {
    /// Only these agents are asked.
    Exact,
    /// The other members are discovered through them.
    Seeds,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RefresherCacheKey {
    file: Option<PathBuf>,
    endpoints: Vec<String>,
    discovers: bool,
}

/// Has a new client follow the members, and keeps its certificate current.
pub(crate) fn attach(
    client: Client,
    options: &Options,
    endpoints: EndpointDiscoveryMode,
) -> Client {
    let context = context_path(options).filter(|_| !has_explicit_endpoints(options));
    let discovers = context.is_some() || endpoints == EndpointDiscoveryMode::Seeds;
    let mut files = [&context, &options.cert, &options.ca].into_iter().flatten();
    let file = files.find(|file| file.is_file()).cloned().or_else(|| context_path(options));
    let key = RefresherCacheKey { file, endpoints: client.members(), discovers };
    let mut running = RUNNING_REFRESHERS.lock();
    let refresher = running.entry(key).or_insert_with_key(|key| {
        let listed = context
            .as_ref()
            .and_then(|file| std::fs::read_to_string(file.with_file_name(LOCAL_MEMBERS)).ok());
        let settings = Settings {
            discovers,
            local_members: listed.unwrap_or_default().lines().map(str::to_owned).collect(),
            store: key.file.as_deref().map(Store::beside).unwrap_or_default(),
            report: note,
        };
        Refresher::start(client.connection(), settings)
    });
    client.following(refresher)
}

/// Lets the refreshers store what they have learned, before the process exits.
pub(crate) fn finish() {
    let running = std::mem::take(&mut *RUNNING_REFRESHERS.lock());
    running.into_values().for_each(Refresher::finish);
}
