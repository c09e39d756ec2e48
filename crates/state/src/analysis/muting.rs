//! Maintenance windows under way, and the alerts of which people do not hear because of them.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_ops::alert::{AlertKey, Labels, Mutes, ResolvedRoute};
use holdfast_ops::resource::{Effect, ResourceKind, ResourceSpec};
use holdfast_types::id::ResourceName;

use crate::resources::window_schedule::under_way;
use crate::view::View;

/// Maintenance windows that are under way.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PresentWindows {
    names: BTreeSet<ResourceName>,
    /// Matchers of those that mute alerts.
    mutes: Mutes,
}

impl PresentWindows {
    /// Finds the windows that are under way at the time of a view.
    pub fn of(view: &View) -> Self {
        let mut present = Self::default();
        for (key, plan) in &view.plans {
            let is_window = key.kind == ResourceKind::Maintenance;
            if !is_window || under_way(&plan.spans, view.answers.at).is_none() {
                continue;
            }
            present.names.insert(key.name.clone());
            let spec = view.resources.get(key).map(|state| &state.spec);
            if let Some(ResourceSpec::Maintenance(window)) = spec
                && window.effects.contains(&Effect::Mute)
                && let Ok(covers) = window.covers()
            {
                present.mutes.insert(key.name.clone(), covers);
            }
        }
        present
    }

    /// Returns the windows that mute an alert with these labels, which takes these ways.
    ///
    /// A window that a route names as its quiet time counts only if all ways are quiet.
    pub fn muting(
        &self,
        (key, labels): (&AlertKey, &Labels),
        ways: &[ResolvedRoute],
    ) -> BTreeSet<&ResourceName> {
        if key.is_never_muted() {
            return BTreeSet::new();
        }
        let muting = self.mutes.iter().filter(|(_, covers)| covers.matches(labels));
        let quiet_on = |way: &ResolvedRoute| -> Vec<&ResourceName> {
            way.quiet.iter().filter_map(|name| self.names.get(name)).collect()
        };
        let told = ways.iter().filter(|way| way.receiver.is_some());
        let quiet: Vec<Vec<&ResourceName>> = told.map(quiet_on).collect();
        let all_are_quiet = !quiet.iter().any(Vec::is_empty);
        let quiet = quiet.into_iter().flatten().filter(|_| all_are_quiet);
        muting.map(|(name, _)| name).chain(quiet).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> ResourceName {
        ResourceName::new(text).expect("valid")
    }

    #[test]
    fn an_alert_is_muted_by_what_covers_it_or_by_quiet_ways_alone() {
        let present = PresentWindows {
            names: ["night", "racks"].map(name).into(),
            mutes: [(name("racks"), "region=eu".parse().expect("valid"))].into(),
        };
        let way = |quiet: &[&str]| ResolvedRoute {
            receiver: Some(name("chat")),
            quiet: quiet.iter().map(|window| name(window)).collect(),
            ..ResolvedRoute::default()
        };
        for (region, ways, expected) in [
            ("eu", Vec::new(), "racks"),
            ("us", Vec::new(), ""),
            ("us", Vec::from([way(&["night", "weekend"])]), "night"),
            ("eu", Vec::from([way(&["night"]), way(&["night"])]), "night racks"),
            ("us", Vec::from([way(&["night"]), way(&[])]), ""),
            ("us", Vec::from([way(&["weekend"])]), ""),
        ] {
            let labels = Labels::new([("region", region)]).expect("valid");
            let muting = |family: &str| {
                let muting = present.muting((&AlertKey::new(family, "x"), &labels), &ways);
                let muting: Vec<&str> = muting.into_iter().map(ResourceName::as_str).collect();
                muting.join(" ")
            };
            assert_eq!(muting("ServiceDown"), expected, "{region} {ways:?}");
            assert_eq!(muting("BreakglassUsed"), "", "{region} {ways:?}");
        }
    }
}
