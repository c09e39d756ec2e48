//! What an order would change: per name the answer now, and the answer then.

use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::command::failover::external::unless_placeholder;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, Table, json};

/// Records that a line names.
const MAX_NAMED: usize = 5;

/// Asks which answers an order would change. Errors: the order is refused, or the agent does not know the question.
pub(crate) async fn fetch(
    client: &Client,
    service: &ServiceId,
    order: &pb::Order,
    lasting_ms: u64,
    override_rules: &[String],
) -> Result<pb::PreviewOverrideResponse, Failure> {
    let what = format!("preview the override for service {service}");
    let message = pb::PreviewOverrideRequest {
        service: service.to_string(),
        order: Some(order.clone()),
        lasting_ms,
        override_rules: override_rules.to_vec(),
        ..Default::default()
    };
    let answer =
        rpc!(read_without_stale_warning(client, what, false), overrides.preview_override(message));
    answer.await.map(|(answer, _)| answer)
}

/// A line for each name that gets another answer.
pub(super) fn lines(answer: &pb::PreviewOverrideResponse) -> Vec<String> {
    let line = |one: &pb::AnswerChange| {
        let name = unless_placeholder(&one.name);
        format!("{name}: {} -> {}", told(one.now.as_ref()), told(one.then.as_ref()))
    };
    answer.changes.iter().map(line).collect()
}

/// The preview alone, for `--dry-run`.
pub(super) fn page(answer: &pb::PreviewOverrideResponse) -> Page {
    let mut table = Table::new(["NAME", "NOW", "THEN"]);
    for one in &answer.changes {
        table.row([
            unless_placeholder(&one.name).into(),
            told(one.now.as_ref()).into(),
            told(one.then.as_ref()).into(),
        ]);
    }
    let page = Page::new(json::of(answer));
    if table.is_empty() { page.text("no answer would change") } else { page.table(table) }
}

pub(super) fn told(answer: Option<&pb::NameAnswer>) -> String {
    let Some(answer) = answer.filter(|answer| !answer.records.is_empty()) else {
        return "SERVFAIL".to_owned();
    };
    let records = humanize::first(&answer.records, MAX_NAMED);
    format!("{records} (ttl {})", humanize::seconds(answer.ttl_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn each_name_is_told_with_its_answer_now_and_then() {
        let answer = |records: &[&str]| {
            let records = records.iter().map(ToString::to_string).collect();
            Some(pb::NameAnswer { records, ttl_ms: 30_000 })
        };
        let change = pb::AnswerChange {
            name: "shop.example.test".into(),
            now: answer(&["A 10.0.1.1", "A 10.0.1.2"]),
            then: answer(&[]),
        };
        let preview =
            pb::PreviewOverrideResponse { changes: vec![change], index: 7, ..Default::default() };
        let told = "shop.example.test: A 10.0.1.1, A 10.0.1.2 (ttl 30s) -> SERVFAIL";
        assert_eq!(lines(&preview), [told]);
        let nothing = pb::PreviewOverrideResponse::default();
        let text = page(&nothing).render(Format::Table, false).expect("printable");
        assert_eq!(text, "no answer would change\n");
    }
}
