//! Asks the cluster for the values that labels have, to find mistyped matchers.

use holdfast_apply::lints::add_cluster_labels;
use holdfast_manifest::lints::KnownLabelValues;
pub(crate) use holdfast_manifest::lints::{matchers_of, parse_matchers as read};
use holdfast_ops::alert::Matcher;

use crate::client::Client;

/// What is wrong with these matchers, by what Holdfast and the cluster know.
pub(crate) async fn doubts(client: &Client, matchers: &[Matcher]) -> Vec<String> {
    let mut doubts = KnownLabelValues::everywhere().doubts(matchers);
    let mut declared = KnownLabelValues::declared();
    // Whoever may not read what is declared is told nothing of it.
    if !declared.doubts(matchers).is_empty()
        && add_cluster_labels(&mut declared, client).await.is_ok()
    {
        doubts.extend(declared.doubts(matchers));
    }
    doubts
}
