//! A bucket as a store, through `object_store`.
//!
//! Each body travels with its MD5, which the server checks, and a written file is read back. A
//! large file goes in parts. An upload that fails or is dropped is aborted, so no part stays.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use holdfast_notify::aws::Transport;
use holdfast_notify::aws::errors::{Peer, cause, failure, is_denied, no_credentials};
use holdfast_notify::{Courier, Secret};
use md5::{Digest as _, Md5};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::multipart::MultipartStore as _;
use object_store::path::Path;
use object_store::{
    BackoffConfig, ClientOptions, HeaderMap, HeaderValue, ObjectStoreExt as _, RetryConfig,
};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use super::StoreFailureKind::{Lasting, Passing};
use super::{MOST_FILES, S3Config, StoreFailure, StoredFile, too_many_files};

/// Bytes of a part; a larger file goes in several.
pub(super) const PART: usize = 8 << 20;
/// Three attempts for each request, each with its own time limit.
const RETRY: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(250),
        max_backoff: Duration::from_secs(1),
        base: 4.0,
    },
    max_retries: 2,
    retry_timeout: Duration::MAX,
};
/// The most pages of a listing.
const MOST_PAGES: usize = 10_000;

/// One operation's access to a bucket, with the credentials of that moment.
pub(super) struct Session {
    client: AmazonS3,
    builder: Box<AmazonS3Builder>,
    prefix: String,
}

/// A multipart upload, which is aborted if it is dropped while open.
struct Upload {
    client: AmazonS3,
    key: Path,
    id: String,
    is_open: bool,
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let (true, Ok(runtime)) = (self.is_open, Handle::try_current()) {
            let (client, key, id) = (self.client.clone(), self.key.clone(), self.id.clone());
            runtime.spawn(async move { drop(client.abort_multipart(&key, &id).await) });
        }
    }
}

/// Reads the store's files, and returns a builder whose connector serves the credential provider.
fn prepare(
    config: &S3Config,
    courier: Arc<Courier>,
) -> Result<(AmazonS3Builder, Transport), String> {
    let transport = Transport {
        courier,
        peer: Peer::Issuer,
        bucket: config.address()?,
        ca_pem: config.authorities()?,
        limit: config.timeout,
        secret: None,
    };
    let builder = config.credentials.builder()?;
    let builder = builder
        .with_bucket_name(&config.bucket)
        .with_region(&config.region)
        // The address already names the bucket, and this style adds nothing to it.
        .with_endpoint(transport.bucket.as_str().trim_end_matches('/'))
        .with_virtual_hosted_style_request(true)
        // The signed MD5 covers a body. The library would hash it on an async worker.
        .with_unsigned_payload(true)
        .with_disable_bulk_delete(true)
        .with_retry(RETRY)
        .with_http_connector(transport.clone());
    Ok((builder, transport))
}

impl Session {
    pub(super) async fn begin(
        config: &S3Config,
        courier: &Arc<Courier>,
    ) -> Result<Self, StoreFailure> {
        let (prefix, config, courier) = (config.prefix.clone(), config.clone(), courier.clone());
        let read = spawn_blocking(move || prepare(&config, courier)).await;
        let read = read.unwrap_or_else(|error| Err(error.to_string()));
        let (builder, transport) = read.map_err(|why| Lasting.because(why))?;
        // The provider renews the credentials of a role if they expire during the operation.
        let provider = builder.clone().build().map_err(failure)?.credentials().clone();
        let credentials = provider.get_credential().await.map_err(no_credentials)?;
        let secret = Some(Secret::new(&credentials.secret_key));
        let transport = Transport { peer: Peer::Bucket, secret, ..transport };
        let builder = builder.with_credentials(provider).with_http_connector(transport);
        let client = builder.clone().build().map_err(failure)?;
        Ok(Self { client, builder: Box::new(builder), prefix })
    }

    pub(super) async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<(), StoreFailure> {
        let (key, bytes) = (self.key(name), Bytes::from(bytes));
        if bytes.len() > PART {
            self.put_in_parts(key, &bytes).await?;
        } else {
            let client = self.client_for(bytes.clone()).await?;
            client.put(&key, bytes.clone().into()).await.map_err(failure)?;
        }
        match self.download(name).await {
            Ok(read) if read == bytes => Ok(()),
            // Credentials may be for writing only. The server has checked the MD5.
            Err(error) if is_denied(&error) => Ok(()),
            Err(error) => {
                let error = failure(error);
                Err(Passing.because(format!("cannot read the uploaded file back: {error}")))
            }
            Ok(_) => {
                // If this fails too, the reader of the file finds the damage.
                drop(self.delete(name).await);
                let why = "the stored file differs from what was uploaded; check the server and \
                    its proxies";
                Err(Passing.because(why))
            }
        }
    }

    async fn put_in_parts(&self, key: Path, bytes: &Bytes) -> Result<(), StoreFailure> {
        let id = self.client.create_multipart(&key).await.map_err(failure)?;
        let mut upload = Upload { client: self.client.clone(), key, id, is_open: true };
        let sent = self.send_parts(&upload, bytes).await;
        if sent.is_err() {
            // If this fails too, only a lifecycle rule of the bucket removes the parts.
            drop(self.client.abort_multipart(&upload.key, &upload.id).await);
        }
        upload.is_open = false;
        sent
    }

    async fn send_parts(&self, upload: &Upload, bytes: &Bytes) -> Result<(), StoreFailure> {
        let (Upload { key, id, .. }, mut parts) = (upload, Vec::new());
        for (index, part) in bytes.chunks(PART).enumerate() {
            let part = bytes.slice_ref(part);
            let client = self.client_for(part.clone()).await?;
            parts.push(client.put_part(key, id, index, part.into()).await.map_err(failure)?);
        }
        // The server says 200 at once, and sends blanks until it knows the result.
        let why = "the server did not confirm that the upload completed; check the server and its \
             proxies";
        let completed = self.client.complete_multipart(key, id, parts).await;
        completed.map(drop).map_err(|error| cause(&error).unwrap_or_else(|| Passing.because(why)))
    }

    pub(super) async fn get(&self, name: &str) -> Result<Vec<u8>, StoreFailure> {
        self.download(name).await.map(Vec::from).map_err(failure)
    }

    async fn download(&self, name: &str) -> object_store::Result<Bytes> {
        let found = self.client.get(&self.key(name)).await?;
        found.bytes().await
    }

    pub(super) async fn list(&self, prefix: &str) -> Result<Vec<StoredFile>, StoreFailure> {
        let prefix = format!("{}{prefix}", self.prefix);
        let (mut files, mut page_token) = (Vec::new(), None);
        for _ in 0..MOST_PAGES {
            let delimiter = Some("/".into());
            let options = PaginatedListOptions { delimiter, page_token, ..Default::default() };
            let page = self.client.list_paginated(Some(&prefix), options).await.map_err(failure)?;
            files.extend(page.result.objects.into_iter().filter_map(|object| {
                let name = object.location.to_string().strip_prefix(&self.prefix)?.to_owned();
                Some(StoredFile { name, size: object.size })
            }));
            page_token = page.page_token.filter(|token| !token.is_empty());
            match page_token {
                _ if files.len() > MOST_FILES => break,
                None => return Ok(files),
                Some(_) => {}
            }
        }
        Err(too_many_files())
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), StoreFailure> {
        self.client.delete(&self.key(name)).await.map_err(failure)
    }

    fn key(&self, name: &str) -> Path {
        Path::from(format!("{}{name}", self.prefix))
    }

    /// Returns a client that sends and signs the `Content-MD5` of `body`.
    ///
    /// Object Lock requires a checksum, and not every server knows those that the library offers.
    async fn client_for(&self, body: Bytes) -> Result<AmazonS3, StoreFailure> {
        let sum = spawn_blocking(move || BASE64.encode(&Md5::digest(&body))).await;
        let sum = sum.map_err(|error| Passing.because(error.to_string()))?;
        let sum = HeaderValue::try_from(sum).map_err(|error| Passing.because(error.to_string()))?;
        let mut headers = HeaderMap::new();
        headers.insert("content-md5", sum);
        let options = ClientOptions::new().with_default_headers(headers);
        AmazonS3Builder::clone(&self.builder).with_client_options(options).build().map_err(failure)
    }
}
