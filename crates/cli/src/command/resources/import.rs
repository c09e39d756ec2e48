//! `holdfast import`: converts the configuration of another tool to manifests in observe mode.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_host::variables::key_and_value;
use holdfast_import::{
    ImportError, Imported, Kind, Omission, Options, Source as Importer, VerdictDifference, import,
};
use holdfast_types::DnsName;
use serde_json::{Value, json};

use crate::exit::Exit;
use crate::failure::Failure;
use crate::manifest::RelativeFileResolver;
use crate::output::{Format, Page, note, shown};
use crate::session::{Outcome, Session};
use crate::{humanize, text_input};

/// Largest input file, in bytes.
const MAX_BYTES: u64 = 16 << 20;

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

/// Prints the manifests, and the omissions on standard error. It contacts no agent.
pub(crate) fn run(source: &Source, session: &Session) -> Outcome {
    let (importer, args) = source.parts();
    if session.out.format == Format::Csv {
        return Err(Failure::usage("manifests cannot be printed as csv").next("use -o json"));
    }
    let mut paths = Vec::new();
    for path in &args.files {
        if matches!(source, Source::Gatus(_)) && path.is_dir() {
            paths.extend(list_gatus_files(path)?);
        } else {
            paths.push(path.clone());
        }
    }
    let files: Result<Vec<_>, _> = paths.iter().map(|file| read(file)).collect();
    let options =
        Options { zone: args.zone.clone(), variables: args.set.clone(), no_zone: args.no_zone };
    let resolver = RelativeFileResolver(Path::new(""));
    let Imported { zones, services, omissions, differences } =
        import(&importer, &options, &files?, &resolver).map_err(|error| import_failure(&error))?;
    let manifests: Vec<&Value> = zones.iter().chain(&services).collect();
    if session.out.format == Format::Json {
        let report =
            json!({"manifests": manifests, "omissions": omissions, "differences": differences});
        session.out.json(&report)?;
    } else {
        let texts: Result<Vec<_>, _> = manifests.into_iter().map(yaml).collect();
        session.out.raw(&texts?.join("---\n"))?;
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

/// Returns the files that Gatus reads from a directory, in its order.
fn list_gatus_files(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    let mut pending = vec![directory.to_owned()];
    while let Some(current) = pending.pop() {
        let unreadable = |error: std::io::Error| {
            Failure::error(format!("cannot read {}: {error}", current.display()))
                .next("check its permissions")
        };
        for entry in std::fs::read_dir(&current).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let path = entry.path();
            // A mounted ConfigMap has a second copy of each file below such a name.
            if entry.file_name().to_string_lossy().contains("..") {
                continue;
            }
            if entry.file_type().map_err(unreadable)?.is_dir() {
                pending.push(path);
            } else if path.extension().is_some_and(|it| it == "yaml" || it == "yml") {
                files.push(path);
            }
        }
    }
    if files.is_empty() {
        let message = format!("{} has no .yaml or .yml file", directory.display());
        return Err(Failure::error(message).next("name the files, or another directory"));
    }
    files.sort();
    Ok(files)
}

fn yaml(manifest: &Value) -> Result<String, Failure> {
    Page::new(manifest.clone()).render(Format::Yaml, false)
}

fn import_failure(error: &ImportError) -> Failure {
    let message = error.to_string();
    let failure = if error.is_usage() { Failure::usage(message) } else { Failure::error(message) };
    failure.next(error.next_step())
}

impl Source {
    fn parts(&self) -> (Importer, &Args) {
        match self {
            Self::Gatus(args) => (Importer::Gatus, args),
            Self::Blackbox { args, target, module, scrape_timeout } => {
                let importer = Importer::Blackbox {
                    targets: target.clone(),
                    modules: module.clone(),
                    scrape_timeout: *scrape_timeout,
                };
                (importer, args)
            }
            Self::Gdnsd(args) => (Importer::Gdnsd, args),
            Self::Route53(args) => (Importer::Route53, args),
            Self::K8gb(args) => (Importer::K8gb, args),
        }
    }
}
