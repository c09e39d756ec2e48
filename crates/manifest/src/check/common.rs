//! The keys that all check types have: effect, target and timing.

use std::time::Duration;

use holdfast_types::spec::{Address, Check, CheckEffect, CheckFamily, CheckKind};
use serde::{Deserialize, Serialize};

use super::keys::key_group;
use super::{CheckForm, HTTP_TYPES, Problem, Type};
use crate::Resolver;
use crate::duration::Span;

const INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(4);
const CONFIRM: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
const RISE: u16 = 2;
const FALL: u16 = 3;

key_group! {
    struct CommonManifestKeys {
        /// [What a failure does](guides/other-checks.md#combine-checks). Default: advisory for a domain check and with one of the
        /// next three keys, else required.
        #[key()]
        effect: Option<Effect>,
        /// A host to probe instead of the endpoint, such as a dependency. Value: IP address or host name. Example
        /// check: `type: https, effect: advisory, address: payments.example.com, latency_factor: 3`.
        #[key()]
        address: Option<HostForm>,
        /// The share of its weight that an endpoint [keeps while this check is down](guides/steering.md#plan-for-capacity). Value: 1 to
        /// 99. Example check: `type: http, effect: advisory, path: /load, weight_percent: 50`.
        #[key()]
        weight_percent: Option<u8>,
        /// A probe fails if it takes this many times the observer's [latency
        /// baseline](guides/http-checks.md#latency-baselines). Value: 2 to 100.
        #[key()]
        latency_factor: Option<u8>,
        /// The time between probes. Default: `10s`.
        #[key()]
        interval: Option<Span>,
        /// The probe timeout; an [unresponsive endpoint](#service-an-endpoint-that-is-silent) is detected after about
        /// as long. Default: `4s`, at most half the interval.
        #[key()]
        timeout: Option<Span>,
        /// Consecutive passes before it is up. Default: `2`.
        #[key()]
        rise: Option<u16>,
        /// Consecutive failures before it is down. Default: `3`.
        #[key()]
        fall: Option<u16>,
        /// The time between probe starts while a status change is being confirmed. Default: a tenth of the interval,
        /// `50ms` to `1s`.
        #[key()]
        confirm: Option<Span>,
        /// The port to probe. Default: the endpoint's; with `address`, 80 for http and 443 for https.
        #[key(Http, Https, Tcp, Grpc, Dns, Tls, Postgres, Mysql, Redis, Udp, Command)]
        port: Option<u16>,
        /// Which addresses of a host name are probed: only those of one family, or with `prefer_` the others if it has
        /// none. An IP address is always probed. Not for heartbeat, promql, command and domain checks. Default: `any`.
        /// Example check: `type: tcp, address_family: prefer_ipv4`.
        #[key()]
        address_family: Option<CheckFamily>,
    }
}

pub(super) fn build(mut form: CheckForm, files: &dyn Resolver) -> Result<Check, Problem> {
    if !form.keys.transaction.extract.is_empty() {
        return Err(("extract", "this key is valid only in a step of a transaction".into()));
    }
    let keys = &mut form.keys.common;
    if keys.address.is_some() && HTTP_TYPES.contains(&form.r#type) {
        keys.port.get_or_insert(if form.r#type == Type::Https { 443 } else { 80 });
    }
    let is_advisory = keys.address.is_some()
        || keys.weight_percent.is_some()
        || keys.latency_factor.is_some()
        || form.r#type == Type::Domain;
    let timing = Timing::from_manifest_keys(keys);
    Ok(Check {
        effect: match keys.effect {
            Some(Effect::Shadow) => CheckEffect::Shadow,
            Some(Effect::Advisory) => CheckEffect::Advisory,
            None if is_advisory => CheckEffect::Advisory,
            Some(Effect::Required) | None => CheckEffect::Required,
        },
        address: keys.address.take().map(|host| host.0),
        weight_percent: keys.weight_percent,
        latency_factor: keys.latency_factor,
        address_family: keys.address_family.unwrap_or_default(),
        interval: timing.interval,
        timeout: timing.timeout,
        rise: timing.rise,
        fall: timing.fall,
        confirm: timing.confirm,
        name: form.name.clone(),
        kind: form.into_kind(files)?,
    })
}

pub(super) fn export(check: &Check, keys: &mut CommonManifestKeys) {
    keys.effect = match check.effect {
        CheckEffect::Required => None,
        CheckEffect::Advisory => Some(Effect::Advisory),
        CheckEffect::Shadow => Some(Effect::Shadow),
    };
    keys.address = check.address.clone().map(HostForm);
    keys.weight_percent = check.weight_percent;
    keys.latency_factor = check.latency_factor;
    keys.address_family = Some(check.address_family).filter(|family| *family != CheckFamily::Any);
    // A heartbeat is not probed: its timing is shown only where it is not the default.
    if !matches!(check.kind, CheckKind::Heartbeat(_))
        || !ineffective_manifest_keys(check).is_empty()
    {
        keys.interval = Some(Span(check.interval));
        keys.timeout = Some(Span(check.timeout));
        keys.rise = Some(check.rise);
        keys.fall = Some(check.fall);
        keys.confirm = Some(Span(check.confirm));
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Effect {
    Required,
    Advisory,
    Shadow,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct HostForm(pub(super) Address);

impl TryFrom<String> for HostForm {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map(Self).map_err(|why| format!("{text:?}: {why}; set the port in `port`"))
    }
}

impl From<HostForm> for String {
    fn from(form: HostForm) -> Self {
        form.0.to_string()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Timing {
    interval: Duration,
    timeout: Duration,
    rise: u16,
    fall: u16,
    confirm: Duration,
}

impl Timing {
    fn from_manifest_keys(keys: &CommonManifestKeys) -> Self {
        let usual = Self::usual(keys.interval.map_or(INTERVAL, |span| span.0));
        Self {
            interval: usual.interval,
            timeout: keys.timeout.map_or(usual.timeout, |span| span.0),
            rise: keys.rise.unwrap_or(usual.rise),
            fall: keys.fall.unwrap_or(usual.fall),
            confirm: keys.confirm.map_or(usual.confirm, |span| span.0),
        }
    }

    /// The defaults of a check with this interval.
    fn usual(interval: Duration) -> Self {
        Self {
            interval,
            timeout: TIMEOUT.min(interval / 2),
            rise: RISE,
            fall: FALL,
            confirm: (interval / 10).clamp(CONFIRM.0, CONFIRM.1),
        }
    }
}

/// The keys of a heartbeat check that differ from their defaults and have no effect: nobody probes its endpoint.
pub fn ineffective_manifest_keys(check: &Check) -> Vec<&'static str> {
    let usual = Timing::usual(check.interval);
    let keys = [
        ("interval", check.interval != INTERVAL),
        ("timeout", check.timeout != usual.timeout),
        ("rise", check.rise != usual.rise),
        ("fall", check.fall != usual.fall),
        ("confirm", check.confirm != usual.confirm),
    ];
    let is_heartbeat = matches!(check.kind, CheckKind::Heartbeat(_));
    keys.into_iter().filter(|(_, differs)| is_heartbeat && *differs).map(|(key, _)| key).collect()
}

#[cfg(test)]
mod tests {
    use super::ineffective_manifest_keys;
    use crate::sample::{SERVICE, service};

    #[test]
    fn keys_that_a_heartbeat_check_does_not_use_are_found() {
        let idle = |check: &str| {
            let service = service(&SERVICE.replace("type: tcp", &format!("type: {check}")));
            ineffective_manifest_keys(&service.checks[0])
        };
        let beat = "heartbeat, ttl: 30s";
        assert_eq!(idle(beat), [""; 0]);
        let slow = format!("{beat}, interval: 30s, rise: 5, fall: 10");
        assert_eq!(idle(&slow), ["interval", "rise", "fall"]);
        assert_eq!(idle(&format!("{beat}, timeout: 1s, confirm: 2s")), ["timeout", "confirm"]);
        assert_eq!(idle("tcp, interval: 30s, rise: 5, fall: 10"), [""; 0]);
    }
}
