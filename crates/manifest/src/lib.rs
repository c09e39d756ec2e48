//! Manifests: services and zones as files, in YAML, JSON or TOML, with the same keys.
//!
//! ```text
//! text ─▶ variables ─▶ serde: shape, names, durations, addresses (line and column)
//!      ─▶ form ─▶ defaults ─▶ core spec ─▶ the core's own validation (field)
//! ```
//!
//! Unknown keys are refused, so that a typing error never becomes a default. A file of YAML or JSON may hold several
//! documents; a TOML file holds one. Exporting writes every value out, defaults included, and reads back to the same
//! specification. Nothing is sent from here.

// Tests read fixtures and documentation.
#![cfg_attr(test, allow(clippy::disallowed_methods, clippy::disallowed_types))]

mod admission;
mod binding;
mod check;
pub mod check_patterns;
mod context;
pub mod diff;
mod dnssec;
pub mod duration;
mod error;
mod guards;
mod indent;
pub mod json;
pub mod key_names;
mod kinds;
pub mod lints;
mod metadata;
mod names;
pub mod new_service;
mod non_manifests;
mod parse_errors;
mod plain;
mod policy;
mod primaries;
mod quotes;
#[cfg(test)]
#[path = "../../../tests/released/list.rs"]
mod released;
#[cfg(test)]
#[path = "../../../tests/released/keys.rs"]
mod released_keys;
mod resilience;
mod resolver;
#[cfg(test)]
mod round_trip_tests;
#[doc(hidden)]
pub mod sample;
mod service;
mod slos;
mod text;
mod transfer;
mod untrusted;
mod updates;
mod valid_keys;
mod variables;
mod zone;

use std::borrow::Cow;
use std::fmt;
use std::path::Path;

use holdfast_host::mistakes;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_types::erased::{self, Erased, ErasedError, Substitution};
use holdfast_types::spec::{Service, Zone};
use holdfast_wire::convert::spec_to_json;
use serde::de::{self, DeserializeOwned, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::NonFiniteFloatPolicy;

pub use self::check::ineffective_manifest_keys;
pub use self::error::{ErrorCause, ManifestError, TextPosition};
pub use self::guards::with_empty_keys;
use self::metadata::Metadata;
pub use self::non_manifests::{is_empty, is_foreign, manifest_command};
use self::plain::PlainReader;
pub use self::quotes::has_typographic_quotes;
pub use self::resolver::{Attachments, MAX_FILE_BYTES, NoFiles, Resolver};
use self::service::ServiceForm;
pub use self::untrusted::{MAX_REQUEST_BYTES, MAX_REQUEST_DOCUMENTS, parse_untrusted};
pub use self::variables::{keys_in, unset_variable_advice, with_variables};
use self::zone::{PreparsedRecords, ZoneForm};

/// The JSON Schema of all manifests. A test generates it from the manifest types.
pub const SCHEMA: &str = include_str!("../manifest.schema.json");
/// The only version there is.
const API_VERSION: &str = "holdfast/v1";
/// The keys of a document.
const KEYS: [&str; 4] = ["apiVersion", "kind", "metadata", "spec"];
/// The largest manifest file.
pub const MAX_BYTES: usize = 256 << 20;
/// Documents of a YAML file: as many as a group has services and zones, so that an export can be applied.
const MAX_DOCUMENTS: usize = 101_000;
/// Nodes of a YAML file: those that fit into [`MAX_BYTES`], about.
const MAX_NODES: usize = 64_000_000;
/// Bytes of a text from which on plain records are not left to the parser.
const LARGE_TEXT: usize = 64 << 10;

/// One document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Manifest {
    /// `kind: Service`.
    Service(Service),
    /// `kind: Zone`.
    Zone(Zone),
    /// Any other kind.
    Resource(Resource),
}

/// The language of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// YAML 1.2, and so JSON; one or more documents.
    Yaml,
    /// TOML, one document.
    Toml,
}

/// The language that the name of a file says, if it is one of manifests.
pub fn language(path: &Path) -> Option<Format> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        // JSON is YAML.
        "yaml" | "yml" | "json" => Some(Format::Yaml),
        "toml" => Some(Format::Toml),
        _ => None,
    }
}

/// The manifests in a text. `files` supplies the files that it names.
pub fn parse(
    text: &str,
    format: Format,
    files: &dyn Resolver,
) -> Result<Vec<Manifest>, ManifestError> {
    variables::current(|variables| variables.pass_over(text));
    manifests_in(text, format, files)
        .map_err(|error| variables::explain_variable_error(error, text))
}

fn manifests_in(
    text: &str,
    format: Format,
    files: &dyn Resolver,
) -> Result<Vec<Manifest>, ManifestError> {
    let numbered = deserialize_documents(text, format)?.into_iter().zip(1..);
    let each = numbered.map(|(document, number)| document.into_manifests(number, files));
    Ok(each.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

fn deserialize_documents(text: &str, format: Format) -> Result<Vec<Document>, ManifestError> {
    if text.len() > MAX_BYTES {
        return Err(ManifestError::TooLarge { bytes: text.len() });
    }
    if let Some((place, value)) = quotes::in_typographic_quotes(text, b'#') {
        let message = format!("{value} is in typographic quotes; use straight ones");
        return Err(ManifestError::shape(Some(place), message));
    }
    let documents = match format {
        Format::Yaml => parse_yaml(text).map_err(|error| match error {
            // The search reads the whole text again, and printed output has no apiVersion.
            ManifestError::Shape { .. }
                if text.len() < LARGE_TEXT || !text.contains("apiVersion") =>
            {
                let command = manifest_command(text);
                command.map_or(error, |command| ManifestError::Printed { command })
            }
            _ => error,
        })?,
        Format::Toml => vec![read_toml(text)?],
    };
    if documents.is_empty() {
        return Err(ManifestError::Empty);
    }
    if documents.len() > MAX_DOCUMENTS {
        return Err(ManifestError::TooMany { documents: documents.len() });
    }
    Ok(documents)
}

/// The text that reads back to `manifests`, every value written out.
pub fn export(manifests: &[Manifest], format: Format) -> Result<String, ManifestError> {
    let failed = |e: &dyn fmt::Display| ManifestError::Export(e.to_string());
    let documents: Vec<Document> = manifests.iter().map(Document::from).collect();
    match (format, documents.as_slice()) {
        (Format::Yaml, documents) => {
            let texts: Result<Vec<String>, ManifestError> = documents.iter().map(to_yaml).collect();
            Ok(texts?.join("---\n"))
        }
        (Format::Toml, [document]) => toml::to_string_pretty(document).map_err(|e| failed(&e)),
        (Format::Toml, documents) => Err(failed(&format_args!(
            "a TOML file holds one document, not {}; use YAML",
            documents.len()
        ))),
    }
}

fn to_yaml(document: &Document) -> Result<String, ManifestError> {
    let written = serde_saphyr::to_string(document).and_then(|text| {
        // A value in typographic quotes alone would be taken for a slip.
        match quotes::in_typographic_quotes(&text, b'#') {
            None => Ok(text),
            Some(_) => {
                let quoting = serde_saphyr::ser_options! { quote_all: true };
                serde_saphyr::to_string_with_options(document, quoting)
            }
        }
    });
    let text = written.map_err(|error| ManifestError::Export(error.to_string()))?;
    if !text.contains(holdfast_types::control_chars::changes_direction) {
        return Ok(text);
    }
    // JSON is YAML, and writes out what turns the writing direction.
    let data = serde_json::to_value(document);
    data.map(|data| json::pretty(&data)).map_err(|e| ManifestError::Export(e.to_string()))
}

/// The document that reads back to `manifest`, every value written out.
pub fn to_json(manifest: &Manifest) -> Result<Value, ManifestError> {
    let document = serde_json::to_value(Document::from(manifest));
    document.map_err(|error| ManifestError::Export(error.to_string()))
}

/// What stands under `spec`, every value written out, and any labels and annotations under `metadata`.
pub fn spec_of(manifest: &Manifest) -> Result<Value, ManifestError> {
    let mut document = to_json(manifest)?;
    let mut spec = document["spec"].take();
    if matches!(manifest, Manifest::Service(_)) {
        for key in ["labels", "annotations"] {
            let entries = document["metadata"][key].take();
            spec["metadata"][key] = if entries.is_null() { serde_json::json!({}) } else { entries };
        }
    }
    Ok(spec)
}

/// The documents of a text in YAML, or in JSON: as lists, or one after the other as `jq` prints them.
fn parse_yaml(text: &str) -> Result<Vec<Document>, ManifestError> {
    match text.trim_start().chars().next() {
        Some('[' | '{') => read_yaml(&marked(text)),
        _ => {
            let zone = if text.len() < LARGE_TEXT { None } else { read_plain_zone(text) };
            zone.map_or_else(|| read_yaml(text), |zone| Ok(vec![zone]))
        }
    }
}

/// The zone of a text that holds nothing else and has plain records. `None` if the parser has to read all of it.
fn read_plain_zone(text: &str) -> Option<Document> {
    let (records, rest) = PreparsedRecords::take(text)?;
    let mut documents = yaml_documents(&rest).ok()?;
    let mut document = documents.pop()?;
    let Form::Zone(form) = &mut document.spec else { return None };
    form.add(records)?;
    documents.is_empty().then_some(document)
}

/// JSON with the marker that YAML wants before each document after the first.
pub fn marked(text: &str) -> String {
    let (mut marked, mut copied) = (String::with_capacity(text.len()), 0);
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<de::IgnoredAny>();
    while let Some(Ok(_)) = documents.next() {
        let end = documents.byte_offset();
        let next = text[end..].trim_start();
        if next.starts_with(['{', '[']) {
            let start = text.len() - next.len();
            let gap = &text[end..start];
            // What follows on the same line begins a line of its own.
            let lines = gap.rfind('\n').map_or("\n", |last| &gap[..=last]);
            marked.extend([&text[copied..end], lines, "--- "]);
            copied = start;
        }
    }
    marked + &text[copied..]
}

/// Where an error is, and what the parser says of it.
type ParserError = (Option<(u64, u64)>, String);

/// The documents of a text. Errors: in the parser's own words.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, ParserError> {
    from_yaml_with(text, NonFiniteFloatPolicy::Reject)
}

fn from_yaml_with<T: DeserializeOwned>(
    text: &str,
    floats: NonFiniteFloatPolicy,
) -> Result<Vec<T>, ParserError> {
    let options = serde_saphyr::options! {
        non_finite_float_policy: floats,
        budget: serde_saphyr::budget! {
            max_documents: MAX_DOCUMENTS + 1,
            max_nodes: MAX_NODES,
            max_events: 2 * MAX_NODES,
            max_total_scalar_bytes: MAX_BYTES,
        },
        with_snippet: false,
    };
    from_yaml_with_options(text, options)
}

fn from_yaml_with_options<T: DeserializeOwned>(
    text: &str,
    options: serde_saphyr::Options,
) -> Result<Vec<T>, ParserError> {
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        use serde_saphyr::MessageFormatter as _;
        let error = error.without_snippet();
        let place =
            error.location().map(|at| (at.line(), at.column())).filter(|(line, _)| *line > 0);
        (place, serde_saphyr::DefaultMessageFormatter.format_message(error).into_owned())
    })
}

fn yaml_documents(text: &str) -> Result<Vec<Document>, ParserError> {
    fn each<T: DeserializeOwned>(
        text: &str,
        floats: NonFiniteFloatPolicy,
    ) -> Result<Vec<T>, ParserError> {
        if text.trim_start().starts_with('[') {
            return Ok(from_yaml_with::<Vec<T>>(text, floats)?.into_iter().flatten().collect());
        }
        from_yaml_with(text, floats)
    }
    // The scan skips values without knowing their types, and `12e3456` may be a commit hash.
    kinds::in_any_order(
        || each(text, NonFiniteFloatPolicy::Reject),
        || each(text, NonFiniteFloatPolicy::AsString),
    )
}

fn toml_document(text: &str) -> Result<Document, toml::de::Error> {
    kinds::in_any_order(|| toml::from_str(text), || Ok(vec![toml::from_str(text)?]))
}

fn read_yaml(text: &str) -> Result<Vec<Document>, ManifestError> {
    // Only a marker begins like this at the left margin. Counted first, since reading so many takes a while.
    let documents = 1 + text.matches("\n---").count();
    if documents > MAX_DOCUMENTS + 1 {
        return Err(ManifestError::TooMany { documents });
    }
    let (result, variable_error) = variables::catch_error(|| yaml_documents(text));
    result.map_err(|(place, message)| match variable_error {
        Some(cause) => ManifestError::Shape { place: TextPosition(place), message, cause },
        None => yaml_error(text, (place, message)),
    })
}

fn yaml_error(text: &str, (place, message): ParserError) -> ManifestError {
    if let Some(message) = parse_errors::beyond_limit(&message) {
        return ManifestError::shape(place, message);
    }
    let is_json = text.trim_start().starts_with(['{', '[']);
    let text = match is_json {
        true => Cow::Owned(parse_errors::without_tabs(text)),
        false => Cow::Borrowed(text),
    };
    if !is_json && let Some((place, message)) = indent::misplaced(&text, &message) {
        return ManifestError::shape(Some(place), message);
    }
    let refusal = |changed: &str| {
        // The change can turn a quoted text into aliases that no limit has seen.
        if untrusted::has_excessive_alias_expansion(changed) {
            return None;
        }
        yaml_documents(changed).err().map(|(_, words)| words)
    };
    if !parse_errors::has_odd_line(&text)
        && let Some(keys) = valid_keys::keys(&text, place, &message, ':', refusal)
    {
        return ManifestError::shape(place, parse_errors::needs_keys(&keys));
    }
    parse_errors::to_manifest_error(message, &text, place)
}

fn read_toml(text: &str) -> Result<Document, ManifestError> {
    let (result, variable_error) = variables::catch_error(|| toml_document(text));
    result.map_err(|error| {
        let place = mistakes::position_of(text, &error);
        let message = error.message().to_owned();
        match variable_error {
            Some(cause) => ManifestError::Shape { place: TextPosition(place), message, cause },
            None => toml_error(text, (place, message)),
        }
    })
}

fn toml_error(text: &str, (place, message): ParserError) -> ManifestError {
    let refusal = |changed: &str| {
        let error = toml_document(changed).err()?;
        Some(error.message().to_owned())
    };
    match valid_keys::keys(text, place, &message, '=', refusal) {
        Some(keys) => ManifestError::shape(place, parse_errors::needs_keys(&keys)),
        None => parse_errors::to_manifest_error(message, &parse_errors::without_tabs(text), place),
    }
}

/// A document as it is written.
#[derive(Debug, Serialize)]
struct Document {
    #[serde(rename = "apiVersion")]
    api_version: ApiVersion,
    kind: Kind,
    metadata: Metadata,
    spec: Form,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum ApiVersion {
    #[serde(rename = "holdfast/v1")]
    V1,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Service,
    Zone,
    Plain(ResourceKind),
}

impl Kind {
    fn label(self) -> &'static str {
        match self {
            Self::Service => "Service",
            Self::Zone => "Zone",
            Self::Plain(kind) => kind.label(),
        }
    }

    fn all() -> impl Iterator<Item = Self> {
        let plain = ResourceKind::ALL.iter().map(|kind| Self::Plain(*kind));
        [Self::Service, Self::Zone].into_iter().chain(plain)
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.label())
    }
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::all().find(|kind| kind.label() == text).ok_or_else(|| {
            let known = Self::all().map(|kind| format!("`{}`", kind.label()));
            let known = known.collect::<Vec<_>>().join(", ");
            let place = parse_errors::place_of(&text).map(|place| format!("; {place}"));
            let place = place.unwrap_or_default();
            de::Error::custom(format!("unknown variant `{text}`, expected one of {known}{place}"))
        })
    }
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Form {
    Service(Box<ServiceForm>),
    Zone(Box<ZoneForm>),
    Plain(Box<PlainForm>),
}

/// `spec` of a plain kind, without what is empty.
#[derive(Debug)]
struct PlainForm(ResourceSpec);

impl Serialize for PlainForm {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        spec_to_json(&self.0).serialize(serializer)
    }
}

/// Reads a document without buffering, so that every error keeps its line and column.
impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        with_substitution(deserializer, |erased| erased.deserialize_map(DocumentReader))
    }
}

/// Calls `read` with a deserializer that substitutes the current variables.
fn with_substitution<'de, T, D: Deserializer<'de>>(
    deserializer: D,
    read: impl FnOnce(Erased<'_>) -> Result<T, ErasedError>,
) -> Result<T, D::Error> {
    variables::current(|variables| {
        let fill: Substitution<'_> = &|text| variables.fill(text);
        erased::read(deserializer, (!variables.are_text()).then_some(fill), read)
    })
}

struct DocumentReader;

impl<'de> Visitor<'de> for DocumentReader {
    type Value = Document;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a document with apiVersion, kind, metadata and spec")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Document, A::Error> {
        let (mut version, mut kind, mut metadata, mut spec) = (None, kinds::next(), None, None);
        while let Some(key) = map.next_key::<String>()? {
            match (key.as_str(), kind) {
                ("apiVersion", _) => version = Some(map.next_value()?),
                ("kind", _) => kind = Some(map.next_value()?),
                ("metadata", _) => metadata = Some(map.next_value()?),
                ("spec", Some(Kind::Service)) => spec = Some(Form::Service(map.next_value()?)),
                ("spec", Some(Kind::Zone)) => spec = Some(Form::Zone(Box::new(map.next_value()?))),
                ("spec", Some(Kind::Plain(kind))) => {
                    spec = Some(Form::Plain(Box::new(PlainForm(
                        map.next_value_seed(PlainReader(kind))?,
                    ))));
                }
                ("spec", None) => {
                    kinds::request_scan();
                    return Err(de::Error::missing_field("kind"));
                }
                (other, _) => {
                    let known = KEYS.join(", ");
                    return Err(refuse(
                        &mut map,
                        format!("unknown key {other}, expected one of {known}"),
                    ));
                }
            }
        }
        let missing = de::Error::missing_field;
        let document = Document {
            api_version: version.ok_or_else(|| missing("apiVersion"))?,
            kind: kind.ok_or_else(|| missing("kind"))?,
            metadata: metadata.ok_or_else(|| missing("metadata"))?,
            spec: spec.ok_or_else(|| missing("spec"))?,
        };
        guards::belong_to(document.kind.label(), &document.metadata.name);
        Ok(document)
    }
}

/// An error at the value that comes next: one made beside the values would have no place.
fn refuse<'de, A: MapAccess<'de>>(map: &mut A, message: String) -> A::Error {
    struct FailingSeed(String);
    impl<'de> de::DeserializeSeed<'de> for FailingSeed {
        type Value = ();
        fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
            de::IgnoredAny::deserialize(deserializer)?;
            Err(de::Error::custom(self.0))
        }
    }
    match map.next_value_seed(FailingSeed(message.clone())) {
        Ok(()) => de::Error::custom(message),
        Err(error) => error,
    }
}

impl Document {
    fn into_manifests(
        self,
        number: usize,
        files: &dyn Resolver,
    ) -> Result<Vec<Manifest>, ManifestError> {
        let what = format!("{} {}", self.kind.label(), self.metadata.name);
        let impossible = |error| ManifestError::Impossible {
            number,
            what: what.clone(),
            error: parse_errors::explained(error),
            cause: ErrorCause::Other,
        };
        let manifest = match self.spec {
            Form::Service(form) => {
                let all = self
                    .metadata
                    .into_service()
                    .and_then(|(id, metadata)| form.into_manifests(id, metadata, files));
                return all.map_err(impossible);
            }
            Form::Zone(form) => {
                self.metadata.zone_name().and_then(|name| form.into_zone(name)).map(Manifest::Zone)
            }
            Form::Plain(form) => {
                let name = self.metadata.resource_name().map_err(impossible)?;
                let resource = Resource { name, spec: form.0 };
                if let Err(error) = resource.validate() {
                    let error = parse_errors::counted(error, &resource.spec);
                    let key = variables::key_in_field(resource, &error.field);
                    return Err(variables::attribute_to_variable(impossible(error), key));
                }
                Ok(Manifest::Resource(resource))
            }
        };
        manifest.map(|one| vec![one]).map_err(impossible)
    }
}

impl From<&Manifest> for Document {
    fn from(manifest: &Manifest) -> Self {
        let (kind, metadata, spec) = match manifest {
            Manifest::Service(service) => {
                let metadata = Metadata::from(service);
                (Kind::Service, metadata, Form::Service(Box::new(ServiceForm::from(service))))
            }
            Manifest::Zone(zone) => {
                let metadata = Metadata::named(zone.name.to_string());
                (Kind::Zone, metadata, Form::Zone(Box::new(ZoneForm::from(zone))))
            }
            Manifest::Resource(resource) => {
                let metadata = Metadata::named(resource.name.to_string());
                let spec = Form::Plain(Box::new(PlainForm(resource.spec.clone())));
                (Kind::Plain(resource.spec.kind()), metadata, spec)
            }
        };
        Self { api_version: ApiVersion::V1, kind, metadata, spec }
    }
}

#[cfg(test)]
mod tests;
