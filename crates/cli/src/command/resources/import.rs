//! `holdfast import`: converts the configuration of another tool to manifests in observe mode.
//!
//! ```text
//! file ─▶ tree with lines ─▶ converter ─▶ drafts ─▶ validation ─▶ manifests
//!              └─▶ whatever was not consumed ─▶ omissions
//! ```

mod blackbox;
mod differences;
mod draft;
mod gatus;
mod gdnsd;
mod k8gb;
mod names;
mod request;
mod route53;
#[cfg(test)]
mod tests;
mod tree;
mod vscf;
mod yaml;

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_host::variables::key_and_value;
use holdfast_types::DnsName;
use serde_json::{Value, json};

use self::differences::VerdictDifference;
use self::draft::Draft;
use self::names::Names;
use self::request::Target;
use self::tree::{Kind, Node, Omission};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Format, note, shown};
use crate::session::{Outcome, Session};
use crate::{humanize, text_input};

/// Largest input file, in bytes.
const MAX_BYTES: u64 = 16 << 20;
/// The zone of services whose input has no DNS names.
const DEFAULT_ZONE: &str = "imported.internal";
/// The top-level keys that contain entries.
const SECTIONS: [&str; 4] = ["endpoints", "external-endpoints", "suites", "modules"];

/// Commands of `import`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Source {
    /// Convert the endpoints and suites of Gatus configuration files or directories.
    Gatus(Args),
    /// Convert the modules of a Prometheus blackbox exporter.
    Blackbox {
        #[command(flatten)]
        args: Args,
        /// URL or HOST[:PORT] that the modules probe; repeatable [default: a placeholder].
        #[arg(long, value_name = "ADDRESS")]
        target: Vec<String>,
        /// Module to convert; repeatable [default: all].
        #[arg(long, value_name = "NAME")]
        module: Vec<String>,
        /// Scrape timeout of the Prometheus job, which limits the timeouts of the modules.
        #[arg(long, value_name = "DURATION", value_parser = humanize::parse_duration)]
        scrape_timeout: Option<Duration>,
    },
    /// Convert the simplefo, multifo, weighted, metafo and geoip resources of a gdnsd configuration.
    Gdnsd(Args),
    /// Convert the output of `aws route53 list-resource-record-sets` and `list-health-checks`.
    Route53(Args),
    /// Convert the Gslb resources of k8gb, from one file for each cluster.
    K8gb(Args),
}

/// Arguments that all sources have.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Files to convert; - is standard input.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Zone of the services [default: that of their names, or imported.internal].
    #[arg(long, value_name = "ZONE", value_parser = DnsName::host)]
    zone: Option<DnsName>,
    /// Value for `${KEY}` in the files; repeatable.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    set: Vec<(String, String)>,
    /// Omit the Zone manifest, for a zone that already exists in the cluster.
    #[arg(long)]
    no_zone: bool,
    /// Exit with code 2 if anything was skipped, omitted or changed.
    #[arg(long)]
    exit_code: bool,
}

#[derive(Debug, Default)]
struct Imported {
    zones: Vec<Value>,
    services: Vec<Value>,
    omissions: Vec<Omission>,
    differences: Vec<VerdictDifference>,
}

/// Prints the manifests, and the omissions on standard error. It contacts no agent.
pub(crate) fn run(source: &Source, session: &Session) -> Outcome {
    let (_, args) = source.parts();
    if session.out.format == Format::Csv {
        return Err(Failure::usage("manifests cannot be printed as csv").next("use -o json"));
    }
    let mut paths = Vec::new();
    for path in &args.files {
        if matches!(source, Source::Gatus(_)) && path.is_dir() {
            paths.extend(gatus::list_config_files(path)?);
        } else {
            paths.push(path.clone());
        }
    }
    let files: Result<Vec<_>, _> = paths.iter().map(|file| read(file)).collect();
    let Imported { zones, services, omissions, differences } = import(source, &files?)?;
    let manifests: Vec<&Value> = zones.iter().chain(&services).collect();
    if session.out.format == Format::Json {
        let report =
            json!({"manifests": manifests, "omissions": omissions, "differences": differences});
        session.out.json(&report)?;
    } else {
        let texts: Result<Vec<_>, _> = manifests.into_iter().map(draft::yaml).collect();
        session.out.raw(&texts.map_err(Failure::error)?.join("---\n"))?;
        for Omission { file, line, key, kind, reason } in &omissions {
            let kind = format!("{kind:?}").to_ascii_lowercase();
            note(&shown(&format!("{file}:{line}: {kind}: {key}: {reason}")));
        }
        for VerdictDifference { services, reason } in &differences {
            let names: Vec<&str> = services.iter().map(String::as_str).collect();
            note(&format!("behaviour that differs for {}: {reason}", humanize::first(&names, 3)));
        }
    }
    if services.is_empty() {
        return Err(Failure::error("no entry of the input could be converted to a service")
            .next("see the reasons that are listed, and docs/guides/import.md"));
    }
    if !zones.is_empty() {
        note(
            "! the Zone has a placeholder name server and no records, and replaces a zone of the \
             same name; if the cluster has that zone, import with --no-zone",
        );
    }
    let listed = omissions.iter().filter(|one| one.kind != Kind::Note).count();
    let (count, rest) = (humanize::count(services.len(), "service"), "skipped, omitted or changed");
    note(&format!("converted {count} in observe mode; {listed} {rest}"));
    Ok(if args.exit_code && listed > 0 { Exit::Differs } else { Exit::Success })
}

/// Returns the name and the text of a file.
fn read(path: &Path) -> Result<(String, String), Failure> {
    let is_piped = path == Path::new("-");
    let name = if is_piped { "standard input".into() } else { path.display().to_string() };
    let failure =
        |why: &dyn std::fmt::Display| Failure::error(format!("cannot read {name}: {why}"));
    let mut bytes = Vec::new();
    let mut fill = |input: &mut dyn Read| input.take(MAX_BYTES + 1).read_to_end(&mut bytes);
    let size = match is_piped {
        true => fill(&mut std::io::stdin()),
        false => std::fs::File::open(path).and_then(|mut file| fill(&mut file)),
    };
    if size.map_err(|error| failure(&error).next("check the path"))? as u64 > MAX_BYTES {
        let why = format!("it is larger than {} MiB", MAX_BYTES >> 20);
        return Err(failure(&why).next("split it into several files"));
    }
    let text = text_input::text(bytes).map_err(|why| failure(&why))?;
    Ok((name, text))
}

impl Source {
    fn parts(&self) -> (&'static str, &Args) {
        match self {
            Self::Gatus(args) => ("gatus", args),
            Self::Blackbox { args, .. } => ("blackbox", args),
            Self::Gdnsd(args) => ("gdnsd", args),
            Self::Route53(args) => ("route53", args),
            Self::K8gb(args) => ("k8gb", args),
        }
    }

    fn parse(&self, text: &str) -> Result<Vec<Node>, String> {
        let values = &self.parts().1.set;
        let fill = |text: &str| {
            values.iter().rfold(text.to_owned(), |text, (key, value)| {
                text.replace(&format!("${{{key}}}"), value)
            })
        };
        match self {
            Self::Gdnsd(_) => vscf::parse(&fill(text)),
            Self::Gatus(_) => yaml::parse(text, &|text| gatus::expand(text, values)),
            _ => yaml::parse(text, &fill),
        }
    }
}

/// Each source, with the top-level keys of which its input has one.
const MARKERS: [(&str, &[&str]); 5] = [
    ("gatus", &["endpoints", "external-endpoints", "suites"]),
    ("blackbox", &["modules"]),
    ("gdnsd", &["plugins"]),
    ("route53", &["ResourceRecordSets"]),
    ("k8gb", &["kind: Gslb"]),
];

fn has_kind(document: &Node, kind: &str) -> bool {
    k8gb::objects(document).iter().any(|object| k8gb::kind(object) == Some(kind))
}

fn is_of(document: &Node, keys: &[&str]) -> bool {
    keys.iter().any(|key| match key.strip_prefix("kind: ") {
        Some(kind) => has_kind(document, kind),
        None => document.children().iter().any(|child| child.key == *key),
    })
}

/// Returns the next step for an input that is not of the chosen source.
fn advice(chosen: &str, files: &[(String, String)]) -> String {
    let parsed =
        files.iter().flat_map(|(_, text)| [yaml::parse(text, &str::to_owned), vscf::parse(text)]);
    let documents: Vec<Node> = parsed.flatten().flatten().collect();
    let mut others = MARKERS.iter().filter(|(source, _)| *source != chosen);
    match others.find(|(_, keys)| documents.iter().any(|document| is_of(document, keys))) {
        Some((source, _)) => format!("it looks like input for `holdfast import {source}`"),
        None if documents.iter().any(|document| has_kind(document, "ConfigMap")) => {
            "it is a ConfigMap; import the file under its `data` key".into()
        }
        None => format!("correct the file, or see `holdfast import {chosen} --help`"),
    }
}

/// Converts files, each given by its name and its text.
fn import(source: &Source, files: &[(String, String)]) -> Result<Imported, Failure> {
    let (chosen, args) = source.parts();
    let mut trees = Vec::new();
    for (name, text) in files {
        let documents = source.parse(text).map_err(|why| {
            Failure::error(format!("cannot parse {name}: {why}")).next(advice(chosen, files))
        })?;
        trees.extend(documents.into_iter().map(|document| (name, document)));
    }
    let documents: Vec<&Node> = trees.iter().map(|(_, document)| document).collect();
    let keys = MARKERS.iter().find(|(name, _)| *name == chosen).map_or(&[][..], |(_, keys)| keys);
    if !documents.iter().any(|document| is_of(document, keys)) {
        let message = format!("this is not {chosen} input: it has no `{}`", keys.join("` or `"));
        return Err(Failure::error(message).next(advice(chosen, files)));
    }
    let drafts = match source {
        Source::Gatus(_) => gatus::convert(&documents),
        Source::Blackbox { target, module, scrape_timeout, .. } => {
            let limit = scrape_timeout.map(blackbox::max_probe_timeout).transpose()?;
            let targets: Result<Vec<_>, _> = target.iter().map(|it| Target::parse(it)).collect();
            let targets = targets.map_err(|why| {
                Failure::usage(format!("invalid --target: {why}"))
                    .next("write a URL, or HOST[:PORT]")
            })?;
            blackbox::convert(&documents, &targets, module, limit)
                .map_err(|why| Failure::usage(why).next("correct --module, or omit it"))?
        }
        Source::Gdnsd(_) => gdnsd::convert(&documents),
        Source::Route53(_) => route53::convert(&documents),
        Source::K8gb(_) => k8gb::convert(&documents),
    };
    let mut imported = assemble(&drafts, args, &route53::zones(&documents))?;
    imported.differences = differences::find(source, &imported.services);
    for (file, document) in &trees {
        let mut omissions = Vec::new();
        document.omissions(file, "", &mut omissions);
        omissions.sort_by_key(|one| one.line);
        imported.omissions.extend(omissions);
    }
    Ok(imported)
}

/// Returns the zone of a service: `--zone`, its hosted zone, or the parent of its name.
fn zone_of(draft: &Draft<'_>, args: &Args, hosted: &[DnsName]) -> DnsName {
    let of_host = |host: &DnsName| {
        let containing = hosted.iter().filter(|zone| host.is_within(zone));
        let parent = host.parent().filter(|parent| parent.as_str().contains('.'));
        containing.max_by_key(|zone| zone.wire_len()).cloned().or(parent).unwrap_or(host.clone())
    };
    let zone = args.zone.clone().or_else(|| draft.host.as_ref().map(of_host));
    zone.unwrap_or_else(|| DnsName::host(DEFAULT_ZONE).expect("a valid name"))
}

/// Names and validates the drafts, and adds the zones that the valid ones need.
fn assemble(drafts: &[Draft<'_>], args: &Args, hosted: &[DnsName]) -> Result<Imported, Failure> {
    let (mut imported, mut names, mut zones) =
        (Imported::default(), Names::default(), BTreeSet::new());
    for draft in drafts {
        let (name, zone) = (names.unique(&draft.name), zone_of(draft, args, hosted));
        let kept = draft.host.clone().filter(|host| host.is_within(&zone));
        if draft.host.is_some() && kept.is_none() {
            draft.origins[0]
                .change(format!("its name is outside --zone, so it is imported as {name}.{zone}"));
        }
        let host = kept.map_or_else(|| zone.child(&name), Ok).map_err(|error| error.to_string());
        let service = match host.and_then(|host| draft.manifest(&name, &host)) {
            Ok(service) => service,
            Err(why) => {
                let why = format!("service {name} would be invalid: {why}");
                draft.origins.iter().for_each(|origin| origin.skip(&why));
                continue;
            }
        };
        draft.origins.iter().for_each(|origin| origin.set_imported());
        for key in tree::variables(&service.to_string()) {
            draft.origins[0].remark(Kind::Note, format!("apply it with --set {key}=VALUE"));
        }
        imported.services.push(service);
        zones.insert(zone);
    }
    for zone in zones.into_iter().filter(|_| !args.no_zone) {
        let document = json!({"apiVersion": "holdfast/v1", "kind": "Zone",
            "metadata": {"name": zone.as_str()},
            "spec": {"name_servers": [{"name": "ns.holdfast.invalid."}]}});
        draft::validate(&document).map_err(|why| {
            Failure::usage(format!("cannot define zone {zone}: {why}")).next("pass another --zone")
        })?;
        imported.zones.push(document);
    }
    Ok(imported)
}
