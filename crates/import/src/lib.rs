//! Converts the configuration of other tools to manifests in observe mode.
//!
//! ```text
//! file ─▶ tree with lines ─▶ converter ─▶ drafts ─▶ validation ─▶ manifests
//!              └─▶ whatever was not consumed ─▶ omissions
//! ```

mod blackbox;
mod differences;
mod draft;
mod error;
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
use std::time::Duration;

use holdfast_manifest::Resolver;
use holdfast_types::DnsName;
use serde_json::{Value, json};

pub use self::differences::VerdictDifference;
use self::draft::Draft;
pub use self::error::ImportError;
use self::names::Names;
use self::request::Target;
use self::tree::Node;
pub use self::tree::{Kind, Omission};

/// The zone of services whose input has no DNS names.
const DEFAULT_ZONE: &str = "imported.internal";
/// The top-level keys that contain entries.
const SECTIONS: [&str; 4] = ["endpoints", "external-endpoints", "suites", "modules"];

/// The tool whose configuration is converted.
#[derive(Debug)]
pub enum Source {
    /// Endpoints and suites of Gatus.
    Gatus,
    /// Modules of a Prometheus blackbox exporter.
    Blackbox {
        /// URLs or addresses that the modules probe; a placeholder if empty.
        targets: Vec<String>,
        /// Modules to convert; all if empty.
        modules: Vec<String>,
        /// Scrape timeout of the Prometheus job.
        scrape_timeout: Option<Duration>,
    },
    /// Resources of gdnsd.
    Gdnsd,
    /// Record sets and health checks of Route 53.
    Route53,
    /// Gslb resources of k8gb.
    K8gb,
}

/// Options that apply to every source.
#[derive(Debug)]
pub struct Options {
    /// Zone of the services; by default, that of their names.
    pub zone: Option<DnsName>,
    /// Values for `${KEY}` in the input.
    pub variables: Vec<(String, String)>,
    /// Whether to omit the Zone manifests.
    pub no_zone: bool,
}

/// The manifests, and how they differ from the input.
#[derive(Debug, Default)]
pub struct Imported {
    /// Zone manifests.
    pub zones: Vec<Value>,
    /// Service manifests.
    pub services: Vec<Value>,
    /// Parts of the input that were skipped, omitted or changed.
    pub omissions: Vec<Omission>,
    /// General differences that can affect the services.
    pub differences: Vec<VerdictDifference>,
}

impl Source {
    fn name(&self) -> &'static str {
        match self {
            Self::Gatus => "gatus",
            Self::Blackbox { .. } => "blackbox",
            Self::Gdnsd => "gdnsd",
            Self::Route53 => "route53",
            Self::K8gb => "k8gb",
        }
    }

    fn parse(&self, text: &str, values: &[(String, String)]) -> Result<Vec<Node>, String> {
        let fill = |text: &str| {
            values.iter().rfold(text.to_owned(), |text, (key, value)| {
                text.replace(&format!("${{{key}}}"), value)
            })
        };
        match self {
            Self::Gdnsd => vscf::parse(&fill(text)),
            Self::Gatus => yaml::parse(text, &|text| gatus::expand(text, values)),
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
///
/// `resolver` reads the certificate files that the input names, so that they can be validated.
pub fn import(
    source: &Source,
    options: &Options,
    files: &[(String, String)],
    resolver: &dyn Resolver,
) -> Result<Imported, ImportError> {
    let chosen = source.name();
    let mut trees = Vec::new();
    for (name, text) in files {
        let documents = source.parse(text, &options.variables).map_err(|reason| {
            ImportError::Syntax { file: name.clone(), reason, advice: advice(chosen, files) }
        })?;
        trees.extend(documents.into_iter().map(|document| (name, document)));
    }
    let documents: Vec<&Node> = trees.iter().map(|(_, document)| document).collect();
    let keys = MARKERS.iter().find(|(name, _)| *name == chosen).map_or(&[][..], |(_, keys)| keys);
    if !documents.iter().any(|document| is_of(document, keys)) {
        return Err(ImportError::WrongSource {
            expected: chosen,
            keys,
            advice: advice(chosen, files),
        });
    }
    let drafts = match source {
        Source::Gatus => gatus::convert(&documents),
        Source::Blackbox { targets, modules, scrape_timeout } => {
            let limit = scrape_timeout.map(blackbox::max_probe_timeout).transpose()?;
            let targets: Result<Vec<_>, _> = targets.iter().map(|it| Target::parse(it)).collect();
            let targets = targets.map_err(ImportError::InvalidTarget)?;
            blackbox::convert(&documents, &targets, modules, limit)?
        }
        Source::Gdnsd => gdnsd::convert(&documents),
        Source::Route53 => route53::convert(&documents),
        Source::K8gb => k8gb::convert(&documents),
    };
    let mut imported = assemble(&drafts, options, &route53::zones(&documents), resolver)?;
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
fn zone_of(draft: &Draft<'_>, options: &Options, hosted: &[DnsName]) -> DnsName {
    let of_host = |host: &DnsName| {
        let containing = hosted.iter().filter(|zone| host.is_within(zone));
        let parent = host.parent().filter(|parent| parent.as_str().contains('.'));
        containing.max_by_key(|zone| zone.wire_len()).cloned().or(parent).unwrap_or(host.clone())
    };
    let zone = options.zone.clone().or_else(|| draft.host.as_ref().map(of_host));
    zone.unwrap_or_else(|| DnsName::host(DEFAULT_ZONE).expect("a valid name"))
}

/// Names and validates the drafts, and adds the zones that the valid ones need.
fn assemble(
    drafts: &[Draft<'_>],
    options: &Options,
    hosted: &[DnsName],
    resolver: &dyn Resolver,
) -> Result<Imported, ImportError> {
    let (mut imported, mut names, mut zones) =
        (Imported::default(), Names::default(), BTreeSet::new());
    for draft in drafts {
        let name = names.unique(&draft.name);
        let zone = zone_of(draft, options, hosted);
        let kept = draft.host.clone().filter(|host| host.is_within(&zone));
        if draft.host.is_some() && kept.is_none() {
            draft.origins[0]
                .change(format!("its name is outside --zone, so it is imported as {name}.{zone}"));
        }
        let host = kept.map_or_else(|| zone.child(&name), Ok).map_err(|error| error.to_string());
        let service = match host.and_then(|host| draft.manifest(&name, &host, resolver)) {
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
    for zone in zones.into_iter().filter(|_| !options.no_zone) {
        let document = json!({"apiVersion": "holdfast/v1", "kind": "Zone",
            "metadata": {"name": zone.as_str()},
            "spec": {"name_servers": [{"name": "ns.holdfast.invalid."}]}});
        draft::validate(&document, resolver)
            .map_err(|reason| ImportError::InvalidZone { zone: zone.to_string(), reason })?;
        imported.zones.push(document);
    }
    Ok(imported)
}
