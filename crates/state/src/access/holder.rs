//! Reads the holder of a certificate, such as `user ada`.
//!
//! Released agents store and send the role and the name as one string.

/// The role that a certificate gives its holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HolderRole {
    /// An agent of the cluster.
    Agent,
    /// A person.
    User,
    /// A program that calls the API.
    Workload,
}

/// Returns a holder's role, or `None` if it has none, like a CA.
pub fn holder_role(holder: &str) -> Option<HolderRole> {
    match holder.split_once(' ')?.0 {
        "agent" => Some(HolderRole::Agent),
        "user" => Some(HolderRole::User),
        "workload" => Some(HolderRole::Workload),
        _ => None,
    }
}

/// Returns a holder's name without the role.
pub fn holder_name(holder: &str) -> Option<&str> {
    holder.split_once(' ').map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_word_is_a_role() {
        assert_eq!(holder_role("user agent"), Some(HolderRole::User));
        assert_eq!(holder_name("user agent"), Some("agent"));
        assert_eq!(holder_role("holdfast CA prod"), None);
        assert_eq!(holder_role("agent"), None);
    }
}
