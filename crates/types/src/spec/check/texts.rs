//! The fields of a check that can hold a secret. Sealing, opening and hiding all use this one list.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Arguments;

use super::{CheckKind, DialogueAction, DialogueStep, HttpCheck, TlsOptions};
use crate::sealed::Sealed;

/// What decides whether a field holds a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrecy<'a> {
    /// The field always does.
    Always,
    /// The name of the header, which is this.
    Header(&'a str),
    /// The content, such as `password=` in a request body.
    Payload,
}

/// A field of a check, whether it is text or bytes.
pub trait CheckText {
    /// Returns the content.
    fn bytes(&self) -> &[u8];
    /// Replaces the content.
    fn set(&mut self, bytes: Vec<u8>);
}

impl CheckText for String {
    fn bytes(&self) -> &[u8] {
        self.as_bytes()
    }
    fn set(&mut self, bytes: Vec<u8>) {
        *self = Self::from_utf8_lossy(&bytes).into_owned();
    }
}

impl CheckText for Vec<u8> {
    fn bytes(&self) -> &[u8] {
        self
    }
    fn set(&mut self, bytes: Vec<u8>) {
        *self = bytes;
    }
}

/// Defines the walk over the fields, once for reading and once for writing.
macro_rules! walk {
    ($module:ident, $($mut:tt)?) => {
        mod $module {
            use super::{
                Arguments, CheckKind, CheckText, DialogueAction, DialogueStep, HttpCheck, Secrecy,
                String, TlsOptions, Vec,
            };

            pub(super) type Visit<'a> =
                dyn FnMut(Arguments<'_>, Secrecy<'_>, &$($mut)? dyn CheckText) + 'a;

            pub(super) fn kind(kind: &$($mut)? CheckKind, visit: &mut Visit<'_>) {
                let top = format_args!("");
                match kind {
                    CheckKind::Http(check) => return http(top, check, visit),
                    CheckKind::Tcp(check) => {
                        payload(format_args!("send"), &$($mut)? check.send, visit);
                        dialogue(top, &$($mut)? check.dialogue, visit);
                    }
                    CheckKind::Udp(check) => payload(format_args!("send"), &$($mut)? check.send, visit),
                    CheckKind::Database(check) => {
                        if let Some(password) = &$($mut)? check.password {
                            visit(format_args!("password"), Secrecy::Always, password);
                        }
                    }
                    CheckKind::Promql(check) => headers(top, &$($mut)? check.headers, visit),
                    CheckKind::Transaction(check) => {
                        for (name, value) in &$($mut)? check.secrets {
                            visit(format_args!("secrets[{name}]"), Secrecy::Always, value);
                        }
                        let lists = [("steps", &$($mut)? check.steps), ("cleanup", &$($mut)? check.cleanup)];
                        for (list, steps) in lists {
                            for step in steps {
                                http(format_args!("{list}[{}].", step.name), &$($mut)? step.request, visit);
                            }
                        }
                    }
                    CheckKind::Grpc(_) | CheckKind::Dns(_) | CheckKind::Tls(_) | CheckKind::Heartbeat(_)
                    | CheckKind::Icmp(_) | CheckKind::Command(_) | CheckKind::Domain(_) => {}
                }
                certificate(top, super::tls_of!(kind $($mut)?), visit);
            }

            fn http(at: Arguments<'_>, check: &$($mut)? HttpCheck, visit: &mut Visit<'_>) {
                headers(at, &$($mut)? check.headers, visit);
                payload(format_args!("{at}body"), &$($mut)? check.body, visit);
                if let Some(oauth2) = &$($mut)? check.oauth2 {
                    let field = format_args!("{at}oauth2.client_secret");
                    visit(field, Secrecy::Always, &$($mut)? oauth2.client_secret);
                }
                if let Some(proxy) = &$($mut)? check.proxy {
                    headers(format_args!("{at}proxy."), &$($mut)? proxy.headers, visit);
                }
                dialogue(at, &$($mut)? check.dialogue, visit);
                certificate(at, (&$($mut)? check.tls).into(), visit);
            }

            fn headers(at: Arguments<'_>, all: &$($mut)? [(String, String)], visit: &mut Visit<'_>) {
                for (name, value) in all {
                    visit(format_args!("{at}headers[{name}]"), Secrecy::Header(name), value);
                }
            }

            fn payload(field: Arguments<'_>, data: &$($mut)? Vec<u8>, visit: &mut Visit<'_>) {
                if !data.is_empty() {
                    visit(field, Secrecy::Payload, data);
                }
            }

            fn dialogue(at: Arguments<'_>, steps: &$($mut)? [DialogueStep], visit: &mut Visit<'_>) {
                for (place, step) in (0_usize..).zip(steps) {
                    if step.action == DialogueAction::Send {
                        payload(format_args!("{at}dialogue[{place}]"), &$($mut)? step.data, visit);
                    }
                }
            }

            fn certificate(at: Arguments<'_>, tls: Option<&$($mut)? TlsOptions>, visit: &mut Visit<'_>) {
                if let Some(TlsOptions { client_pem: Some(pem), .. }) = tls {
                    visit(format_args!("{at}tls.client_pem"), Secrecy::Always, pem);
                }
            }
        }
    };
}

macro_rules! tls_of {
    ($kind:ident) => {
        $kind.tls()
    };
    ($kind:ident mut) => {
        $kind.tls_mut()
    };
}
use tls_of;

walk!(read,);
walk!(write, mut);

impl CheckKind {
    /// Visits each field that can hold a secret, with its name in a manifest.
    pub fn visit_texts(&self, mut visit: impl FnMut(Arguments<'_>, Secrecy<'_>, &dyn CheckText)) {
        read::kind(self, &mut visit);
    }

    /// Like [`Self::visit_texts`], but mutable.
    pub fn visit_texts_mut(
        &mut self,
        mut visit: impl FnMut(Arguments<'_>, Secrecy<'_>, &mut dyn CheckText),
    ) {
        write::kind(self, &mut visit);
    }

    /// Returns this check with its secrets sealed where `later` has them sealed.
    ///
    /// So a check does not count as changed because its secret was sealed. The state machine opens
    /// no secret, so a sealed one of the same length counts as the same.
    #[must_use]
    pub fn sealed_as(&self, later: &Self) -> Self {
        let mut texts = Vec::new();
        later.visit_texts(|_, _, text| texts.push(text.bytes().to_vec()));
        let (mut sealed, mut texts) = (self.clone(), texts.into_iter());
        sealed.visit_texts_mut(|_, _, old| {
            let length = sealed_length(old.bytes()).is_none().then_some(old.bytes().len());
            if let Some(new) =
                texts.next().filter(|new| length.is_some() && sealed_length(new) == length)
            {
                old.set(new);
            }
        });
        sealed
    }
}

/// Returns the length of the secret that a text seals; `None` if the text is not sealed.
fn sealed_length(text: &[u8]) -> Option<usize> {
    // The key's id in hex, and a colon.
    const KEY: usize = 17;
    const TAG: usize = Sealed::MAX_CIPHERTEXT - Sealed::MAX_SECRET;
    let base64 = text.strip_prefix(Sealed::TEXT.as_bytes())?.get(KEY..)?;
    let digits = base64.iter().take_while(|digit| **digit != b'=').count();
    (digits * 3 / 4).checked_sub(Sealed::NONCE + TAG)
}
