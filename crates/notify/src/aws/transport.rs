//! Sends the requests of `object_store` through the agent's outbound HTTP client.
//!
//! Error responses become a [`super::StoreFailure`] here, because the library's own errors quote
//! whole response bodies, which may contain signatures and tokens.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_types::Timestamp;
use http_body_util::BodyExt as _;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, HeaderMap, HeaderValue};
use url::Url;

use super::MAX_FILE_BYTES;
use super::StoreFailureKind::{Lasting, Passing};
use super::errors::{Peer, RequestError, not_s3, refusal, unanswered};
use crate::{Courier, FileAnswer, FileRequest, Secret};

/// The most bytes of a response that is not a file.
const MAX_XML_BYTES: usize = 4 << 20;

/// The connector for a bucket, or for the service that issues its credentials.
#[derive(Debug, Clone)]
pub struct Transport {
    pub courier: Arc<Courier>,
    pub peer: Peer,
    /// URL of the bucket. `ca_pem` applies to its server only.
    pub bucket: Url,
    pub ca_pem: Option<String>,
    pub limit: Duration,
    /// The secret key, which no error may show.
    pub secret: Option<Secret>,
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let FileAnswer { etag, body, .. } = self.send(request).await.map_err(|error| {
            // The library always retries the first kind, and never the second.
            let kind = match error.failure.kind {
                Passing => HttpErrorKind::Request,
                _ => HttpErrorKind::Unknown,
            };
            HttpError::new(kind, error)
        })?;
        let length = HeaderValue::from(body.len());
        let mut response = HttpResponse::new(body.into());
        response.headers_mut().insert("content-length", length);
        if let Some(etag) = etag {
            response.headers_mut().insert("etag", etag);
        }
        Ok(response)
    }
}

impl Transport {
    async fn send(&self, request: HttpRequest) -> Result<FileAnswer, RequestError> {
        let (head, body) = request.into_parts();
        let url = Url::parse(&head.uri.to_string());
        let url = url.map_err(|error| Lasting.because(format!("its URL is invalid: {error}")))?;
        let body = body.collect().await.map_err(|error| Lasting.because(error.to_string()))?;
        let hidden = self.secrets(&url, &head.headers);
        let is_read = self.peer == Peer::Bucket && head.method == "GET";
        let is_file = is_read && url.query().is_none();
        let now = jiff::Timestamp::now().as_millisecond();
        let request = FileRequest {
            method: head.method,
            url: Secret::new(url.as_str()),
            headers: head.headers,
            body: body.to_bytes(),
            ca_pem: self.ca_pem.as_deref().filter(|_| url.origin() == self.bucket.origin()),
            limit: self.limit,
            most: if is_file { MAX_FILE_BYTES } else { MAX_XML_BYTES },
            at: Timestamp(u64::try_from(now).unwrap_or_default()),
        };
        let answer = self.courier.transfer(request).await;
        let answer = answer.map_err(|failed| unanswered(self.peer, failed, &url, &hidden))?;
        if let Some(error) = refusal(self.peer, &answer, !is_file, &hidden) {
            return Err(error);
        }
        // The library would read any web page as an empty listing.
        let is_listing = is_read && !is_file;
        if is_listing && !String::from_utf8_lossy(&answer.body).contains("ListBucketResult") {
            return Err(not_s3().into());
        }
        Ok(answer)
    }

    /// Returns the secrets that a server may quote in its response to a request.
    fn secrets(&self, url: &Url, headers: &HeaderMap) -> Vec<Secret> {
        let names = ["authorization", "x-amz-security-token", "x-aws-ec2-metadata-token"];
        let values = names.into_iter().filter_map(|name| headers.get(name)?.to_str().ok());
        // The region before a signature is not secret, and error messages need it.
        let values = values.filter_map(|value| value.rsplit("Signature=").next());
        let token = url.query_pairs().find(|(name, _)| name == "WebIdentityToken");
        let token = token.map(|(_, token)| Secret::new(token.trim()));
        values.map(Secret::new).chain(token).chain(self.secret.clone()).collect()
    }
}
