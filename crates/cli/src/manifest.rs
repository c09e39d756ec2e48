//! Reads manifests, and the files that they name, from the local file system.

mod probes;
#[cfg(test)]
mod released;

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

pub(crate) use holdfast_manifest::*;

pub(crate) use self::probes::validate_probe;
use crate::text_input;

/// Resolves the file names in a manifest relative to a directory.
#[derive(Debug)]
pub(crate) struct RelativeFileResolver<'a>(pub(crate) &'a Path);

impl Resolver for RelativeFileResolver<'_> {
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.0.join(name))?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn display_name(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

/// The manifests of a file; its name says the language.
pub(crate) fn read(path: &Path) -> Result<Vec<Manifest>, ManifestError> {
    let format = match path.extension() {
        // What has no name may come from another command.
        None => Format::Yaml,
        Some(_) => language(path)
            .ok_or_else(|| ManifestError::UnknownFormat { path: path.to_path_buf() })?,
    };
    let text = text_input::read(path)
        .map_err(|source| ManifestError::Read { path: path.to_path_buf(), source })?;
    let base = path.parent().unwrap_or(Path::new(""));
    parse(&text, format, base)
        .map_err(|error| ManifestError::In { path: path.to_path_buf(), error: Box::new(error) })
}

/// Parses a text whose file names are relative to `base`.
pub(crate) fn parse(
    text: &str,
    format: Format,
    base: &Path,
) -> Result<Vec<Manifest>, ManifestError> {
    holdfast_manifest::parse(text, format, &RelativeFileResolver(base))
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::CheckKind;

    use super::*;

    #[test]
    fn a_file_says_its_language_and_files_beside_it_are_found() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).expect("writes");
            path
        };
        let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        write("ca.pem", pem);
        let text = sample::SERVICE.replace("type: tcp", "type: https, tls: { ca_file: ca.pem }");
        let manifests = read(&write("shop.yaml", &text)).unwrap_or_else(|e| panic!("{e}"));
        let Manifest::Service(service) = &manifests[0] else { panic!("a zone") };
        let CheckKind::Http(http) = &service.checks[0].kind else { panic!("not http") };
        assert_eq!(http.tls.as_ref().and_then(|tls| tls.ca_pem.as_deref()), Some(pem));
        let exported = export(&manifests, Format::Yaml).expect("exports");
        let parsed = holdfast_manifest::parse(&exported, Format::Yaml, &NoFiles);
        assert_eq!(parsed.unwrap_or_else(|e| panic!("{e}\n{exported}")), manifests);

        write("ca.pem", "nothing");
        let error = read(&dir.path().join("shop.yaml")).expect_err("no certificate").to_string();
        assert!(
            error.contains("shop.yaml: document 1")
                && error.contains("contains no PEM certificate"),
            "{error}"
        );
        let error = read(&write("shop.ini", "{}")).expect_err("unknown").to_string();
        assert!(error.contains("must end in .yaml, .yml, .json or .toml"), "{error}");
        let next = read(&write("shop.db", "@ NS ns")).expect_err("a zone file").next_step();
        assert!(next.contains("holdfast zone import") && next.contains("shop.db"), "{next}");
        let error = read(&dir.path().join("none.yaml")).expect_err("missing").to_string();
        assert!(error.contains("cannot be read"), "{error}");
        let error = read(&write("empty.yaml", "# nothing\n")).expect_err("empty").to_string();
        assert!(error.contains("there is no document"), "{error}");
    }
}
