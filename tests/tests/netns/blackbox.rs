//! Holdfast and Debian's blackbox exporter probe the same servers, and agree unless the manual says why not.
//!
//! The cases are in `blackbox/cases.txt`. Holdfast's checks come from `holdfast import blackbox`, which reads the exporter's
//! own configuration, so the importer is tested too.

mod generated;
mod servers;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use holdfast_tests::binary::{holdfast, workspace};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::poll;
use holdfast_tests::process::run;

use self::servers::{EXPORTER, SERVERS};

const MANUAL: &str = "docs/reference/importers.md";
/// The section of the manual whose table lists the differences.
const SECTION: &str = "## Checks compared with blackbox_exporter";

/// A line of `cases.txt`.
#[derive(Debug)]
struct Case<'a> {
    module: &'a str,
    target: String,
    exporter: &'a str,
    holdfast: &'a str,
    /// The first cell of the row that explains a difference.
    row: Option<&'a str>,
}

/// `pass`, `fail` or `unknown`, with everything that the prober reported.
#[derive(Debug)]
struct Finding {
    result: &'static str,
    details: String,
}

impl Finding {
    fn is(&self, expected: &str) -> bool {
        let (result, reason) = split(expected);
        self.result == result && self.details.contains(reason)
    }
}

/// Splits an expected finding into its result and the words of its reason.
fn split(expected: &str) -> (&str, &str) {
    expected.split_once(' ').unwrap_or((expected, ""))
}

#[test]
fn imported_checks_agree_with_the_exporter_or_differ_as_documented() -> Result<()> {
    let table = fs::read_to_string(workspace().join("tests/tests/netns/blackbox/cases.txt"))?;
    let lines = table.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let cases = lines.map(parse).collect::<Result<Vec<_>>>()?;
    let targets: BTreeSet<&str> = cases.iter().map(|case| case.target.as_str()).collect();
    ensure!(targets.len() >= 30, "only {} targets are compared", targets.len());

    let (mut lab, dir) = (Lab::new()?, tempfile::tempdir()?);
    let (observer, _running) = servers::start(&mut lab, dir.path())?;
    let mut wrong = Vec::new();
    for case in &cases {
        let (theirs, ours) = std::thread::scope(|scope| {
            let theirs = scope.spawn(|| by_exporter(&observer, case));
            let ours = by_holdfast_unless_late(&observer, dir.path(), case);
            (theirs.join().expect("the scrape does not panic"), ours)
        });
        for (name, found, expected) in
            [("the exporter", theirs, case.exporter), ("Holdfast", ours, case.holdfast)]
        {
            if !found.as_ref().is_ok_and(|found| found.is(expected)) {
                let found = found.map_or_else(
                    |error| format!("{error:#}"),
                    |found| format!("{} {}", found.result, found.details),
                );
                let Case { module, target, .. } = case;
                wrong.push(format!("{module} {target}: {name} should find `{expected}`: {found}"));
            }
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    check_manual(&cases)
}

fn parse(line: &str) -> Result<Case<'_>> {
    let cells: Vec<&str> = line.split('|').map(str::trim).collect();
    let ([module, target, exporter, holdfast] | [module, target, exporter, holdfast, _]) =
        cells[..]
    else {
        bail!("a case has four or five cells: {line}");
    };
    let target = target.replace('@', &SERVERS.to_string());
    Ok(Case { module, target, exporter, holdfast, row: cells.get(4).copied() })
}

/// Errors: the differences among the cases are not exactly those of the manual, with its results.
fn check_manual(cases: &[Case<'_>]) -> Result<()> {
    let manual = fs::read_to_string(workspace().join(MANUAL))?;
    let (_, section) = manual.split_once(SECTION).context("the manual lacks the section")?;
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let rows = lines.filter(|line| line.starts_with('|')).skip(2);
    let documented: BTreeSet<Vec<&str>> =
        rows.map(|row| row.split('|').skip(1).take(3).map(str::trim).collect()).collect();
    let mut tested = BTreeSet::new();
    for case in cases {
        let (theirs, ours) = (split(case.exporter).0, split(case.holdfast).0);
        ensure!((theirs != ours) == case.row.is_some(), "only a difference names a row: {case:?}");
        tested.extend(case.row.map(|row| vec![row, theirs, ours]));
    }
    let unmatched: Vec<_> = tested.symmetric_difference(&documented).collect();
    ensure!(unmatched.is_empty(), "only in {MANUAL}, or only in cases.txt: {unmatched:?}");
    Ok(())
}

fn by_exporter(observer: &Host, case: &Case<'_>) -> Result<Finding> {
    let mut command = observer.command("curl");
    command.args(["-sSf", "-m", "30", "-G", "-d", "debug=true", "-d"]);
    command.arg(format!("module={}", case.module));
    command.arg("--data-urlencode").arg(format!("target={}", case.target));
    // Prometheus's default, which limits a module without a timeout.
    command.args(["-H", "X-Prometheus-Scrape-Timeout-Seconds: 10"]);
    let page = run(command.arg(format!("http://{EXPORTER}/probe")))?.ok()?;
    let (log, metrics) = page.split_once("Metrics that would").context("no debug page")?;
    let result = if metrics.contains("\nprobe_success 1\n") { "pass" } else { "fail" };
    // The time and the source line could contain the number of a status by chance.
    let messages = log.lines().filter_map(|line| Some(line.split_once(" msg=")?.1));
    let messages = messages.filter(|message| !message.contains("timings"));
    Ok(Finding { result, details: messages.collect::<Vec<_>>().join("; ") })
}

/// Probes again only if this host stalled the prober, which then abstains instead of timing out.
fn by_holdfast_unless_late(observer: &Host, dir: &Path, case: &Case<'_>) -> Result<Finding> {
    poll::until("a probe that is not late", LIMIT, || match by_holdfast(observer, dir, case) {
        Ok(found) if found.is("unknown this host: late:") => bail!("{}", found.details),
        result => Ok(result),
    })?
}

fn by_holdfast(observer: &Host, dir: &Path, case: &Case<'_>) -> Result<Finding> {
    let cli = |words: &[&str]| run(servers::command(observer, dir).arg(holdfast()?).args(words));
    let (module, target) = (case.module, case.target.as_str());
    let imported =
        cli(&["import", "blackbox", "modules.yml", "--module", module, "--target", target])?;
    let omissions = imported.stderr.clone();
    fs::write(dir.join("imported.yaml"), imported.ok()?)?;
    let service = module.replace('_', "-");
    let report = cli(&["-o", "json", "check", "run", &service, "-f", "imported.yaml"])?.json()?;
    let probe = &report["probes"][0];
    let result = match probe["finding"].as_str() {
        Some("pass") => "pass",
        Some("fail") => "fail",
        Some("abstain") => "unknown",
        _ => bail!("no finding in {report}"),
    };
    let omissions = omissions.lines().filter(|line| line.starts_with("modules.yml:"));
    let details = probe["why"].as_str().into_iter().chain(omissions);
    Ok(Finding { result, details: details.collect::<Vec<_>>().join("; ") })
}
