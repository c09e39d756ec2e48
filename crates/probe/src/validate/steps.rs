//! Checks the steps of a transaction, with a stand-in for the value of each variable.

use holdfast_types::spec::{
    CheckKind, Endpoint, Extraction, ResponsePart, TransactionCheck, TransactionStep,
};

use super::{ValidationResult, by_itself, has_body, problem, with};
use crate::expect::Patterns;
use crate::placeholders::is_group;
use crate::setting_error::SettingError;
use crate::template::{Variables, render};

/// A value that is valid in every place, even as a number.
const STAND_IN: &str = "1";

/// Checks the variables, requests and extractions of all steps.
pub(super) fn possible(check: &TransactionCheck) -> ValidationResult {
    each_step(check, |step, request| {
        by_itself(request)?;
        step.extract.iter().try_for_each(|extraction| extraction_of(step, extraction))
    })
}

/// Checks that all requests can be made to an endpoint.
pub(super) fn possible_with(check: &TransactionCheck, endpoint: &Endpoint) -> ValidationResult {
    each_step(check, |_, request| with(request, endpoint))
}

/// Visits each step with its request, which can use only the variables that are set before it.
fn each_step(
    check: &TransactionCheck,
    visit: impl Fn(&TransactionStep, &CheckKind) -> ValidationResult,
) -> ValidationResult {
    let mut variables = Variables::new();
    for (name, _) in &check.secrets {
        define(&mut variables, "secrets", name)?;
    }
    for (list, step) in check.all_steps() {
        let mut in_step = || {
            let request = render(&step.request, &variables).map_err(|error| SettingError {
                text: format!(
                    "{{{{{}}}}} is not defined; add it to secrets, or to extract of an earlier step",
                    error.variable
                ),
                field: error.field,
            })?;
            visit(step, &CheckKind::Http(request))?;
            step.extract.iter().try_for_each(|one| {
                if check.secrets.iter().any(|(secret, _)| *secret == one.name) {
                    let field = format!("extract[{}]", one.name);
                    return problem(&field, "a secret has this name; choose another one");
                }
                define(&mut variables, "extract", &one.name)
            })
        };
        in_step().map_err(|SettingError { field, text }| SettingError {
            field: format!("{list}[{}].{field}", step.name),
            text,
        })?;
    }
    Ok(())
}

fn define(variables: &mut Variables, key: &str, name: &str) -> ValidationResult {
    if is_group(name) {
        let text = "the names 1 to 9 are reserved for capture groups; choose another name";
        return problem(&format!("{key}[{name}]"), text);
    }
    variables.insert(name.to_owned(), STAND_IN.to_owned());
    Ok(())
}

fn extraction_of(
    step: &TransactionStep,
    Extraction { name, source }: &Extraction,
) -> ValidationResult {
    let field = format!("extract[{name}]");
    if source.part != ResponsePart::Header {
        has_body(&step.request, &field)?;
    }
    if source.part != ResponsePart::Body || source.key.is_empty() {
        return Ok(());
    }
    match Patterns::default().compiled(&source.key) {
        Ok(regex) if regex.captures_len() == 2 => Ok(()),
        Ok(_) => {
            problem(&field, "the pattern needs exactly one capture group, as in: body id=([0-9]+)")
        }
        Err(why) => problem(&field, why),
    }
}
