//! Hides the secrets of checks in a comparison, and says which of them differ.
//!
//! ```text
//! stored service, with declared secrets in place of its sealed ones ─▶ dry run ─▶ unchanged: they are the same
//! ```
//!
//! Only agents open what is stored sealed, so the cluster compares. Where it does not, the secret may differ.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use holdfast_present::sanitize::SECRET;
use holdfast_seal::{change_texts, hidden_in_path, is_sealed, secrets_of};
use holdfast_types::spec::Service;

/// A secret that differs.
pub(super) const CHANGED: &str = "(changed secret)";
/// A secret whose sealed text differs.
pub(super) const RESEALED_PLACEHOLDER: &str = "(secret, resealed)";
/// A secret of which nobody said whether it differs.
pub(super) const NOT_COMPARED: &str = "(secret, not compared)";

/// Fields with secrets, each after its check.
type Fields = BTreeSet<(String, String)>;
/// One of the texts of a field: a header may come several times.
type Place = (String, String, usize);

/// Both services without their secrets. Where one differs, the second service has other words in its place.
/// Errors: those of `ask`.
pub(super) async fn hidden<E>(
    before: &Service,
    after: &Service,
    ask: impl AsyncFn(Service) -> Result<Option<bool>, E>,
) -> Result<(Service, Service), E> {
    let checks = before.checks.iter().chain(&after.checks);
    let fields: Fields = checks
        .flat_map(|check| {
            let secrets = secrets_of(check).into_iter();
            secrets.map(move |(field, _)| (check.name.to_string(), field))
        })
        .collect();
    let words = words(before, after, &fields, ask).await?;
    let (mut old, mut new) = (before.clone(), after.clone());
    replace(&mut old, &fields, |_, _| Some(SECRET.into()));
    replace(&mut new, &fields, |place, _| Some(words.get(place).copied().unwrap_or(SECRET).into()));
    hide_in_paths(&mut old, before);
    hide_in_paths(&mut new, before);
    Ok((old, new))
}

/// What is shown in place of each secret that both services have.
async fn words<E>(
    before: &Service,
    after: &Service,
    fields: &Fields,
    ask: impl AsyncFn(Service) -> Result<Option<bool>, E>,
) -> Result<BTreeMap<Place, &'static str>, E> {
    let (stored, declared) = (texts(before, fields), texts(after, fields));
    let is_sealed = |text: &[u8]| std::str::from_utf8(text).is_ok_and(is_sealed);
    let (mut words, mut open) = (BTreeMap::new(), Vec::new());
    for (place, text) in &declared {
        let Some(known) = stored.get(place) else { continue };
        let word = match (is_sealed(known), is_sealed(text)) {
            _ if known == text => SECRET,
            (true, true) => RESEALED_PLACEHOLDER,
            (false, false) => CHANGED,
            (true, false) | (false, true) => {
                open.push(place);
                NOT_COMPARED
            }
        };
        words.insert(place.clone(), word);
    }
    let with = |places: &[&Place]| {
        let mut service = before.clone();
        replace(&mut service, fields, |place, _| {
            places.contains(&place).then(|| declared.get(place).cloned()).flatten()
        });
        service
    };
    let all = if open.is_empty() { None } else { ask(with(&open)).await? };
    // What is stored in plain text changes in any case: a declaration seals it.
    if all == Some(true) && ask(before.clone()).await? != Some(false) {
        return Ok(words);
    }
    for place in open {
        let changes = if all == Some(true) { ask(with(&[place])).await? } else { all };
        let word = changes.map_or(NOT_COMPARED, |changes| if changes { CHANGED } else { SECRET });
        words.insert(place.clone(), word);
    }
    Ok(words)
}

/// The texts of these fields.
fn texts(service: &Service, fields: &Fields) -> BTreeMap<Place, Vec<u8>> {
    let mut found = BTreeMap::new();
    replace(&mut service.clone(), fields, |place, text| {
        found.insert(place.clone(), text.to_vec());
        None
    });
    found
}

/// Puts what `with` gives in the place of each text of these fields; `None` leaves it.
fn replace(
    service: &mut Service,
    fields: &Fields,
    mut with: impl FnMut(&Place, &[u8]) -> Option<Vec<u8>>,
) {
    for check in &mut service.checks {
        let name = check.name.to_string();
        let mut seen: BTreeMap<String, usize> = BTreeMap::new();
        let Ok(()) = change_texts(check, true, |field, text| {
            let (name, field) = (name.clone(), field.to_owned());
            let number = seen.entry(field.clone()).or_default();
            let place = (name.clone(), field.clone(), *number);
            *number += 1;
            let changed = if fields.contains(&(name, field)) { with(&place, text) } else { None };
            Ok::<_, Infallible>(changed)
        });
    }
}

/// Hides the secrets in the paths of a service. One that alone differs from its path in `known` is shown as changed.
fn hide_in_paths(service: &mut Service, known: &Service) {
    for check in &mut service.checks {
        let known = known.checks.iter().find(|known| known.name == check.name);
        let known = known.map(|known| known.kind.http_requests()).unwrap_or_default();
        for (place, http) in check.kind.http_requests_mut().into_iter().enumerate() {
            let Some(hidden) = hidden_in_path(&http.path, SECRET) else { continue };
            let alone_differs = known.get(place).is_some_and(|known| {
                known.path != http.path
                    && hidden_in_path(&known.path, SECRET).as_ref() == Some(&hidden)
            });
            let changed = alone_differs.then(|| hidden_in_path(&http.path, CHANGED)).flatten();
            http.path = changed.unwrap_or(hidden);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use holdfast_types::spec::CheckKind;
    use serde_json::Value;

    use super::super::{changes, line, verdict};
    use super::*;
    use crate::Manifest;
    use crate::sample::{SERVICE, service};
    use crate::spec_of;

    const STORED: [&str; 2] = [
        "sealed:6fa6b3c1d2e4f508:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
        "sealed:6fa6b3c1d2e4f508:BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB",
    ];

    /// A service whose check has these headers, and this key.
    fn with(ttl: &str, [authorization, shop]: [&str; 2], pem: &str) -> Service {
        let check = format!(
            "type: https, headers: {{ Authorization: \"{authorization}\", X-Shop: \"{shop}\" }}, \
             tls: {{ client_pem: \"{pem}\" }}"
        );
        let named = format!("shop.example.test, ttl: {ttl} }}");
        service(&SERVICE.replace("type: tcp", &check).replace("shop.example.test }", &named))
    }

    /// What is told of the fields of two services, and of the whole.
    async fn told(
        before: &Service,
        after: &Service,
        ask: impl AsyncFn(Service) -> Result<Option<bool>, Infallible>,
    ) -> (Vec<String>, &'static str) {
        let (before, after) = hidden(before, after, ask).await.expect("a member answers");
        let spec = |service| -> Value { spec_of(&Manifest::Service(service)).expect("writable") };
        let changes = changes(&spec(before), &spec(after));
        let verdict = verdict(&changes, ["may differ", "differs"]);
        (changes.iter().map(line).collect(), verdict)
    }

    /// A dry run of a cluster that stores `STORED` and this key for these secrets.
    fn cluster(secrets: [&'static str; 3]) -> impl Fn(&Service) -> bool {
        move |asked| {
            let found = asked.checks.iter().flat_map(|check| {
                let CheckKind::Http(http) = &check.kind else { panic!("it is an HTTP check") };
                let key = http.tls.as_ref().and_then(|tls| tls.client_pem.clone());
                let headers = http.headers.iter().map(|(_, value)| value.clone());
                headers.chain(key).collect::<Vec<String>>()
            });
            let known = secrets.into_iter().zip([STORED[0], STORED[1], STORED[0]]);
            found.zip(known).any(|(found, (secret, sealed))| found != secret && found != sealed)
        }
    }

    #[test]
    fn a_secret_in_the_path_of_a_step_is_hidden() {
        let with = |token: &str| {
            let steps = format!(
                "type: transaction, steps: [{{name: a, type: http, path: '/?token={token}'}}] }}"
            );
            service(&SERVICE.replace("type: tcp }", &steps))
        };
        for (known, shown) in [("hunter1", SECRET), ("hunter2", CHANGED)] {
            let mut service = with("hunter1");
            hide_in_paths(&mut service, &with(known));
            assert_eq!(service.checks[0].kind.http_requests()[0].path, format!("/?token={shown}"));
        }
    }

    #[tokio::test]
    async fn only_secrets_that_differ_are_told_and_none_is_shown() {
        let before = with("30s", STORED, STORED[0]);
        let is_changed = cluster(["Bearer hunter1", "hunter2", "PRIVATE KEY"]);
        let ask = async |service: Service| Ok(Some(is_changed(&service)));
        let same = with("1m", ["Bearer hunter1", "hunter2"], "PRIVATE KEY");
        let ttl = "dns.ttl: \"30s\" → \"1m\"";
        assert_eq!(told(&before, &same, &ask).await, (vec![ttl.to_owned()], "differs"));

        let other = with("30s", ["Bearer hunter1", "hunter3"], "OTHER KEY");
        let (lines, verdict) = told(&before, &other, &ask).await;
        let expected = [
            "checks[tcp].headers.X-Shop: \"(secret)\" → \"(changed secret)\"",
            "checks[tcp].tls.client_pem: \"(secret)\" → \"(changed secret)\"",
        ];
        assert_eq!((&lines[..], verdict), (&expected.map(str::to_owned)[..], "differs"));
    }

    #[tokio::test]
    async fn a_secret_that_nobody_compares_may_differ() {
        let before = with("30s", STORED, STORED[0]);
        let after = with("30s", ["Bearer hunter1", STORED[1]], STORED[0]);
        let expected = vec!["checks[tcp].headers.Authorization: (secret, not compared)".to_owned()];
        let denied = async |_: Service| Ok(None);
        assert_eq!(told(&before, &after, denied).await, (expected.clone(), "may differ"));
        // It is stored in plain text, so that every declaration changes it.
        let asked = Cell::new(0);
        let unsealed = async |_: Service| {
            asked.set(asked.get() + 1);
            Ok(Some(true))
        };
        assert_eq!(told(&before, &after, unsealed).await, (expected, "may differ"));
        assert_eq!(asked.get(), 2);
    }

    #[tokio::test]
    async fn secrets_in_plain_text_are_compared_here_and_hidden_too() {
        let nobody =
            async |_: Service| -> Result<Option<bool>, Infallible> { panic!("nobody is asked") };
        let before = with("30s", ["hunter1", "open"], STORED[0]);
        let after = with("30s", ["hunter2", "opened"], STORED[1]);
        let expected = [
            "checks[tcp].headers.Authorization: \"(secret)\" → \"(changed secret)\"",
            "checks[tcp].headers.X-Shop: \"open\" → \"opened\"",
            "checks[tcp].tls.client_pem: \"(secret)\" → \"(secret, resealed)\"",
        ];
        assert_eq!(told(&before, &after, &nobody).await.0, expected);

        let path = |path: &str| {
            service(&SERVICE.replace("type: tcp", &format!("type: http, path: \"{path}\"")))
        };
        let (before, after) = (path("/up?token=hunter1"), path("/up?token=hunter2"));
        let expected = "checks[tcp].path: \"/up?token=(secret)\" → \"/up?token=(changed secret)\"";
        assert_eq!(told(&before, &after, &nobody).await.0, [expected]);
    }
}
