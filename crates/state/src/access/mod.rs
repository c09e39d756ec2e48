//! Access control: roles and bindings, temporary access, credentials, sealing keys and quotas.

mod announcements;
pub mod api_tokens;
pub mod approvals;
mod authorize;
pub(crate) mod breakglass;
mod change_access;
mod change_credentials;
mod change_sealing;
pub mod credentials;
pub mod elevation;
pub mod expiry;
pub mod holder;
pub mod inventory;
mod lasting_access;
mod lockdown;
pub mod persons;
mod privileged_declarations;
mod quotas;
pub mod rbac;
pub mod registrants;
pub mod revocation_list;
pub mod sealed_parts;
pub mod sealing;
pub mod sign_ins;
#[cfg(test)]
mod tests;
