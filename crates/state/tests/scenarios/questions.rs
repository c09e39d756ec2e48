//! The lines of a script that only ask: for an answer, an explanation, or a service's state.

use holdfast_failover::answer::{Kind, answer};
use holdfast_failover::steer::Client;
use holdfast_state::analysis::explain::explain;
use holdfast_state::analysis::summary::{ServiceSummarizer, describe_move, evacuations};

use super::World;
use crate::scenarios::parse::{self, Words};
use crate::scenarios::trace;

impl World {
    pub(super) fn ask(&mut self, words: &Words) {
        let view = self.state.view();
        let service = || {
            let id = parse::parse(words.nth(0));
            view.services.get(&id).unwrap_or_else(|| panic!("there is no service {id}"))
        };
        match words.verb.as_str() {
            "answer" => {
                let kind = match words.plain.get(1).map_or("A", String::as_str) {
                    "A" => Kind::A,
                    "AAAA" => Kind::AAAA,
                    "SRV" => Kind::SRV,
                    "TXT" => Kind::TXT,
                    "CNAME" => Kind::CNAME,
                    other => panic!("{other:?} is not asked for here"),
                };
                let turn = words.number("turn").unwrap_or(0);
                let turn = u32::try_from(turn).expect("a small number");
                let client = words.key("client").map(|at| Client::at(parse::parse(at), turn));
                let client = client.unwrap_or(Client::anybody(turn));
                let given = answer(&view.answers, &parse::parse(words.nth(0)), kind, &client);
                self.trace.extend(trace::answer(&given));
            }
            "explain" => {
                let reason = explain(&view, &service().spec.id, self.now).expect("it is there");
                let deepest = words.key("depth").map_or(usize::MAX, parse::parse);
                trace::reason(&reason, (0, deepest), &mut self.trace);
            }
            "summary" => {
                let summary = ServiceSummarizer::new(&view, self.now, true).summarize(service());
                let pools: Vec<_> = summary.serving_pools.iter().map(|it| it.as_str()).collect();
                let why = summary.last_move.map(|it| format!(", because {}", describe_move(it)));
                self.trace.push(format!("on {}{}", pools.join(" "), why.unwrap_or_default()));
                let overrides = summary.overrides.iter();
                self.trace
                    .extend(overrides.map(|it| it.describe(&view, &service().spec, self.now)));
                self.trace.push(summary.failover.describe());
                for (region, evacuation) in evacuations(&view) {
                    self.trace.push(format!("evacuated {region} serves {}", evacuation.remaining));
                }
            }
            "why" => {
                let reason = explain(&view, &service().spec.id, self.now).expect("it is there");
                let asked = reason.children.iter().filter(|it| words.plain[1..].contains(&it.rule));
                let lines: Vec<String> = asked.map(|it| it.text.clone()).collect();
                self.trace.push(if lines.is_empty() {
                    "no reason".into()
                } else {
                    lines.join("\n")
                });
            }
            "weights" if words.plain.get(1).is_some_and(|word| word == "served") => {
                let here = view.answers.of_service(&service().spec.dns.name).expect("published");
                let serving = here.serving.as_ref().map(|serving| serving.get());
                let served = serving.iter().flat_map(|serving| serving.served());
                let all: Vec<String> = served
                    .map(|(pool, it)| format!("{}/{}*{}", pool.name, it.name, it.weight))
                    .collect();
                self.trace.push(format!("epoch={} [{}]", here.epoch, all.join(" ")));
            }
            "weights" => {
                let served = service().selection.served.iter();
                let all: Vec<String> =
                    served.map(|it| format!("{}*{}", it.endpoint, it.weight)).collect();
                self.trace.push(all.join(" "));
            }
            "deadline" => self.trace.push(match self.state.next_deadline() {
                Some(due) => format!("{} {}", trace::moment(due.at), due.reason),
                None => "none".into(),
            }),
            "blocked" => self.trace.push(match &service().blocked {
                Some(blocked) => {
                    let until = blocked.until.map_or("people".into(), trace::moment);
                    let wanted = trace::selection(&blocked.wanted);
                    format!("{} until {until}, wants {wanted}", blocked.reason.label())
                }
                None => "not blocked".into(),
            }),
            "endpoints" => {
                for endpoint in &service().endpoints {
                    let stale = if endpoint.stale { " stale" } else { "" };
                    let partial = if endpoint.partial { " partial" } else { "" };
                    let verdict = endpoint.verdict.label();
                    self.trace.push(format!("{} {verdict}{stale}{partial}", endpoint.endpoint));
                }
            }
            _ => {
                let status = service();
                let serves = trace::selection(&status.selection);
                self.trace.push(format!("{serves} epoch={}", status.epoch));
            }
        }
    }
}
