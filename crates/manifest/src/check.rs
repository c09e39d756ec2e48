//! `checks` of a service's manifest: one flat map per check, with a `type`.
//!
//! Each type has a file with its keys, their conversion (`build`) and their export. A key that several types accept is
//! declared once, with one of them. Older binaries refuse unknown keys, so a newer key is exported only if it is set.

mod command;
mod common;
mod database;
mod dialogue;
mod dns;
mod domain;
mod expect;
mod grpc;
mod heartbeat;
mod http;
mod icmp;
mod keys;
mod promql;
mod tables;
mod tcp;
#[cfg(test)]
mod tests;
mod tls;
mod transaction;
mod udp;

use std::time::Duration;

use holdfast_types::CheckName;
use holdfast_types::spec::{Check, CheckKind, DatabaseEngine, SpecError};
use serde::de::value::{self, StrDeserializer};
use serde::{Deserialize, Serialize};

pub use self::common::ineffective_manifest_keys;
use self::expect::Expect;
use self::keys::{ManifestKeyGroup as _, key_groups};
use self::tls::TlsForm;
use crate::Resolver;
use crate::duration::Span;

/// A key, and what is wrong with its value.
type Problem = (&'static str, String);

const HTTP_TYPES: &[Type] = &[Type::Http, Type::Https];

/// `type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "snake_case")]
enum Type {
    Http,
    Https,
    Tcp,
    Grpc,
    Dns,
    Tls,
    Heartbeat,
    Postgres,
    Mysql,
    Redis,
    Icmp,
    Udp,
    Promql,
    Command,
    Transaction,
    Domain,
}

impl Type {
    fn label(self) -> &'static str {
        self.into()
    }
}

/// A check as it is written.
#[derive(Debug, Clone)]
pub(super) struct CheckForm {
    /// The check's name.
    name: CheckName,
    /// The protocol of the probes.
    r#type: Type,
    keys: CheckManifestKeys,
}

// Keys are exported in this order.
key_groups! {
    struct CheckManifestKeys {
        common: common::CommonManifestKeys,
        http: http::HttpManifestKeys,
        transaction: transaction::TransactionManifestKeys,
        icmp: icmp::IcmpManifestKeys,
        promql: promql::PromqlManifestKeys,
        command: command::CommandManifestKeys,
        domain: domain::DomainManifestKeys,
        tcp: tcp::TcpManifestKeys,
        grpc: grpc::GrpcManifestKeys,
        dns: dns::DnsManifestKeys,
        heartbeat: heartbeat::HeartbeatManifestKeys,
        database: database::DatabaseManifestKeys,
        tables: tables::NestedManifestKeys,
    }
}

impl CheckForm {
    /// Sets the interval of a check that is probed and declares none, and then returns its name.
    pub(super) fn set_default_interval(&mut self, interval: Duration) -> Option<&CheckName> {
        if self.r#type == Type::Heartbeat || self.keys.common.interval.is_some() {
            return None;
        }
        self.keys.common.interval = Some(Span(interval));
        Some(&self.name)
    }

    /// The check, with defaults.
    pub(super) fn into_check(self, files: &dyn Resolver) -> Result<Check, SpecError> {
        let name = self.name.clone();
        common::build(self, files)
            .map_err(|(key, problem)| SpecError { field: format!("checks[{name}].{key}"), problem })
    }

    /// Refuses the keys of other types, and keys that exclude each other.
    fn validate_keys(&self) -> Result<(), Problem> {
        let expect = self.keys.tables.expect.as_ref();
        let mut present = self.keys.present();
        present.extend(expect.into_iter().flat_map(Expect::present));
        for (key, types) in present {
            if !types.is_empty() && !types.contains(&self.r#type) {
                let own = self.r#type.label();
                let allowed: Vec<_> = types.iter().map(|one| one.label()).collect();
                let allowed = allowed.join(", ");
                return Err((
                    key,
                    format!("a check of type {own} has no such key (only {allowed})"),
                ));
            }
        }
        if expect.is_some_and(Expect::has_several_body_fields) {
            let problem = "use only one of body_contains, body_matches and body_pointer; use \
             expect.assertions for more";
            return Err(("expect", problem.into()));
        }
        Ok(())
    }

    fn into_kind(self, files: &dyn Resolver) -> Result<CheckKind, Problem> {
        let mut keys = self.keys;
        let tls = keys.tables.tls.take().map(|form| form.into_options(files)).transpose()?;
        Ok(match self.r#type {
            Type::Http => CheckKind::Http(http::build(keys, None)?),
            Type::Https => {
                CheckKind::Http(http::build(keys, Some(tls.unwrap_or_else(tls::default_options)))?)
            }
            Type::Tcp => CheckKind::Tcp(tcp::build(keys, tls)?),
            Type::Udp => CheckKind::Udp(udp::build(keys)),
            Type::Icmp => CheckKind::Icmp(icmp::build(keys)),
            Type::Grpc => CheckKind::Grpc(grpc::build(keys, tls)),
            Type::Dns => CheckKind::Dns(dns::build(keys)?),
            Type::Tls => CheckKind::Tls(tls::build(keys, tls)),
            Type::Promql => CheckKind::Promql(promql::build(keys, tls)),
            Type::Command => CheckKind::Command(command::build(keys)),
            Type::Domain => CheckKind::Domain(domain::build(keys, tls)?),
            Type::Transaction => CheckKind::Transaction(transaction::build(keys, files)?),
            Type::Heartbeat => CheckKind::Heartbeat(heartbeat::build(keys)?),
            Type::Postgres => {
                CheckKind::Database(database::build(keys, tls, DatabaseEngine::Postgres))
            }
            Type::Mysql => CheckKind::Database(database::build(keys, tls, DatabaseEngine::Mysql)),
            Type::Redis => CheckKind::Database(database::build(keys, tls, DatabaseEngine::Redis)),
        })
    }

    /// Returns the keys of a check's type, without those of its timing and effect.
    fn from_kind(name: &CheckName, kind: &CheckKind) -> Self {
        let mut keys = CheckManifestKeys::default();
        match kind {
            CheckKind::Http(check) => http::export(check, &mut keys),
            CheckKind::Transaction(check) => transaction::export(check, &mut keys),
            CheckKind::Icmp(check) => icmp::export(check, &mut keys),
            CheckKind::Promql(check) => promql::export(check, &mut keys),
            CheckKind::Command(check) => command::export(check, &mut keys),
            CheckKind::Domain(check) => domain::export(check, &mut keys),
            CheckKind::Tcp(check) => tcp::export(check, &mut keys),
            CheckKind::Grpc(check) => grpc::export(check, &mut keys),
            CheckKind::Dns(check) => dns::export(check, &mut keys),
            CheckKind::Heartbeat(check) => heartbeat::export(check, &mut keys),
            CheckKind::Database(check) => database::export(check, &mut keys),
            CheckKind::Udp(check) => udp::export(check, &mut keys),
            CheckKind::Tls(_) => {}
        }
        keys.common.port = kind.port();
        keys.tables.tls = kind.tls().map(TlsForm::from);
        keys.tables.expect.take_if(|expect| *expect == Expect::default());
        let label = StrDeserializer::<value::Error>::new(kind.label());
        let r#type = Type::deserialize(label).expect("`Type` has every label of `CheckKind`");
        Self { name: name.clone(), r#type, keys }
    }
}

impl From<&Check> for CheckForm {
    fn from(check: &Check) -> Self {
        let mut form = Self::from_kind(&check.name, &check.kind);
        common::export(check, &mut form.keys.common);
        form
    }
}
