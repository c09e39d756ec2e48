//! The series of a region's group on the page of its agent.

use std::collections::BTreeSet;

use holdfast_types::GroupId;

use super::samples::comment;

/// Returns a page with the samples of a group's page, each with the label `group`.
///
/// All samples of a metric have to stand together, under one head.
pub(super) fn joined(page: &str, group: GroupId, more: &str) -> String {
    let name_of = |metric| comment(metric, "# TYPE ").map(|(name, _)| name);
    let mut metrics: Vec<_> =
        page.split_terminator("\n\n").map(|one| (name_of(one), one.to_owned())).collect();
    for metric in more.split_terminator("\n\n") {
        let (head, samples): (Vec<&str>, Vec<&str>) =
            metric.lines().partition(|line| line.starts_with('#'));
        let name = name_of(metric);
        let place = metrics.iter().position(|(known, _)| *known == name).unwrap_or_else(|| {
            metrics.push((name, head.join("\n")));
            metrics.len() - 1
        });
        for sample in samples {
            let (name, rest) = sample.split_at(sample.find(['{', ' ']).unwrap_or(sample.len()));
            metrics[place].1 += &match rest.strip_prefix('{') {
                Some(labels) => format!("\n{name}{{group=\"{group}\",{labels}"),
                None => format!("\n{name}{{group=\"{group}\"}}{rest}"),
            };
        }
    }
    metrics.into_iter().map(|(_, metric)| metric + "\n\n").collect()
}

/// Returns a page without the samples of groups that have ended.
pub(super) fn without(page: String, ended: &BTreeSet<GroupId>) -> String {
    ended.iter().fold(page, |page, group| {
        let labels = ['{', ','].map(|before| format!("{before}group=\"{group}\""));
        let stays = |line: &&str| !labels.iter().any(|label| line.contains(label));
        page.split_inclusive('\n').filter(stays).collect()
    })
}

#[cfg(test)]
mod tests {
    use holdfast_consensus::GroupScope;

    use super::*;

    #[test]
    fn both_groups_stand_under_one_head_and_the_global_one_keeps_its_labels() {
        let global = "# TYPE a gauge\na 1\n\n# TYPE b gauge\n\n";
        let region =
            "# TYPE b gauge\nb{x=\"y\"} 3\n\n# TYPE c gauge\nc 4\n\n# TYPE a gauge\na 2\n\n";
        let expected = "# TYPE a gauge\na 1\na{group=\"2\"} 2\n\n\
                        # TYPE b gauge\nb{group=\"2\",x=\"y\"} 3\n\n\
                        # TYPE c gauge\nc{group=\"2\"} 4\n\n";
        assert_eq!(joined(global, GroupId(2), region), expected);
    }

    #[test]
    fn work_for_a_region_overwrites_no_global_series_and_its_own_go_with_the_group() {
        let recorder = super::super::exporter().expect("buckets").build_recorder();
        metrics::with_local_recorder(&recorder, || {
            metrics::gauge!("services").set(1);
            GroupScope::of_region(GroupId(2), "eu").within(|| {
                metrics::gauge!("services").set(2);
                metrics::gauge!("term", "group" => "2").set(3);
            });
        });
        let samples = |page: &str| -> BTreeSet<String> {
            page.lines().filter(|line| line.starts_with(['s', 't'])).map(str::to_owned).collect()
        };
        let page = recorder.handle().render();
        let all = ["services 1", "services{group=\"2\"} 2", "term{group=\"2\"} 3"];
        assert_eq!(Vec::from_iter(samples(&page)), all);
        assert_eq!(Vec::from_iter(samples(&without(page, &[GroupId(2)].into()))), all[..1]);
    }
}
