//! `holdfast explain`: why a service has its DNS answer, now or at a past time.
//!
//! The default output is a [`Summary`] of at most six lines and a table. `-o wide` adds the full
//! reasoning: the agent's tree for the present, and the audit records for the past.

mod endpoints;
mod failovers;
mod names;
mod past;
mod present;
mod summary;
#[cfg(test)]
mod tests;

use std::str::FromStr;

use holdfast_types::id::NameError;
use holdfast_types::spec::Prefix;
use holdfast_types::{DnsName, ServiceId, Timestamp};

use self::names::{Resolved, Via};
pub(super) use self::present::step_to_unblock;
use self::summary::Summary;
use crate::client::Client;
use crate::clock;
use crate::command::audit::events::moment;
use crate::failure::Failure;
use crate::output::Page;
use crate::session::{Outcome, Session};

/// Arguments of `explain`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Service, as `name` or `namespace/name`, or a DNS name.
    #[arg(value_name = "SERVICE|DNS-NAME")]
    target: Target,
    /// Also explain the answer for clients of this network, such as 192.0.2.7 or 192.0.2.0/24.
    #[arg(long, value_name = "ADDR[/LEN]")]
    client: Option<Prefix>,
    /// Explain the decision in force at a past time, such as 30m or 2026-01-31T14:00:00Z.
    #[arg(long, value_parser = moment, value_name = "TIME", conflicts_with = "client")]
    at: Option<Timestamp>,
    /// Read the agent's local state, which may be out of date; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// A service, by its own name or by a DNS name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    /// A service, or a DNS name of one label if there is no such service.
    Service(ServiceId),
    /// A DNS name.
    Name(DnsName),
}

impl FromStr for Target {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        match text.parse() {
            Ok(id) => Ok(Self::Service(id)),
            Err(_) if text.contains('.') && !text.contains('/') => {
                DnsName::host(text).map(Self::Name)
            }
            Err(error) => Err(error),
        }
    }
}

impl Target {
    /// The object whose group responds, such as `service/shop`.
    pub(crate) fn object(&self) -> String {
        match self {
            Self::Service(id) => format!("service/{id}"),
            Self::Name(name) => format!("name/{name}"),
        }
    }

    /// Returns the service, and a client of its group. Errors: no service has this DNS name.
    pub(crate) async fn resolve(&self, session: &Session) -> Result<(ServiceId, Client), Failure> {
        let name = match self {
            Self::Service(id) => return Ok((id.clone(), session.client()?)),
            Self::Name(name) => name,
        };
        let Resolved::Service(id, _) = Box::pin(names::resolve(session, name)).await? else {
            return Err(Failure::error(format!("{name} is a static DNS name, not a service"))
                .next(format!("holdfast explain {name}")));
        };
        let client = session.client()?.about(Some(format!("service/{id}")));
        Ok((id, client.telling(session.out.told.clone())))
    }
}

/// Explains a service or a DNS name.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    if let Some(at) = args.at.filter(|at| *at > clock::now()) {
        return Err(Failure::usage(format!("--at {at} is in the future"))
            .next("give a past time in UTC, or a duration such as 30m for half an hour ago"));
    }
    let page = match &args.target {
        Target::Name(name) => of_name(names::resolve(session, name).await?, &args, session).await?,
        Target::Service(id) => match of_service(id, None, &args, session).await {
            Err(absent) if absent.is_about_absence() => {
                let Ok(name) = DnsName::host(&id.to_string()) else { return Err(absent) };
                let resolved = names::resolve(session, &name).await.map_err(|_| absent)?;
                of_name(resolved, &args, session).await?
            }
            page => page?,
        },
    };
    session.finish(&page)
}

async fn of_name(resolved: Resolved, args: &Args, session: &Session) -> Result<Page, Failure> {
    match resolved {
        Resolved::Service(id, via) => of_service(&id, Some(&via), args, session).await,
        Resolved::Records(name, _) if args.at.is_some() => {
            Err(Failure::error(format!("{name} is not a service, so it has no failover history"))
                .next("see who changed its zone: holdfast history zone ZONE"))
        }
        Resolved::Records(name, records) => Ok(names::records_page(&name, &records)),
    }
}

async fn of_service(
    id: &ServiceId,
    via: Option<&Via>,
    args: &Args,
    session: &Session,
) -> Result<Page, Failure> {
    // A CNAME may lead to a service of another group.
    let client = session.client()?.about(Some(format!("service/{id}")));
    let client = client.telling(session.out.told.clone());
    let format = session.out.format;
    match args.at {
        Some(at) => Box::pin(past::page(&client, id, at, format)).await,
        None => Box::pin(present::page(&client, id, via, args, format)).await,
    }
}
