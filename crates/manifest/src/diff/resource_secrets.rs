//! Hides the secrets of a plain kind, such as a receiver, and says which of them differ.
//!
//! Members store them sealed, so the cluster compares by a dry run, as for [checks](super::secrets).

use holdfast_ops::resource::{Resource, ResourceKind};
use holdfast_present::sanitize::SECRET;
use holdfast_seal::is_sealed;

use super::secrets::{CHANGED, NOT_COMPARED, RESEALED_PLACEHOLDER};

/// Both resources without their secrets. Where one differs, the second has other words in its place.
///
/// `ask` says whether a dry run would change what is stored. Errors: those of `ask`.
pub(super) async fn hidden<E>(
    before: &Resource,
    after: &Resource,
    ask: impl AsyncFn(Resource) -> Result<Option<bool>, E>,
) -> Result<(Resource, Resource), E> {
    let (stored, declared) = (texts(before), texts(after));
    let is_bound = before.spec.kind() == ResourceKind::Hook
        || stored.iter().any(|(field, _)| *field == "headers");
    let mut words = Vec::new();
    for (place, (field, text)) in declared.iter().enumerate() {
        let known = stored.get(place).filter(|(known, _)| known == field);
        let known = known.map_or("", |(_, known)| known.as_str());
        let is_new = known.is_empty() || text.is_empty();
        words.push(match (is_sealed(known), is_sealed(text)) {
            _ if is_new || known == text => SECRET,
            (true, true) => RESEALED_PLACEHOLDER,
            (false, false) => CHANGED,
            (true, false) | (false, true) => {
                let mut changed = before.clone();
                replace(&mut changed, |at| (at == place).then(|| text.clone()));
                let mut differs = ask(changed).await?;
                // The cluster refuses a new URL beside secrets that are sealed for the old one.
                if differs.is_none() && *field == "url" && is_bound {
                    differs = ask(before.clone()).await?.map(|_| true);
                }
                differs.map_or(NOT_COMPARED, |is| if is { CHANGED } else { SECRET })
            }
        });
    }
    let (mut old, mut new) = (before.clone(), after.clone());
    replace(&mut old, |_| Some(SECRET.to_owned()));
    replace(&mut new, |place| words.get(place).map(|word| (*word).to_owned()));
    Ok((old, new))
}

/// The secrets of a resource with their fields, in the order of its kind.
fn texts(resource: &Resource) -> Vec<(&'static str, String)> {
    let mut spec = resource.spec.clone();
    spec.secrets().into_iter().map(|(field, secret)| (field, secret.clone())).collect()
}

/// Puts what `with` gives in the place of each secret that is there; `None` leaves it.
fn replace(resource: &mut Resource, with: impl Fn(usize) -> Option<String>) {
    for (place, (_, secret)) in resource.spec.secrets().into_iter().enumerate() {
        if !secret.is_empty()
            && let Some(other) = with(place)
        {
            *secret = other;
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::ResourceSpec;
    use serde_json::{Value, json};

    use super::*;

    const STORED: &str = "sealed:6fa6b3c1d2e4f508:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

    fn webhook(url: &str, secrets: &[&str]) -> Resource {
        let spec = json!({ "type": "webhook", "url": url, "secrets": secrets });
        let spec = ResourceSpec::read(ResourceKind::Receiver, spec).expect("it is right");
        Resource { name: "hook".parse().expect("a name"), spec }
    }

    /// What is shown of the URL and the secrets of a declared receiver.
    async fn shown(declared: Resource, told: Option<bool>) -> (Value, Value) {
        let before = webhook(STORED, &[STORED]);
        let ask = async |asked: Resource| {
            assert_ne!(asked, before, "one secret is in clear");
            Ok::<_, ()>(told)
        };
        let (old, new) = hidden(&before, &declared, ask).await.expect("a member answers");
        let fields = |resource: &Resource| {
            let spec = serde_json::to_value(holdfast_wire::convert::spec_to_json(&resource.spec));
            let spec = spec.expect("plain data");
            (spec["url"].clone(), spec["secrets"].clone())
        };
        assert_eq!(fields(&old), (json!(SECRET), json!([SECRET])));
        fields(&new)
    }

    #[tokio::test]
    async fn a_url_that_the_sealed_secrets_of_a_hook_do_not_fit_is_a_changed_one() {
        let hook = |url: &str| {
            let spec = json!({ "type": "webhook", "url": url, "secrets": [STORED] });
            let spec = ResourceSpec::read(ResourceKind::Hook, spec).expect("it is right");
            Resource { name: "db".parse().expect("a name"), spec }
        };
        let (before, after) = (hook(STORED), hook("https://other.example"));
        let ask = async |asked: Resource| Ok::<_, ()>((asked == before).then_some(false));
        let (_, new) = hidden(&before, &after, ask).await.expect("a member answers");
        assert_eq!(texts(&new)[0], ("url", CHANGED.to_owned()));
    }

    #[tokio::test]
    async fn a_secret_is_never_shown_and_its_change_is_told() {
        let declared = || webhook("https://hooks.example/hunter1", &[STORED, "whsec_hunter2"]);
        for (told, word) in [(Some(true), CHANGED), (Some(false), SECRET), (None, NOT_COMPARED)] {
            let secrets = json!([SECRET, SECRET]);
            assert_eq!(shown(declared(), told).await, (json!(word), secrets), "{told:?}");
        }
    }
}
