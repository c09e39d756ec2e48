//! Checks of type `grpc`.

use holdfast_types::spec::{GrpcCheck, TlsOptions};

use super::CheckManifestKeys;
use super::keys::key_group;

key_group! {
    struct GrpcManifestKeys {
        /// grpc: the service to check. Default: the server as a whole.
        #[key(Grpc)]
        service: Option<String>,
    }
}

pub(super) fn build(keys: CheckManifestKeys, tls: Option<TlsOptions>) -> GrpcCheck {
    GrpcCheck { port: keys.common.port, service: keys.grpc.service.unwrap_or_default(), tls }
}

pub(super) fn export(check: &GrpcCheck, keys: &mut CheckManifestKeys) {
    keys.grpc.service = (!check.service.is_empty()).then(|| check.service.clone());
}
