//! Checks of type `transaction`.

use std::mem::take;

use holdfast_types::spec::{CheckKind, Extraction, TransactionCheck, TransactionStep};

use super::keys::{ManifestKeyGroup as _, key_group};
use super::{CheckForm, CheckManifestKeys, Problem};
use crate::Resolver;
use crate::text::Headers;

key_group! {
    struct TransactionManifestKeys {
        /// transaction: [the requests](guides/http-checks.md#check-a-transaction), each written like an http or https check without timing
        /// keys. Value: list of steps. Default: required. Example check: `type: transaction, secrets: {key: example},
        /// steps: [{name: create, type: https, method: POST, path: /carts, headers: {X-Key: "{{key}}"}, extract: {id:
        /// json /id}}], cleanup: [{name: delete, type: https, method: DELETE, path: "/carts/{{id}}"}]`.
        #[key(Transaction)]
        steps: Vec<CheckForm>,
        /// transaction: requests that always run afterwards. Value: list of steps.
        #[key(Transaction)]
        cleanup: Vec<CheckForm>,
        /// transaction: variables that are stored sealed. Default: `{}`.
        #[key(Transaction)]
        secrets: Headers,
        /// In a step: variables to take from the response, such as `{id: json /id}`. Default: `{}`.
        #[key(Http, Https)]
        extract: Headers,
    }
}

pub(super) fn build(
    keys: CheckManifestKeys,
    files: &dyn Resolver,
) -> Result<TransactionCheck, Problem> {
    Ok(TransactionCheck {
        secrets: keys.transaction.secrets.0,
        steps: build_steps("steps", keys.transaction.steps, files)?,
        cleanup: build_steps("cleanup", keys.transaction.cleanup, files)?,
    })
}

pub(super) fn export(check: &TransactionCheck, keys: &mut CheckManifestKeys) {
    keys.transaction.secrets = Headers(check.secrets.clone());
    keys.transaction.steps = check.steps.iter().map(export_step).collect();
    keys.transaction.cleanup = check.cleanup.iter().map(export_step).collect();
}

fn build_steps(
    list: &'static str,
    forms: Vec<CheckForm>,
    files: &dyn Resolver,
) -> Result<Vec<TransactionStep>, Problem> {
    let steps = forms.into_iter().map(|form| {
        let name = form.name.clone();
        build_step(form, files)
            .map_err(|(key, problem)| (list, format!("{name}: {key}: {problem}")))
    });
    steps.collect()
}

fn build_step(mut form: CheckForm, files: &dyn Resolver) -> Result<TransactionStep, Problem> {
    if let Some((key, _)) = form.keys.common.present().into_iter().find(|(key, _)| *key != "port") {
        return Err((key, "this key belongs to the transaction, not to a step".into()));
    }
    let extract = take(&mut form.keys.transaction.extract.0).into_iter().map(|(name, source)| {
        Ok(Extraction { name, source: source.parse().map_err(|why| ("extract", why))? })
    });
    let extract = extract.collect::<Result<_, Problem>>()?;
    let name = form.name.clone();
    match form.into_kind(files)? {
        CheckKind::Http(request) => Ok(TransactionStep { name, request, extract }),
        _ => Err(("type", "a step must be of type http or https".into())),
    }
}

fn export_step(step: &TransactionStep) -> CheckForm {
    let mut form = CheckForm::from_kind(&step.name, &CheckKind::Http(step.request.clone()));
    let extract = step.extract.iter().map(|one| (one.name.clone(), one.source.to_string()));
    form.keys.transaction.extract = Headers(extract.collect());
    form
}
