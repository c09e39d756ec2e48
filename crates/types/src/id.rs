//! Identifiers: names and numbers, each with its own type so that they cannot be swapped.
//!
//! Names given by people are DNS labels (1–63 characters of `a-z`, `0-9`, `-`, not at an edge).
//! They appear in DNS answers (`<endpoint>.<service name>`), metric labels and file names. Numbers
//! come from the log. Copying a name never allocates, because a publication copies maps of names.

use alloc::string::{String, ToString};
use core::fmt;
use core::hash::{Hash, Hasher};
use core::str::FromStr;

use serde::{Deserialize, Serialize, Serializer};

use crate::id_text::IdText;

/// Reason why a text is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} {given:?} is not valid: {why}")]
pub struct NameError {
    /// Kind of the name, such as `pool name`.
    pub what: &'static str,
    /// The given text, cut at 80 characters.
    pub given: String,
    /// The allowed form.
    pub why: &'static str,
}

pub(crate) fn name_error(what: &'static str, given: &str, why: &'static str) -> NameError {
    NameError { what, given: given.chars().take(80).collect(), why }
}

fn check_label(what: &'static str, text: &str) -> Result<(), NameError> {
    if text.is_empty() || text.len() > 63 {
        return Err(name_error(what, text, "it must have 1 to 63 characters"));
    }
    let legal = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    if !text.bytes().all(legal) {
        return Err(name_error(what, text, "only a-z, 0-9 and '-' are allowed"));
    }
    if text.starts_with('-') || text.ends_with('-') {
        return Err(name_error(what, text, "it must not begin or end with '-'"));
    }
    Ok(())
}

macro_rules! label {
    ($(#[$doc:meta])* $type:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
        #[serde(try_from = "String")]
        pub struct $type(IdText);

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl $type {
            /// Parses a name. Errors: it is not a DNS label (see the module).
            pub fn new(text: &str) -> Result<Self, NameError> {
                check_label($what, text)?;
                Ok(Self(IdText::concat(&[text])))
            }
            /// Returns the name as text.
            pub fn as_str(&self) -> &str {
                self.0.as_str()
            }
        }
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
        impl FromStr for $type {
            type Err = NameError;
            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::new(text)
            }
        }
        impl TryFrom<String> for $type {
            type Error = NameError;
            fn try_from(text: String) -> Result<Self, NameError> {
                Self::new(&text)
            }
        }
        impl From<$type> for String {
            fn from(name: $type) -> String {
                name.to_string()
            }
        }
    };
}

label!(
    /// Name of an agent, unique in its cluster.
    AgentName,
    "agent name"
);
label!(
    /// Name of a region: a failure domain whose agents vote together.
    RegionName,
    "region name"
);
label!(
    /// Name of a pool, unique in its service.
    PoolName,
    "pool name"
);
label!(
    /// Name of an endpoint, unique in its service (over all pools).
    EndpointName,
    "endpoint name"
);
label!(
    /// Name of a check, unique in its service.
    CheckName,
    "check name"
);

label!(
    /// Name of a resource, unique in its kind.
    ResourceName,
    "name"
);

macro_rules! number {
    ($(#[$doc:meta])* $type:ident, $inner:ty) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $type(pub $inner);

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

number!(
    /// Id of an agent, which is never reused.
    ///
    /// An agent that lost its data directory returns under a new id.
    AgentId,
    u64
);
number!(
    /// Id of a Raft group.
    GroupId,
    u32
);
number!(
    /// Epoch of a service's answer: the log index of the entry that last changed it.
    ///
    /// It grows with every change and is never used again, even if the service is deleted and
    /// declared again.
    Epoch,
    u64
);
number!(
    /// Id of an override: the log index of the entry that set it.
    OverrideId,
    u64
);
number!(
    /// Id of an incident: the log index of the entry that opened it.
    IncidentId,
    u64
);
number!(
    /// Id of a run of a recovery plan, counted from 1.
    RunId,
    u64
);
number!(
    /// Id of a change from outside: the log index of the entry that reported its begin.
    ChangeId,
    u64
);
number!(
    /// Id of a call of a hook; each call has the next number.
    CallId,
    u64
);
number!(
    /// Random number that an agent draws at each process start.
    BootId,
    u64
);

impl GroupId {
    /// The group of which every agent is a member.
    pub const GLOBAL: Self = Self(1);

    /// Returns `true` for the id of a region group.
    pub fn is_regional(self) -> bool {
        self.0 > Self::GLOBAL.0
    }
}

/// Id of a client's request, which the client chooses; a repetition returns the first result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u128);

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let v = self.0;
        write!(
            f,
            "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
            (v >> 96) as u32,
            (v >> 80) as u16,
            (v >> 64) as u16,
            (v >> 48) as u16,
            v & 0xffff_ffff_ffff
        )
    }
}

/// Id of a service, `namespace/name`, both DNS labels; the namespace is `default` if absent.
///
/// Ids are ordered as their full texts are.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct ServiceId {
    /// One of the three marks below, then the id as people write it.
    ///
    /// The mark keeps the order of the full texts, although the default namespace is left out.
    key: IdText,
}

/// Marks an id that sorts before those of the default namespace.
const BEFORE_DEFAULT: &str = "0";
/// Marks an id of the default namespace.
const IN_DEFAULT: &str = "1";
/// Marks an id that sorts after those of the default namespace.
const AFTER_DEFAULT: &str = "2";
/// Start of the full text of an id in the default namespace.
const DEFAULT_PREFIX: &str = "default/";

impl Hash for ServiceId {
    /// Hashes the full text.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let (mark, shown) = self.key.as_str().split_at(1);
        if mark == IN_DEFAULT {
            hasher.write(DEFAULT_PREFIX.as_bytes());
        }
        shown.hash(hasher);
    }
}
impl fmt::Debug for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServiceId").field(&[self.namespace(), self.name()].join("/")).finish()
    }
}

impl ServiceId {
    /// Namespace of services that name none.
    pub const DEFAULT_NAMESPACE: &'static str = "default";

    /// Parses `name` or `namespace/name`. Errors: a part is not a DNS label.
    pub fn new(text: &str) -> Result<Self, NameError> {
        let (namespace, name) = text.split_once('/').unwrap_or((Self::DEFAULT_NAMESPACE, text));
        check_label("namespace", namespace)?;
        check_label("service name", name)?;
        let key = if namespace == Self::DEFAULT_NAMESPACE {
            [IN_DEFAULT, name]
        } else if text < DEFAULT_PREFIX {
            [BEFORE_DEFAULT, text]
        } else {
            [AFTER_DEFAULT, text]
        };
        Ok(Self { key: IdText::concat(&key) })
    }

    /// Returns the part before the slash.
    pub fn namespace(&self) -> &str {
        self.as_str().split_once('/').map_or(Self::DEFAULT_NAMESPACE, |(namespace, _)| namespace)
    }

    /// Returns the part after the slash.
    pub fn name(&self) -> &str {
        let shown = self.as_str();
        shown.split_once('/').map_or(shown, |(_, name)| name)
    }

    /// Returns the id as people write it, without the default namespace.
    pub fn as_str(&self) -> &str {
        &self.key.as_str()[1..]
    }
}

impl Serialize for ServiceId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
impl FromStr for ServiceId {
    type Err = NameError;
    fn from_str(text: &str) -> Result<Self, NameError> {
        Self::new(text)
    }
}
impl TryFrom<String> for ServiceId {
    type Error = NameError;
    fn try_from(text: String) -> Result<Self, NameError> {
        Self::new(&text)
    }
}
impl From<ServiceId> for String {
    fn from(id: ServiceId) -> String {
        id.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_dns_labels() {
        for good in ["a", "eu-west-1", "0"] {
            assert!(PoolName::new(good).is_ok(), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", &"x".repeat(64)] {
            assert!(PoolName::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn services_are_ordered_as_their_texts_are() {
        let spaces = ["0", "a", "defaul", "default", "default-a", "default0", "defaults", "z"];
        let short = ["0", "9", "a", "a-a", "a0", "aa", "z", "zzzzzzzzz", "zzzzzzzzzz"];
        let long = ["abcdefghi", "abcdefghi-a", "abcdefghij", "abcdefghij0", "abcdefghijk"];
        let names = || short.iter().chain(&long);
        let texts = || {
            spaces.iter().flat_map(|space| names().map(move |name| [*space, "/", *name].concat()))
        };
        let id = |text: &str| ServiceId::new(text).expect("valid");
        for (a, b) in texts().flat_map(|a| texts().map(move |b| (a.clone(), b))) {
            assert_eq!(id(&a).cmp(&id(&b)), a.cmp(&b), "{a} and {b}");
        }
        assert_eq!(alloc::format!("{:?}", id("shop")), "ServiceId(\"default/shop\")");
    }

    #[test]
    fn a_service_without_namespace_is_in_default() {
        let id = ServiceId::new("shop").expect("valid");
        assert_eq!((id.namespace(), id.name()), ("default", "shop"));
        assert_eq!(id.to_string(), "shop");
        assert_eq!(ServiceId::new("default/shop"), Ok(id));
        assert_eq!(ServiceId::new("eu/shop").expect("valid").to_string(), "eu/shop");
    }
}
