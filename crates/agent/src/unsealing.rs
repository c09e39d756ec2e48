//! Opens the secrets of checks before a probe: state and views have them sealed.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use holdfast_core::sample::{Abstention, AbstentionKind, Finding, Sample};
use holdfast_probe::{ProbeSpec, Prober};
use holdfast_seal::{SealingKeys, change_secrets, check_context, has_sealed};

/// A prober that gets checks with their secrets in clear.
pub(crate) struct Unsealing {
    pub(crate) prober: Arc<dyn Prober>,
    pub(crate) keys: SealingKeys,
}

impl Prober for Unsealing {
    fn resolve<'a>(
        &'a self,
        name: &'a holdfast_core::DnsName,
    ) -> BoxFuture<'a, Vec<std::net::IpAddr>> {
        self.prober.resolve(name)
    }

    fn probe(&self, mut spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        if !has_sealed(&spec.check.kind) {
            return self.prober.probe(spec);
        }
        let ProbeSpec { target, check, .. } = Arc::make_mut(&mut spec);
        let service = &target.service;
        let opened = change_secrets(check, |field, value| {
            let text = std::str::from_utf8(value).unwrap_or_default();
            let opened = self.keys.open_text(text, &check_context(service)).transpose();
            opened.map_err(|error| format!("{field}: {error}"))
        });
        match opened {
            Ok(()) => self.prober.probe(spec),
            Err(why) => {
                let finding = Finding::Abstain(Abstention::new(AbstentionKind::Invalid, why));
                std::future::ready(Sample { finding, latency: Duration::ZERO, role: None }).boxed()
            }
        }
    }
}
